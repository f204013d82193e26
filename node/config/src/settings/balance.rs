//! The settings that spread load: a node's capacity for viewers, and the rebalancing of sources.

use std::time::Duration;

use crate::keys::key_set::KeySet;

/// The capacity of this node, and when the cluster rebalances.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BalanceConfig {
    /// `capacityReaders`.
    pub readers_max: Option<u32>,
    /// `capacityEgressMbps`.
    pub egress_mbps_max: Option<u32>,
    /// `capacityCPUPercent`.
    pub cpu_percent_max: Option<u32>,
    /// `rebalanceDelay`, if `rebalance` is on.
    pub rebalance_delay: Option<Duration>,
}

impl BalanceConfig {
    pub(crate) fn of(keys: &KeySet) -> Self {
        let limit = |name| u32::try_from(keys.int(name)).ok().filter(|limit| *limit > 0);
        Self {
            readers_max: limit("capacityReaders"),
            egress_mbps_max: limit("capacityEgressMbps"),
            cpu_percent_max: limit("capacityCPUPercent"),
            rebalance_delay: keys.bool("rebalance").then(|| keys.duration("rebalanceDelay")),
        }
    }

    /// Whether any capacity is configured.
    pub fn has_capacity(&self) -> bool {
        self.used_permille(0, 0, 0).is_some()
    }

    /// The used share of the tightest capacity in thousandths, or `None` if none is configured.
    pub fn used_permille(&self, readers: u32, egress_bits_per_second: u64, cpu_permille: u32) -> Option<u32> {
        let shares = [
            self.readers_max.map(|max| u64::from(readers) * 1000 / u64::from(max)),
            self.egress_mbps_max.map(|max| egress_bits_per_second / 1000 / u64::from(max)),
            self.cpu_percent_max.map(|max| u64::from(cpu_permille) * 100 / u64::from(max)),
        ];
        shares.into_iter().flatten().max().map(|share| u32::try_from(share).unwrap_or(u32::MAX))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tightest_capacity_counts() {
        let (readers_max, egress_mbps_max, cpu_percent_max) = (Some(200), Some(100), Some(80));
        let config = BalanceConfig { readers_max, egress_mbps_max, cpu_percent_max, rebalance_delay: None };
        assert_eq!(config.used_permille(199, 0, 0), Some(995));
        assert_eq!(config.used_permille(10, 100_000_000, 0), Some(1000));
        assert_eq!(config.used_permille(10, 1_000_000, 400), Some(500));
        assert_eq!(BalanceConfig::default().used_permille(10, 1, 1), None);
    }
}
