//! Prints the firewall rules that let other machines reach the configured ports.

use std::collections::BTreeSet;

use weft_base::sys::firewall;
use weft_config::{Config, Listener, Mode};

use super::{CheckStatus, Diagnosis, or_ok};

/// These ports stay closed, because most operators use them only locally.
const PRIVATE_KEYS: [&str; 2] = ["apiAddress", "metricsAddress"];

pub(super) fn rules(config: &Config) -> Vec<Diagnosis> {
    let is_reachable = |listener: &Listener| {
        listener.address.resolve().is_ok_and(|address| address.port() != 0 && !address.ip().is_loopback())
    };
    let listeners = config.listeners().into_iter().filter(|it| is_reachable(it) && !PRIVATE_KEYS.contains(&it.key));
    let (mut cluster, clients): (Vec<_>, Vec<_>) = listeners.partition(|listener| listener.key == "cluster.address");
    if config.mode == Mode::Edge {
        cluster.clear();
    }
    let groups = [("clients", clients), ("other nodes", cluster)];
    let notes = groups.iter().filter(|(_, listeners)| !listeners.is_empty()).map(|(who, listeners)| {
        (CheckStatus::Note, format!("if a firewall blocks {who}, run as administrator:\n{}", commands(listeners)))
    });
    or_ok(notes.collect(), "no port needs a rule".into())
}

fn commands(listeners: &[Listener]) -> String {
    let command = |(protocol, is_udp)| {
        let ports: BTreeSet<u16> =
            listeners.iter().filter(|it| it.is_udp == is_udp).map(|it| it.address.port).collect();
        let ports: Vec<String> = ports.iter().map(u16::to_string).collect();
        (!ports.is_empty()).then(|| firewall::allow(protocol, &ports))
    };
    let mut commands: Vec<_> = [("tcp", false), ("udp", true)].into_iter().filter_map(command).collect();
    // On macOS, one command covers both.
    commands.dedup();
    commands.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_config::LoadSource;

    fn rules_for(text: &str) -> Vec<String> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, text).unwrap();
        let loaded = Config::load(&LoadSource::file(file.path())).unwrap();
        rules(&loaded.config).into_iter().map(|(_, message)| message).collect()
    }

    #[test]
    fn opens_only_reachable_ports() {
        let [clients, nodes] = &rules_for("mode: cluster\nmetrics: yes\nrtmpAddress: 127.0.0.1:1935")[..] else {
            panic!()
        };
        let [_, tcp, udp] = clients.lines().collect::<Vec<_>>()[..] else { panic!("{clients}") };
        assert!(
            tcp.contains("tcp") && tcp.contains("8554") && udp.contains("udp") && udp.contains("8890"),
            "{clients}"
        );
        assert!(["1935", "9997", "9998", "8700"].iter().all(|port| !clients.contains(port)), "{clients}");
        assert!(nodes.contains("8700") && nodes.contains("8701"), "{nodes}");
    }
}
