//! What a configuration listens on, and that no two servers want the same port.

use std::net::IpAddr;

use super::error::{Origin, Problem};
use super::layers::Layers;
use super::model::{Config, Encryption, Mode};
use super::rules::origin;
use super::value::Address;

/// A socket that a node opens.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listener {
    /// The key that says where.
    pub key: &'static str,
    /// Its address.
    pub address: Address,
    /// UDP, else TCP.
    pub is_udp: bool,
}

impl Config {
    /// All that the node listens on, as it is configured.
    pub fn listeners(&self) -> Vec<Listener> {
        let Self { api, rtsp, rtmp, hls, webrtc, cluster, .. } = self;
        let plain = |encryption: Encryption| encryption != Encryption::Strict;
        let secure = |encryption: Encryption| encryption != Encryption::No;
        let udp = rtsp.enabled && plain(rtsp.encryption) && (rtsp.transports.udp || rtsp.transports.multicast);
        let media = |address: &Option<Address>| address.clone().filter(|_| webrtc.enabled);
        let nodes = (self.mode != Mode::Standalone).then_some(&cluster.address);
        let relays = nodes.map(|nodes| Address { port: nodes.port.saturating_add(1), ..nodes.clone() });
        let some = |is_on: bool, address: &Address| is_on.then(|| address.clone());
        let all = [
            ("rtspAddress", some(rtsp.enabled && plain(rtsp.encryption), &rtsp.address), false),
            ("rtspsAddress", some(rtsp.enabled && secure(rtsp.encryption), &rtsp.secure_address), false),
            ("rtpAddress", some(udp, &rtsp.rtp_address), true),
            ("rtcpAddress", some(udp, &rtsp.rtcp_address), true),
            ("hlsAddress", some(hls.enabled, &hls.address), false),
            ("rtmpAddress", some(rtmp.enabled && plain(rtmp.encryption), &rtmp.address), false),
            ("rtmpsAddress", some(rtmp.enabled && secure(rtmp.encryption), &rtmp.secure_address), false),
            ("webrtcAddress", some(webrtc.enabled, &webrtc.address), false),
            ("webrtcLocalTCPAddress", media(&webrtc.tcp_address), false),
            ("webrtcLocalUDPAddress", media(&webrtc.udp_address), true),
            ("apiAddress", some(api.enabled, &api.address), false),
            ("cluster.address", nodes.cloned(), false),
            ("cluster.address", nodes.cloned(), true),
            ("cluster.address", relays, true),
        ];
        all.into_iter().filter_map(|(key, address, is_udp)| Some(Listener { key, address: address?, is_udp })).collect()
    }
}

/// No two servers on one port.
pub(super) fn check(layers: &mut Layers, config: &Config) {
    let used: Vec<Listener> = config
        .listeners()
        .into_iter()
        .filter(|listener| listener.address.port != 0 && !layers.refused.contains(listener.key))
        .collect();
    for (at, one) in used.iter().enumerate() {
        let clashes = |other: &&Listener| {
            other.is_udp == one.is_udp
                && other.key != one.key
                && other.address.port == one.address.port
                && overlap(&other.address, &one.address)
        };
        if let Some(first) = used[..at].iter().find(clashes) {
            let transport = if one.is_udp { "UDP" } else { "TCP" };
            let message = format!(
                "`{}` and `{}` both want {transport} port {}: give one of them another port, or switch its server off",
                one.key, first.key, one.address.port
            );
            // What somebody has written is what to look at.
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

/// Whether one socket would be in the way of the other on the same port.
fn overlap(a: &Address, b: &Address) -> bool {
    let ip = |address: &Address| match address.host.as_str() {
        "" => Some(IpAddr::from([0u16; 8])),
        "localhost" => Some(IpAddr::from([127, 0, 0, 1])),
        host => host.parse::<IpAddr>().ok(),
    };
    match (ip(a), ip(b)) {
        (Some(a), Some(b)) => crate::sys::ports::overlap(a, b),
        // Names may be anything.
        _ => a.host == b.host,
    }
}

#[cfg(test)]
mod tests {
    use super::super::load;

    /// The first problem, without its place.
    fn clash(text: &str) -> Option<String> {
        let error = load::text("f", text).err()?.0.remove(0);
        Some(error.message.split(':').next().unwrap_or_default().to_owned())
    }

    #[test]
    fn two_servers_on_one_port_are_found_before_the_start() {
        for (text, message) in [
            ("webrtcAddress: :8888\n", "`webrtcAddress` and `hlsAddress` both want TCP port 8888"),
            (
                "webrtcAddress: 127.0.0.1:8554\nrtspAddress: localhost:8554\n",
                "`webrtcAddress` and `rtspAddress` both want TCP port 8554",
            ),
            (
                "webrtcLocalTCPAddress: 0.0.0.0:9997\n",
                "`apiAddress` and `webrtcLocalTCPAddress` both want TCP port 9997",
            ),
            ("webrtcLocalUDPAddress: :8001\n", "`webrtcLocalUDPAddress` and `rtcpAddress` both want UDP port 8001"),
            ("cluster: {address: ':8188'}\n", "`cluster.address` and `webrtcLocalUDPAddress` both want UDP port 8189"),
        ] {
            assert_eq!(clash(text).as_deref(), Some(message), "{text}");
        }
        for text in [
            "webrtcLocalTCPAddress: :8189\n",
            "webrtcAddress: 127.0.0.1:8888\nhlsAddress: 127.0.0.2:8888\n",
            "webrtcAddress: :8888\nhls: no\n",
            "webrtcAddress: :0\nhlsAddress: :0\n",
            "webrtcLocalUDPAddress: :8001\nrtspTransports: [tcp]\n",
        ] {
            assert_eq!(clash(text), None, "{text}");
        }
    }
}
