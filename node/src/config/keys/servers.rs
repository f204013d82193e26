//! Keys of the API, of metrics, of playback, and of MediaMTX's servers that this version does not have. A protocol server brings its own.

use super::Kind::{Address, Bool, Text, Texts};
use super::{Key, key};

/// The seven keys that MediaMTX's small HTTP servers have in common.
macro_rules! http_server {
    ($name:literal, $address:literal, $on:literal, $what:literal) => {
        [
            key($name, Bool, $on, $what),
            key(concat!($name, "Address"), Address, $address, "Listen address."),
            key(concat!($name, "Encryption"), Bool, "no", "Serve HTTPS."),
            key(concat!($name, "ServerKey"), Text, "server.key", "File with the private key, for HTTPS."),
            key(concat!($name, "ServerCert"), Text, "server.crt", "File with the certificate, for HTTPS."),
            key(concat!($name, "AllowOrigins"), Texts, "['*']", "Allowed origins (CORS)."),
            key(concat!($name, "TrustedProxies"), Texts, "[]", "Proxies trusted to report the client's address."),
        ]
    };
}

pub(super) static API: &[Key] = &{
    let [on, address, encryption, key, cert, origins, proxies] = http_server!(
        "api",
        ":9997",
        "yes",
        "The HTTP API. On by default, unlike MediaMTX: without users it answers this machine only."
    );
    let origins =
        Key { doc: "Web origins whose pages may use the API. `*` allows any page that sends a token.", ..origins };
    [
        on.served(),
        address.served(),
        encryption.served(),
        key.served(),
        cert.served(),
        origins.served(),
        proxies.served(),
    ]
};
pub(super) static METRICS: &[Key] = &{
    let sessions =
        key("metricsPerSession", Bool, "yes", "Series for each session and connection, not only their number.");
    let [on, address, encryption, key, cert, origins, proxies] =
        http_server!("metrics", ":9998", "no", "Metrics for Prometheus.");
    let origins =
        Key { doc: "Web origins whose pages may read metrics. `*` allows any page that sends a token.", ..origins };
    [
        on.served(),
        address.served(),
        encryption.served(),
        key.served(),
        cert.served(),
        origins.served(),
        proxies.served(),
        sessions.served(),
    ]
};
pub(super) static PPROF: &[Key] = &http_server!("pprof", ":9999", "no", "Profiles for developers.");
pub(super) static PLAYBACK: &[Key] = &{
    let [on, address, encryption, key, cert, origins, proxies] =
        http_server!("playback", ":9996", "no", "Serves recordings.");
    [
        on.served(),
        address.served(),
        encryption.served(),
        key.served(),
        cert.served(),
        origins.served(),
        proxies.served(),
    ]
};

pub(super) static SRT: &[Key] =
    &[key("srt", Bool, "yes", "The SRT server."), key("srtAddress", Address, ":8890", "SRT over UDP.")];

pub(super) static MOQ: &[Key] = &[
    key("moq", Bool, "yes", "The Media over QUIC server."),
    key("moqHTTP2Address", Address, ":8892", "Its pages, over TCP."),
    key("moqHTTP3Address", Address, ":8892", "WebTransport, over UDP."),
    key("moqQUICAddress", Address, ":8893", "Native QUIC, over UDP."),
    key("moqServerKey", Text, "auto.key", "File with the private key."),
    key("moqServerCert", Text, "auto.crt", "File with the certificate."),
    key("moqAllowOrigins", Texts, "['*']", "Allowed origins (CORS)."),
    key("moqTrustedProxies", Texts, "[]", "Proxies trusted to report the client's address."),
];
