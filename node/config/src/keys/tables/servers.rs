//! Keys of the API, metrics and playback servers, and of MediaMTX's profiler, which this version lacks. The protocols'
//! keys are in [`crate::keys::protocols`].

use std::convert::identity;

use crate::keys::Kind::{Address, Bool, Text, Texts};
use crate::keys::{Key, Kind, key};

/// The seven keys that MediaMTX's small HTTP servers have in common, each passed through `$mark`, and then `$more`.
macro_rules! http_server {
    ($mark:path, $name:literal, $kind:expr, $address:literal, $on:literal, $what:literal, $origins:expr $(, $more:expr)*) => {
        [
            $mark(key($name, Bool, $on, $what)),
            $mark(key(concat!($name, "Address"), $kind, $address, "Listen address.")),
            $mark(key(concat!($name, "Encryption"), Bool, "no", "Serve HTTPS.")),
            $mark(key(concat!($name, "ServerKey"), Text, "server.key", "File with the private key, for HTTPS.")),
            $mark(key(concat!($name, "ServerCert"), Text, "server.crt", "File with the certificate, for HTTPS.")),
            $mark(key(concat!($name, "AllowOrigins"), Texts, "['*']", $origins)),
            $mark(key(concat!($name, "TrustedProxies"), Texts, "[]", "Proxies trusted to report the client's address.")),
            $($mark($more),)*
        ]
    };
}

const ORIGINS: &str = "Allowed origins (CORS).";

pub(crate) static API: &[Key] = &http_server!(
    Key::served,
    "api",
    Kind::AddressOrSocket,
    ":9997",
    "yes",
    "The HTTP API. On by default, unlike in MediaMTX; without users, only this machine may use it.",
    "Web origins whose pages may use the API. `*` allows any page that sends a token and no cookie."
);
pub(crate) static METRICS: &[Key] = &http_server!(
    Key::served,
    "metrics",
    Address,
    ":9998",
    "no",
    "Metrics for Prometheus.",
    "Web origins whose pages may read metrics. `*` allows any page that sends a token.",
    key("metricsPerSession", Bool, "yes", "Export series for each session and connection, not only counts.")
);
pub(crate) static PPROF: &[Key] =
    &http_server!(identity, "pprof", Address, ":9999", "no", "Profiles for developers.", ORIGINS);
pub(crate) static PLAYBACK: &[Key] =
    &http_server!(Key::served, "playback", Address, ":9996", "no", "Serves recordings.", ORIGINS);
