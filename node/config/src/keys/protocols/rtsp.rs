//! The keys of the RTSP server, and their rules.

use super::rtsp_source;
use crate::keys::Kind::{self, Address, Bool, Choices, MulticastRange, OptionalAddress, Port, Text, Texts};
use crate::keys::key_set::KeySet;
use crate::keys::listener::{Encryption, Listener};
use crate::keys::section::{
    CertificateFiles, Declaration, ProtocolSection, ProxyHeader, TrustedProxies, ViewerUrl, Violation,
};
use crate::keys::{Key, key};

/// RTSP and RTSPS.
pub static SECTION: ProtocolSection = ProtocolSection {
    title: "RTSP",
    keys: KEYS,
    path_keys: rtsp_source::KEYS,
    declare,
    check,
    source: Some(rtsp_source::KIND),
    forward_schemes: &["rtsp", "rtsps", "rtsp+http", "rtsps+http", "rtsp+ws", "rtsps+ws"],
    destination_mistake: |_| None,
    viewer_urls: &[
        ViewerUrl { name: "rtsp", key: "rtspAddress", scheme: "rtsp", target: "/{path}" },
        ViewerUrl { name: "rtsps", key: "rtspsAddress", scheme: "rtsp", target: "/{path}" },
    ],
};

static KEYS: &[Key] = &[
    key("rtsp", Bool, "yes", "The RTSP server.").served(),
    key(
        "rtspTransports",
        Choices(&["udp", "multicast", "tcp"]),
        "[udp, multicast, tcp]",
        "Transports that clients may use.",
    )
    .served(),
    key("rtspEncryption", Kind::Encryption, "no", "Only RTSP, both, or only RTSPS.").served(),
    key("rtspAddress", Address, ":8554", "RTSP over TCP.").served(),
    key("rtspsAddress", Address, ":8322", "RTSPS over TCP.").served(),
    key("rtpAddress", Address, ":8000", "RTP over UDP; an even port.").served(),
    key("rtcpAddress", Address, ":8001", "RTCP over UDP; the port after RTP's.").served(),
    key("multicastIPRange", MulticastRange, "224.1.0.0/16", "Addresses for multicast.").served(),
    key("multicastRTPPort", Port, "8002", "RTP over multicast; an even port.").served(),
    key("multicastRTCPPort", Port, "8003", "RTCP over multicast; the port after RTP's.").served(),
    key("srtpAddress", Address, ":8004", "SRTP over UDP; an even port.").served(),
    key("srtcpAddress", Address, ":8005", "SRTCP over UDP; the port after SRTP's.").served(),
    key("multicastSRTPPort", Port, "8006", "SRTP over multicast; an even port."),
    key("multicastSRTCPPort", Port, "8007", "SRTCP over multicast; the port after SRTP's."),
    key("rtspServerKey", Text, "server.key", "File with the private key, for RTSPS.").served(),
    key("rtspServerCert", Text, "server.crt", "File with the certificate, for RTSPS.").served(),
    key("rtspAuthMethods", Choices(&["basic", "digest"]), "[basic]", "Authentication methods offered to clients.")
        .served(),
    key("rtspTrustedProxies", Texts, "[]", "Proxies trusted to report the client's address (PROXY protocol).").served(),
    ProxyHeader::key("rtspProxyHeader"),
    key("onvifEventAddress", OptionalAddress, "", "Listen address for ONVIF cameras that can only push their events.")
        .served(),
];

fn declare(keys: &KeySet) -> Declaration {
    let encryption = keys.encryption("rtspEncryption");
    let has_udp = offers(keys, "udp") || offers(keys, "multicast");
    let has_srtp = encryption != Encryption::No && keys.lists("rtspTransports", "udp");
    let secure = |key, name| Some(Listener::udp(keys, key, name).filter(|_| has_srtp)?.optional_by_default(keys));
    let listeners = [
        Listener::tcp(keys, "rtspAddress", "RTSP").filter(|_| encryption != Encryption::Strict),
        Listener::tls(keys, "rtspsAddress", "RTSPS").filter(|_| encryption != Encryption::No),
        Listener::udp(keys, "rtpAddress", "RTP").filter(|_| has_udp),
        Listener::udp(keys, "rtcpAddress", "RTCP").filter(|_| has_udp),
        secure("srtpAddress", "SRTP"),
        secure("srtcpAddress", "SRTCP"),
        Listener::tcp(keys, "onvifEventAddress", "ONVIF events"),
    ];
    Declaration {
        listeners: listeners.into_iter().flatten().collect(),
        certificate: Some(CertificateFiles::of(keys, "rtspEncryption", ["rtspServerCert", "rtspServerKey"])),
        trusted_proxies: Some(TrustedProxies::of(keys, "rtspTrustedProxies").with_header(keys, "rtspProxyHeader")),
        ..Declaration::default()
    }
}

/// Whether a UDP transport is offered without encryption.
fn offers(keys: &KeySet, transport: &str) -> bool {
    keys.encryption("rtspEncryption") != Encryption::Strict && keys.lists("rtspTransports", transport)
}

fn check(keys: &KeySet) -> Vec<Violation> {
    let unicast = port_pair(["rtpAddress", "rtcpAddress"], |key| keys.address(key).port);
    let multicast = port_pair(["multicastRTPPort", "multicastRTCPPort"], |key| keys.port(key));
    let found = [unicast.filter(|_| offers(keys, "udp")), multicast.filter(|_| offers(keys, "multicast"))];
    found.into_iter().flatten().collect()
}

/// Checks that the RTP port is even and that RTCP uses the next port (RFC 3550 section 11).
fn port_pair([rtp_key, rtcp_key]: [&'static str; 2], port: impl Fn(&str) -> u16) -> Option<Violation> {
    let (rtp, rtcp) = (port(rtp_key), port(rtcp_key));
    if rtp % 2 != 0 {
        let message = format!("`{rtp_key}` has port {rtp}, but RTP needs an even port");
        return Some(Violation::error(&[rtp_key, rtcp_key], message));
    }
    (rtcp != rtp + 1 && (rtp, rtcp) != (0, 0)).then(|| {
        let message = format!("`{rtcp_key}` has port {rtcp}, but must have {}, the port after `{rtp_key}`", rtp + 1);
        Violation::error(&[rtcp_key, rtp_key], message)
    })
}
