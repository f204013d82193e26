//! The keys of the WebRTC server and of WHEP sources.

use crate::keys::Kind::{Address, Bool, Duration, OptionalAddress, Records, Secret, Text, Texts};
use crate::keys::key_set::KeySet;
use crate::keys::listener::Listener;
use crate::keys::section::{
    CertificateFiles, Declaration, ProtocolSection, SourceKind, TrustedProxies, ViewerUrl, no_rules,
};
use crate::keys::{DAY, Key, key};

/// WebRTC.
pub static SECTION: ProtocolSection = ProtocolSection {
    title: "WebRTC",
    keys: KEYS,
    path_keys: PATH_KEYS,
    declare,
    check: no_rules,
    source: Some(SourceKind { name: "webRTCSource", schemes: &["whep", "wheps"], has_cuts: false, check: no_rules }),
    forward_schemes: &["whip", "whips"],
    destination_mistake: |_| None,
    viewer_urls: &[ViewerUrl { name: "whep", key: "webrtcAddress", scheme: "http", target: "/{path}/whep" }],
};

static KEYS: &[Key] = &[
    key("webrtc", Bool, "yes", "The WebRTC server.").served(),
    key("webrtcAddress", Address, ":8889", "Listen address for WHIP, WHEP and the pages.").served(),
    key("webrtcEncryption", Bool, "no", "Serve HTTPS.").served(),
    key("webrtcServerKey", Text, "server.key", "File with the private key, for HTTPS.").served(),
    key("webrtcServerCert", Text, "server.crt", "File with the certificate, for HTTPS.").served(),
    key("webrtcAllowOrigins", Texts, "['*']", "Allowed origins (CORS).").served(),
    key("webrtcTrustedProxies", Texts, "[]", "Proxies trusted to report the client's address.").served(),
    key("webrtcLocalUDPAddress", OptionalAddress, ":8189", "ICE over UDP.").served(),
    key("webrtcLocalTCPAddress", OptionalAddress, "", "ICE over TCP.").served(),
    key("webrtcIPsFromInterfaces", Bool, "yes", "Advertise the interfaces' addresses as ICE candidates.").served(),
    key("webrtcIPsFromInterfacesList", Texts, "[]", "Advertise only these interfaces.").served(),
    key("webrtcIPsFromInterfacesExcludeList", Texts, "[]", "Do not advertise these interfaces.").served(),
    key("webrtcAdditionalHosts", Texts, "[]", "More hosts and addresses to advertise to clients.").served(),
    key(
        "webrtcICEServers2",
        Records(&["url", "username", "password", "clientOnly"]),
        "[]",
        "STUN and TURN servers, for clients and for this node; those with `clientOnly: yes` only for clients.",
    )
    .served(),
    key("webrtcSTUNGatherTimeout", Duration(1, DAY), "5s", "Timeout for gathering STUN and TURN candidates.").served(),
    key("webrtcHandshakeTimeout", Duration(1, DAY), "10s", "Timeout of the WebRTC handshake.").served(),
    key("webrtcTrackGatherTimeout", Duration(1, DAY), "2s", "How long to wait for all tracks.").served(),
];

static PATH_KEYS: &[Key] = &[
    key("whepBearerToken", Secret, "", "Token for a WHEP source.").shared().served(),
    key("whepSTUNGatherTimeout", Duration(1, DAY), "5s", "Timeout for gathering STUN candidates.").shared().served(),
    key("whepHandshakeTimeout", Duration(1, DAY), "10s", "Timeout of the WebRTC handshake.").shared().served(),
    key("whepTrackGatherTimeout", Duration(1, DAY), "2s", "How long to wait for all tracks.").shared().served(),
];

/// A STUN or TURN server (RFC 8489, RFC 8656).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IceServer {
    /// `stun:…`, `turn:…` or `turns:…`.
    pub url: String,
    /// The user, or empty. `AUTH_SECRET` means that the password is a secret shared with that server.
    pub username: String,
    /// The password.
    pub password: String,
    /// Only clients use it, not this node.
    pub client_only: bool,
}

impl IceServer {
    /// Reads an entry of `webrtcICEServers2`.
    pub fn of(record: &serde_json::Value) -> Self {
        let text = |name: &str| record.get(name).and_then(serde_json::Value::as_str).unwrap_or_default().to_owned();
        let client_only = match record.get("clientOnly") {
            Some(serde_json::Value::Bool(only)) => *only,
            Some(serde_json::Value::String(word)) => matches!(word.as_str(), "yes" | "true"),
            _ => false,
        };
        Self { url: text("url"), username: text("username"), password: text("password"), client_only }
    }
}

fn declare(keys: &KeySet) -> Declaration {
    let http = if keys.bool("webrtcEncryption") { Listener::tls } else { Listener::tcp };
    let listeners = [
        http(keys, "webrtcAddress", "WebRTC"),
        Listener::udp(keys, "webrtcLocalUDPAddress", "WebRTC media"),
        Listener::tcp(keys, "webrtcLocalTCPAddress", "WebRTC media"),
    ];
    Declaration {
        listeners: listeners.into_iter().flatten().collect(),
        certificate: Some(CertificateFiles::of(keys, "webrtcEncryption", ["webrtcServerCert", "webrtcServerKey"])),
        trusted_proxies: Some(TrustedProxies::of(keys, "webrtcTrustedProxies")),
        ..Declaration::default()
    }
}
