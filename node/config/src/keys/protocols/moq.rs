//! The keys of the server for Media over QUIC, and of its sources.

use std::path::Path;

use crate::keys::Kind::{Address, Bool, Choice, Text, Texts};
use crate::keys::key_set::KeySet;
use crate::keys::listener::Listener;
use crate::keys::section::{CertificateFiles, Declaration, ProtocolSection, SourceKind, TrustedProxies, no_rules};
use crate::keys::{Key, key};

/// Media over QUIC.
pub static SECTION: ProtocolSection = ProtocolSection {
    title: "MoQ",
    keys: KEYS,
    path_keys: PATH_KEYS,
    declare,
    check: no_rules,
    source: Some(SourceKind { name: "moqSource", schemes: &[SCHEME], has_cuts: false, check: no_rules }),
    forward_schemes: &[SCHEME],
    destination_mistake: |_| None,
    viewer_urls: &[],
};

/// The scheme of sources and destinations, on either transport.
const SCHEME: &str = "moqt";

/// The key of the listener for pages.
pub const PAGES_ADDRESS: &str = "moqHTTP2Address";

/// The key of the listener for WebTransport.
pub const WEBTRANSPORT_ADDRESS: &str = "moqHTTP3Address";

/// The key of the listener for native QUIC.
pub const QUIC_ADDRESS: &str = "moqQUICAddress";

/// The key that chooses the transport of a source.
pub const TRANSPORT: &str = "moqTransport";

/// The default of `moqServerCert`, which names no file.
const AUTOMATIC_CERTIFICATE: &str = "auto.crt";

static KEYS: &[Key] = &[
    key("moq", Bool, "no", "The server for Media over QUIC. The node runs without any of its ports that is taken.")
        .served(),
    key(PAGES_ADDRESS, Address, ":8892", "The pages, over HTTPS.").served(),
    key(WEBTRANSPORT_ADDRESS, Address, ":8892", "WebTransport, over UDP.").served(),
    key(QUIC_ADDRESS, Address, ":8893", "Native QUIC, over UDP.").served(),
    key("moqServerKey", Text, "auto.key", "File with the private key.").served(),
    key(
        "moqServerCert",
        Text,
        AUTOMATIC_CERTIFICATE,
        "File with the certificate. With the default, the node uses ACME's, or makes one that pages can pin.",
    )
    .served(),
    key("moqAllowOrigins", Texts, "['*']", "Allowed origins of pages.").served(),
    key("moqTrustedProxies", Texts, "[]", "Proxies of the pages that are trusted to report the client's address.")
        .served(),
];

static PATH_KEYS: &[Key] =
    &[key(TRANSPORT, Choice(&["quic", "webtransport"]), "quic", "The transport of a `moqt://` source.")
        .shared()
        .served()];

/// Whether the node makes its own certificate.
pub fn is_self_signed(keys: &KeySet, has_acme: bool) -> bool {
    !has_acme && keys.path("moqServerCert") == Path::new(AUTOMATIC_CERTIFICATE)
}

fn declare(keys: &KeySet) -> Declaration {
    let listeners = [
        Listener::tls(keys, PAGES_ADDRESS, "MoQ pages"),
        Listener::udp(keys, WEBTRANSPORT_ADDRESS, "MoQ over WebTransport"),
        Listener::udp(keys, QUIC_ADDRESS, "MoQ over QUIC"),
    ];
    let files = CertificateFiles::of(keys, "moq", ["moqServerCert", "moqServerKey"]);
    Declaration {
        // MediaMTX's sample file has `moq: yes`, and release 0.5.0 started with it whatever held these ports.
        listeners: listeners.into_iter().flatten().map(|listener| Listener { is_optional: true, ..listener }).collect(),
        certificate: (!is_self_signed(keys, false)).then_some(files),
        trusted_proxies: Some(TrustedProxies::of(keys, "moqTrustedProxies")),
        ..Declaration::default()
    }
}
