//! The settings that the API and the other small HTTP servers have in common.
//!
//! A server that binds this [`Declaration`] and accepts with `web::accept` gets HTTPS, certificate reloading, ACME,
//! redirects of plain requests, and support in `weft config check`.

use crate::keys;
use crate::keys::key_set::KeySet;
use crate::keys::listener::Listener;
use crate::keys::section::{CertificateFiles, Declaration, TrustedProxies};

/// The seven keys of one server, such as `api`, `apiAddress` and `apiEncryption`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpServerConfig {
    /// Whether the server is enabled.
    pub enabled: bool,
    /// `…Address` and `…Encryption`.
    pub listener: Listener,
    /// `…AllowOrigins`.
    pub allow_origins: Vec<String>,
    certificate: CertificateFiles,
    trusted_proxies: TrustedProxies,
}

impl HttpServerConfig {
    /// Reads the keys that begin with `switch`. `name` identifies the server in messages.
    pub fn of(set: &KeySet, switch: &str, name: &'static str) -> Self {
        let key = |suffix| keys::GLOBAL.find(&format!("{switch}{suffix}")).expect("a key of `http_server!`").name;
        let plain = Listener::at(set.address(key("Address")), key("Address"), name);
        // Nobody has asked for a server that is only on by default, and MediaMTX would not open its port.
        let is_optional = set.bool(switch) && !set.is_set(switch) && !set.is_set(key("Address"));
        Self {
            enabled: set.bool(switch),
            listener: Listener { is_encrypted: set.bool(key("Encryption")), is_optional, ..plain },
            allow_origins: set.texts(key("AllowOrigins")),
            certificate: CertificateFiles::of(set, key("Encryption"), [key("ServerCert"), key("ServerKey")]),
            trusted_proxies: TrustedProxies::of(set, key("TrustedProxies")),
        }
    }

    /// The server's listener, certificate and trusted proxies.
    pub fn declaration(&self) -> Declaration {
        Declaration {
            listeners: self.enabled.then(|| self.listener.clone()).into_iter().collect(),
            certificate: (self.enabled && self.listener.is_encrypted).then(|| self.certificate.clone()),
            trusted_proxies: Some(self.trusted_proxies.clone()),
            ..Declaration::default()
        }
    }
}
