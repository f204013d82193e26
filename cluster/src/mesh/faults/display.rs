//! Formats faults for the log.

use std::fmt;

use super::{Fault, FaultTarget};

impl fmt::Display for FaultTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Everyone => f.write_str("all"),
            Self::Node(node) => node.fmt(f),
            Self::Host(host) => host.fmt(f),
            Self::Socket(address) => address.fmt(f),
        }
    }
}

/// Lists only the settings that have an effect.
impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut effects = Vec::from_iter(self.partition.then(|| "partition".to_owned()));
        effects.extend(self.reset.then(|| "reset".to_owned()));
        for (name, time) in [("delay", self.delay), ("jitter", self.jitter)] {
            effects.extend((!time.is_zero()).then(|| format!("{name} {time:?}")));
        }
        let in_bursts = self.bursts.map_or(0.0, |bursts| bursts.loss);
        for (name, chance) in [
            ("loss", self.loss),
            ("loss in bursts", in_bursts),
            ("duplicate", self.duplicate),
            ("reorder", self.reorder),
            ("corrupt", self.corrupt),
        ] {
            effects.extend((chance > 0.0).then(|| format!("{name} {chance}")));
        }
        effects.extend(self.bandwidth.map(|limit| format!("bandwidth {} bit/s", limit.bits_per_second)));
        f.write_str(&effects.join(", "))
    }
}
