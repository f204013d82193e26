//! Remembers the clients that were refused only because they are not in a private network, for the list of problems.

use std::collections::VecDeque;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;
use weft_config::network::{IpRange, UNKNOWN_CLIENT};
use weft_proto::id::PathName;

use crate::io::telemetry::refusals::RefusedClient;

/// How many networks are remembered. A new one replaces the one that was refused longest ago.
const NETWORKS_MAX: usize = 5;

/// How long a refusal is listed. It gives a person time to try a player, and then to look for the cause.
const LISTED_FOR: Duration = Duration::from_secs(300);

/// The refused networks and their latest refusals, newest first.
#[derive(Default)]
pub(super) struct RefusedNetworks(Mutex<VecDeque<(IpRange, Instant)>>);

impl RefusedNetworks {
    /// Remembers a refusal, and logs how to admit the client.
    pub(super) fn report(&self, protocol: &'static str, path: &PathName, peer: SocketAddr, now: Instant) {
        self.insert(peer.ip(), now);
        let advice = match peer.ip() {
            UNKNOWN_CLIENT => "list its proxy in the server's `…TrustedProxies`, and add its network".to_owned(),
            address => format!("add {}", IpRange::of_client(address)),
        };
        RefusedClient { who: "client", protocol, path: path.as_str(), peer }.log(format_args!(
            "only private networks get in without a login; to admit it, {advice} to the `ips` of the user `any`"
        ));
    }

    fn insert(&self, client: IpAddr, now: Instant) {
        let network = IpRange::of_client(client);
        let mut refused = self.0.lock();
        refused.retain(|(known, _)| *known != network);
        refused.push_front((network, now));
        refused.truncate(NETWORKS_MAX);
    }

    /// Forgets a client that has logged in. Most clients try without their credentials first.
    pub(super) fn remove(&self, client: IpAddr) {
        self.0.lock().retain(|(network, _)| !network.contains(client));
    }

    pub(super) fn recent(&self, now: Instant) -> Vec<IpRange> {
        let refused = self.0.lock();
        refused.iter().filter(|(_, at)| now < *at + LISTED_FOR).map(|(network, _)| *network).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn newest_refusals_are_listed_for_a_while() {
        let refused = RefusedNetworks::default();
        let start = Instant::now();
        let client = |last| IpAddr::from([203, 0, 113, last]);
        for last in [1, 2, 3, 4, 5, 1, 6] {
            refused.insert(client(last), start);
        }
        refused.remove(client(4));
        assert_eq!(refused.recent(start), [6, 1, 5, 3].map(client).map(IpRange::of_client));
        assert_eq!(refused.recent(start + LISTED_FOR), []);
    }
}
