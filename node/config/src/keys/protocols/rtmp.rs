//! The keys of the RTMP server.

use crate::keys::Kind::{self, Address, Bool, Text, Texts};
use crate::keys::key_set::KeySet;
use crate::keys::listener::{Encryption, Listener};
use crate::keys::section::{
    CertificateFiles, Declaration, ProtocolSection, ProxyHeader, SourceKind, TrustedProxies, ViewerUrl, no_rules,
};
use crate::keys::{Key, key};

/// RTMP and RTMPS.
pub static SECTION: ProtocolSection = ProtocolSection {
    title: "RTMP",
    keys: KEYS,
    path_keys: &[],
    declare,
    check: no_rules,
    source: Some(SourceKind { name: "rtmpSource", schemes: &["rtmp", "rtmps"], has_cuts: false, check: no_rules }),
    forward_schemes: &["rtmp", "rtmps"],
    destination_mistake: |_| None,
    viewer_urls: &[
        ViewerUrl { name: "rtmp", key: "rtmpAddress", scheme: "rtmp", target: "/{path}" },
        ViewerUrl { name: "rtmps", key: "rtmpsAddress", scheme: "rtmp", target: "/{path}" },
    ],
};

static KEYS: &[Key] = &[
    key("rtmp", Bool, "yes", "The RTMP server.").served(),
    key("rtmpEncryption", Kind::Encryption, "no", "Serve RTMP only, both RTMP and RTMPS, or RTMPS only.").served(),
    key("rtmpAddress", Address, ":1935", "RTMP over TCP.").served(),
    key("rtmpsAddress", Address, ":1936", "RTMPS over TCP.").served(),
    key("rtmpServerKey", Text, "server.key", "File with the private key, for RTMPS.").served(),
    key("rtmpServerCert", Text, "server.crt", "File with the certificate, for RTMPS.").served(),
    key("rtmpAuthChallenge", Bool, "no", "Ask for passwords with Adobe's challenge, instead of in the stream key.")
        .served(),
    key("rtmpTrustedProxies", Texts, "[]", "Proxies trusted to report the client's address (PROXY protocol).").served(),
    ProxyHeader::key("rtmpProxyHeader"),
];

fn declare(keys: &KeySet) -> Declaration {
    let encryption = keys.encryption("rtmpEncryption");
    let plain = Listener::tcp(keys, "rtmpAddress", "RTMP").filter(|_| encryption != Encryption::Strict);
    let encrypted = Listener::tls(keys, "rtmpsAddress", "RTMPS").filter(|_| encryption != Encryption::No);
    Declaration {
        listeners: plain.into_iter().chain(encrypted).collect(),
        certificate: Some(CertificateFiles::of(keys, "rtmpEncryption", ["rtmpServerCert", "rtmpServerKey"])),
        trusted_proxies: Some(TrustedProxies::of(keys, "rtmpTrustedProxies").with_header(keys, "rtmpProxyHeader")),
        ..Declaration::default()
    }
}
