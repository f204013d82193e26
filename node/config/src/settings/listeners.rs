//! The listeners of a configuration, and the check for port conflicts.

use super::model::{Config, Mode};
use super::rules::origin;
use crate::keys::layers::Layers;
use crate::keys::listener::Listener;
use crate::keys::protocols::sections;
use crate::keys::section::Declaration;
use crate::syntax::error::{Origin, Problem};

impl Config {
    /// The declarations of all servers and of ACME. Certificate files that ACME replaces are omitted.
    pub fn declarations(&self) -> impl Iterator<Item = Declaration> {
        self.server_declarations().chain([self.acme_declaration()]).map(|mut declared| {
            declared.certificate.take_if(|files| self.is_replaced_by_acme(files));
            declared
        })
    }

    pub(crate) fn server_declarations(&self) -> impl Iterator<Item = Declaration> {
        sections().map(|section| section.declaration(&self.protocol_keys)).chain([
            self.api.declaration(),
            self.metrics.declaration(),
            self.playback.declaration(),
        ])
    }

    /// All configured listeners.
    pub fn listeners(&self) -> Vec<Listener> {
        let mut all: Vec<_> = self.declarations().flat_map(|declared| declared.listeners).collect();
        if self.mode != Mode::Standalone {
            let lifeline = Listener::at(self.cluster.address.clone(), "cluster.address", "cluster");
            let control = Listener { is_udp: true, ..lifeline.clone() };
            let mut relays = control.clone();
            relays.address.port = relays.address.port.saturating_add(1);
            all.extend([lifeline, control, relays]);
        }
        all
    }
}

/// Reports servers that use the same port, and TLS on a Unix socket.
pub(crate) fn check(layers: &mut Layers, config: &Config) {
    if config.api.declaration().socket_file.is_some() && config.api.listener.is_encrypted {
        let message = "the API has no TLS on a Unix socket: write `apiEncryption: no`, or give `apiAddress` a port";
        layers.problem(&origin(layers, "apiEncryption"), message);
    }
    let used: Vec<Listener> = config
        .listeners()
        .into_iter()
        .filter(|listener| {
            listener.address.port != 0 && !listener.is_optional && !layers.refused.contains(listener.key)
        })
        .collect();
    for (at, one) in used.iter().enumerate() {
        if let Some(first) = used[..at].iter().find(|other| one.clashes_with(other)) {
            let transport = if one.is_udp { "UDP" } else { "TCP" };
            let message = format!(
                "`{}` and `{}` both use {transport} port {}: give one of them another port, or switch its server off",
                one.key, first.key, one.address.port
            );
            // Point at a key that the user has set.
            let place = [one.key, first.key].into_iter().map(|key| place(layers, key));
            let place = place.reduce(|own, other| if own == Origin::Default { other } else { own });
            let problem = Problem::new(&place.unwrap_or(Origin::Default), message);
            if !layers.problems.contains(&problem) {
                layers.problems.push(problem);
            }
        }
    }
}

fn place(layers: &Layers, key: &str) -> Origin {
    layers.sections.get(key).map_or_else(|| origin(layers, key), |setting| setting.origin.clone())
}

#[cfg(test)]
mod tests {
    use crate::load;

    /// The first problem, without its location.
    fn clash(text: &str) -> Option<String> {
        let error = load::text("f", text).err()?.0.remove(0);
        Some(error.message.split(':').next().unwrap_or_default().to_owned())
    }

    #[test]
    fn port_conflicts_are_detected() {
        for (text, message) in [
            ("webrtcAddress: :8888\n", "`webrtcAddress` and `hlsAddress` both use TCP port 8888"),
            (
                "webrtcAddress: 127.0.0.1:8554\nrtspAddress: localhost:8554\n",
                "`webrtcAddress` and `rtspAddress` both use TCP port 8554",
            ),
            (
                "api: yes\nwebrtcLocalTCPAddress: 0.0.0.0:9997\n",
                "`apiAddress` and `webrtcLocalTCPAddress` both use TCP port 9997",
            ),
            ("webrtcLocalUDPAddress: :8001\n", "`webrtcLocalUDPAddress` and `rtcpAddress` both use UDP port 8001"),
            ("cluster: {address: ':8188'}\n", "`cluster.address` and `webrtcLocalUDPAddress` both use UDP port 8189"),
        ] {
            assert_eq!(clash(text).as_deref(), Some(message), "{text}");
        }
        for text in [
            "webrtcLocalTCPAddress: :8189\n",
            "webrtcLocalTCPAddress: :9997\n",
            "webrtcAddress: 127.0.0.1:8888\nhlsAddress: 127.0.0.2:8888\n",
            "webrtcAddress: :8888\nhls: no\n",
            "webrtcAddress: :0\nhlsAddress: :0\n",
            "webrtcLocalUDPAddress: :8001\nrtspTransports: [tcp]\n",
        ] {
            assert_eq!(clash(text), None, "{text}");
        }
    }
}
