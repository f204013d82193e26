//! Checks whether this node turns viewers or connections away, or is too slow for those that it has.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use weft_admin::problems::{ProblemCode, ProblemFinding, SubjectKind};
use weft_serve::io::worker::admission::{AdmissionLimit, ClientPort};
use weft_serve::limits::CONNECTIONS_MAX;
use weft_serve::session::Services;

/// A finding lasts this long after its last sign. A node at its limit is full only for moments.
const LINGER: Duration = Duration::from_secs(10);

/// Remembers the last signs of each finding.
#[derive(Default)]
pub(super) struct LoadCheck {
    turned_away: LastSign,
    skipped: LastSign,
    refusals: RefusingPorts,
}

/// The ports that have lately refused or dropped a connection, with the reason and the time.
#[derive(Default)]
struct RefusingPorts(BTreeMap<ClientPort, (AdmissionLimit, Instant)>);

/// When a counter last grew.
#[derive(Default)]
struct LastSign {
    count: u64,
    at: Option<Instant>,
}

impl LastSign {
    /// Notes the counter, and returns whether it has grown lately.
    fn is_recent(&mut self, count: u64, now: Instant) -> bool {
        if std::mem::replace(&mut self.count, count) != count {
            self.at = Some(now);
        }
        self.at.is_some_and(|at| now - at < LINGER)
    }
}

impl LoadCheck {
    pub(super) fn check(&mut self, services: &Services, now: Instant) -> Vec<ProblemFinding> {
        let capacity = &services.capacity;
        let finding =
            |code, cause, remedy| ProblemFinding::new(code, SubjectKind::Node, services.fabric.node(), cause, remedy);
        let mut findings = Vec::new();
        if self.skipped.is_recent(capacity.skipped.load(Ordering::Relaxed), now) {
            let cause = "its workers are behind, and viewers have skipped frames";
            let remedy = "give it more CPU time or less work; if it has a `capacity…` key, lower that";
            findings.push(finding(ProblemCode::NodeOverloaded, cause, remedy));
        }
        let turned_away = capacity.refused.load(Ordering::Relaxed) + capacity.redirected.load(Ordering::Relaxed);
        if self.turned_away.is_recent(turned_away, now) || services.is_full() {
            let (cause, remedy) = if services.config.load().balance.has_capacity() {
                (
                    "it has reached its configured capacity, and turns new viewers away",
                    "add a node, or raise the `capacity…` key",
                )
            } else {
                ("its workers fall behind, so it turns new viewers away", "add a node, or give this one more cores")
            };
            findings.push(finding(ProblemCode::NodeFull, cause, remedy));
        }
        self.refusals.update(services.admission.take_refusals(), now);
        if let Some((cause, remedy)) = self.refusals.describe() {
            let node = services.fabric.node();
            findings.push(ProblemFinding::new(ProblemCode::ConnectionsRefused, SubjectKind::Node, node, cause, remedy));
        }
        findings
    }
}

impl RefusingPorts {
    fn update(&mut self, refusals: BTreeMap<ClientPort, AdmissionLimit>, now: Instant) {
        self.0.extend(refusals.into_iter().map(|(port, limit)| (port, (limit, now))));
        self.0.retain(|_, (_, at)| now - *at < LINGER);
    }

    /// The cause and the remedy. A node has one problem of a code, so they cover all ports.
    fn describe(&self) -> Option<(String, String)> {
        if self.0.is_empty() {
            return None;
        }
        let mut ports_by_reason: BTreeMap<String, Vec<String>> = BTreeMap::new();
        let mut remedies = Vec::new();
        for (&port, &(limit, _)) in &self.0 {
            let (reason, remedy) = describe_limit(port, limit);
            ports_by_reason.entry(reason).or_default().push(port.to_string());
            if !remedies.contains(&remedy) {
                remedies.push(remedy);
            }
        }
        let describe = |(reason, ports): (String, Vec<String>)| format!("at {} ({reason})", ports.join(" and "));
        let places: Vec<_> = ports_by_reason.into_iter().map(describe).collect();
        Some((format!("it refuses or drops connections {}", places.join(", ")), remedies.join("; ")))
    }
}

/// The observation and the remedy for one port.
fn describe_limit(port: ClientPort, limit: AdmissionLimit) -> (String, &'static str) {
    const BLOCK: &str = "if these are not your clients, block them in a firewall";
    match limit {
        AdmissionLimit::OpenFiles(limit) => (
            format!("the node is near its limit of {limit} open files"),
            "raise the limit of open files (systemd: LimitNOFILE; Docker: --ulimit nofile)",
        ),
        AdmissionLimit::Connections => {
            (format!("the node has its maximum of {CONNECTIONS_MAX} connections"), "add a node")
        }
        AdmissionLimit::HalfOpen => (format!("{} connections have not logged in", port.half_open_max()), BLOCK),
        AdmissionLimit::Address(address) => {
            (format!("{} connections from {address} have not logged in", port.address_max()), BLOCK)
        }
    }
}

#[cfg(test)]
mod tests {
    use weft_serve::io::worker::admission::PortAudience;

    use super::*;

    #[test]
    fn sign_lingers() {
        let mut sign = LastSign::default();
        let start = Instant::now();
        let seen = [(0, 0), (1, 5), (10, 5), (11, 5), (12, 6)]
            .map(|(second, count)| sign.is_recent(count, start + Duration::from_secs(second)));
        assert_eq!(seen, [false, true, true, false, true]);
    }

    #[test]
    fn refusals_name_each_port_and_end() {
        let port = |name, number| ClientPort { name, number, audience: PortAudience::Public };
        let start = Instant::now();
        let mut refusals = RefusingPorts::default();
        refusals.update([(port("HLS", 8888), AdmissionLimit::HalfOpen)].into(), start);
        refusals.update([(port("RTSP", 8554), AdmissionLimit::OpenFiles(256))].into(), start + LINGER / 2);
        assert_eq!(
            refusals.describe().unwrap().0,
            "it refuses or drops connections at HLS port 8888 (2048 connections have not logged in), \
             at RTSP port 8554 (the node is near its limit of 256 open files)"
        );
        refusals.update(BTreeMap::new(), start + LINGER);
        assert!(!refusals.describe().unwrap().0.contains("HLS"));
        refusals.update(BTreeMap::new(), start + LINGER * 2);
        assert_eq!(refusals.describe(), None);
    }
}
