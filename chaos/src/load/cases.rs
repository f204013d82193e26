//! The loads of each scenario, and the configuration that a server needs for them.

use serde_json::{Map, Value, json};

use crate::cli::Scenario;
use crate::experiment::target::ports::PortBlock;
use crate::probe::protocol::Transport;

/// Configuration keys of a server's listeners, in port order.
const LISTENERS: [&str; 9] = ["rtp", "rtcp", "rtsp", "rtmp", "hls", "webrtc", "webrtcLocalUDP", "srt", "api"];
/// These follow them. Older releases of MediaMTX refuse their keys.
const MOQ_LISTENERS: [&str; 3] = ["moqHTTP2", "moqHTTP3", "moqQUIC"];
const CLUSTER_PORT: u16 = (LISTENERS.len() + MOQ_LISTENERS.len()) as u16;
pub(super) const SECRET_FILE: &str = "cluster.key";
pub(super) const CERTIFICATE_FILE: &str = "server.crt";
pub(super) const KEY_FILE: &str = "server.key";

pub(super) struct LoadCase {
    pub(super) name: &'static str,
    pub(super) publishers: u32,
    pub(super) readers: u32,
    pub(super) setup: Setup,
}

/// How the server is configured, and how its clients connect.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Setup {
    RtspTcp,
    /// Only the readers use UDP.
    RtspUdp,
    Rtmp,
    /// The publisher uses RTSP.
    Hls,
    /// HLS over HTTPS.
    SecureHls,
    Webrtc,
    Srt,
    /// Native QUIC. The publisher uses RTSP.
    Moq,
    /// RTSP over TCP, with the other protocols enabled, as they are by default.
    Defaults,
    /// RTSP over TCP, and every path is recorded.
    Recorded,
    /// RTSP over TCP, read from a second server.
    Relay,
}

impl LoadCase {
    const fn new(name: &'static str, publishers: u32, readers: u32, setup: Setup) -> Self {
        Self { name, publishers, readers, setup }
    }

    /// Returns the cases whose names contain one of `filters`, or all cases if there is no filter.
    pub(super) fn select(scenario: Scenario, filters: &[String]) -> Result<Vec<Self>, String> {
        let mut cases = Self::all_of(scenario);
        if let Some(unknown) = filters.iter().find(|filter| !cases.iter().any(|case| case.matches(filter))) {
            let names: Vec<&str> = cases.iter().map(|case| case.name).collect();
            return Err(format!("--case {unknown:?} matches none of this scenario's cases: {}", names.join("; ")));
        }
        cases.retain(|case| filters.is_empty() || filters.iter().any(|filter| case.matches(filter)));
        Ok(cases)
    }

    fn matches(&self, filter: &str) -> bool {
        self.name.to_lowercase().contains(&filter.to_lowercase())
    }

    fn all_of(scenario: Scenario) -> Vec<Self> {
        match scenario {
            Scenario::Cameras => vec![
                Self::new("100 cameras, one reader each", 100, 100, Setup::RtspTcp),
                Self::new("200 cameras, no reader", 200, 0, Setup::RtspTcp),
            ],
            Scenario::FanOut => vec![Self::new("one stream, 500 readers", 1, 500, Setup::RtspTcp)],
            Scenario::All => vec![
                Self::new("200 RTSP/TCP readers", 1, 200, Setup::RtspTcp),
                Self::new("100 RTSP/UDP readers", 1, 100, Setup::RtspUdp),
                Self::new("200 RTMP readers", 1, 200, Setup::Rtmp),
                Self::new("100 HLS readers", 1, 100, Setup::Hls),
                Self::new("30 WHEP readers", 1, 30, Setup::Webrtc),
                Self::new("200 SRT readers", 1, 200, Setup::Srt),
                Self::new("100 MoQ readers", 1, 100, Setup::Moq),
                Self::new("100 cameras, default configuration", 100, 100, Setup::Defaults),
                Self::new("100 cameras, recorded", 100, 0, Setup::Recorded),
                Self::new("100 cameras, one hop away", 100, 100, Setup::Relay),
            ],
            // The search decides on the number of readers.
            Scenario::Capacity => vec![
                Self::new("WHEP", 1, 0, Setup::Webrtc),
                Self::new("HLS over HTTPS", 1, 0, Setup::SecureHls),
                Self::new("RTMP", 1, 0, Setup::Rtmp),
                Self::new("RTSP", 1, 0, Setup::RtspTcp),
                Self::new("SRT", 1, 0, Setup::Srt),
                Self::new("MoQ", 1, 0, Setup::Moq),
            ],
        }
    }
}

impl Setup {
    /// The transport of the readers' media.
    pub(super) const fn transport(self) -> Transport {
        match self {
            Self::RtspUdp | Self::Webrtc | Self::Srt | Self::Moq => Transport::Udp,
            _ => Transport::Tcp,
        }
    }

    /// Whether other servers run it too. MediaMTX has another dialect of MoQ, whose media the readers cannot take.
    pub(super) fn is_compared(self) -> bool {
        self != Self::Moq
    }

    pub(super) fn publish_url(self, ports: &PortBlock) -> String {
        match self {
            Self::Rtmp | Self::Webrtc | Self::Srt => self.read_url(ports),
            _ => Self::RtspTcp.read_url(ports),
        }
    }

    pub(super) fn read_url(self, ports: &PortBlock) -> String {
        let (scheme, listener) = self.scheme_and_listener();
        format!("{scheme}://{}/live/load", address(ports, listener))
    }

    /// The listener of the readers, if that uses TCP.
    pub(super) fn tcp_listener(self) -> Option<&'static str> {
        (!matches!(self, Self::Srt | Self::Moq)).then(|| self.scheme_and_listener().1)
    }

    const fn scheme_and_listener(self) -> (&'static str, &'static str) {
        match self {
            Self::Rtmp => ("rtmp", "rtmp"),
            Self::Hls => ("http", "hls"),
            Self::SecureHls => ("https", "hls"),
            Self::Webrtc => ("whep", "webrtc"),
            Self::Srt => ("srt", "srt"),
            Self::Moq => ("moqt", "moqQUIC"),
            _ => ("rtsp", "rtsp"),
        }
    }

    /// A configuration that Weft and MediaMTX read alike. Every listener is on the loopback.
    pub(super) fn config(self, ports: &PortBlock) -> Value {
        let has = |protocol| self == protocol || self == Self::Defaults;
        let mut config = json!({
            "logLevel": "warn",
            "api": false,
            "rtspTransports": if has(Self::RtspUdp) { &["tcp", "udp"][..] } else { &["tcp"] },
            "rtmp": has(Self::Rtmp),
            "hls": has(Self::Hls) || self == Self::SecureHls,
            "hlsEncryption": self == Self::SecureHls,
            "hlsServerCert": CERTIFICATE_FILE,
            "hlsServerKey": KEY_FILE,
            "webrtc": has(Self::Webrtc),
            "webrtcIPsFromInterfaces": false,
            "webrtcAdditionalHosts": ["127.0.0.1"],
            "srt": has(Self::Srt),
            "paths": {"all_others": {"record": self == Self::Recorded}},
        });
        let mut listeners = LISTENERS.to_vec();
        if self == Self::Moq {
            listeners.extend(MOQ_LISTENERS);
            config["moq"] = true.into();
            config["moqServerCert"] = CERTIFICATE_FILE.into();
            config["moqServerKey"] = KEY_FILE.into();
        }
        for listener in listeners {
            config[format!("{listener}Address")] = address(ports, listener).into();
        }
        config
    }
}

/// The configuration of the Weft node at `index` in a cluster of `nodes`.
pub(super) fn cluster_config(nodes: &[PortBlock], index: usize) -> Value {
    let peers: Vec<String> = nodes.iter().map(|ports| format!("127.0.0.1:{}", ports.port(CLUSTER_PORT))).collect();
    let mut config = Setup::Relay.config(&nodes[index]);
    config["api"] = true.into();
    config["cluster"] = json!({
        "node": format!("node-{index}"),
        "address": peers[index],
        "bootstrap": {"expect": peers.len(), "peers": peers, "secretFile": SECRET_FILE},
    });
    config
}

/// The configuration of a server that pulls each path from `origin` on demand, which is how MediaMTX relays.
pub(super) fn proxy_config(ports: &PortBlock, origin: &PortBlock) -> Value {
    let source = format!("rtsp://{}/$G1", address(origin, "rtsp"));
    let path = json!({"source": source, "sourceOnDemand": true, "rtspTransport": "tcp"});
    let mut config = Setup::Relay.config(ports);
    config["paths"] = Map::from_iter([("~^(.+)$".to_owned(), path)]).into();
    config
}

pub(super) fn address(ports: &PortBlock, listener: &str) -> String {
    let index = LISTENERS.iter().chain(&MOQ_LISTENERS).take_while(|&&other| other != listener).count();
    format!("127.0.0.1:{}", ports.port(index as u16))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(filters: &[String]) -> Result<Vec<&'static str>, String> {
        Ok(LoadCase::select(Scenario::All, filters)?.iter().map(|case| case.name).collect())
    }

    #[test]
    fn filters_select_cases() {
        assert_eq!(names(&[]).unwrap().len(), 10);
        assert_eq!(names(&["Recorded".into(), "hls".into()]).unwrap(), ["100 HLS readers", "100 cameras, recorded"]);
    }

    #[test]
    fn unknown_filter_lists_the_cases() {
        let error = names(&["hls".into(), "dash".into()]).unwrap_err();
        assert!(error.contains("\"dash\"") && error.contains("200 SRT readers"), "{error}");
    }
}
