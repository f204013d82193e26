//! The settings that the API and the other small HTTP servers have in common.
//!
//! A server that binds this [`Declaration`] and accepts with `web::accept` gets HTTPS, certificate reloading, ACME,
//! redirects of plain requests, and support in `weft config check`.

use std::path::PathBuf;

use crate::keys;
use crate::keys::key_set::KeySet;
use crate::keys::listener::Listener;
use crate::keys::section::{CertificateFiles, Declaration, TrustedProxies};
use crate::syntax::value::{Address, socket_file};

/// The seven keys of one server, such as `api`, `apiAddress` and `apiEncryption`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpServerConfig {
    /// Whether the server is enabled.
    pub enabled: bool,
    /// `…Address` and `…Encryption`. It is not opened if there is a `socket_file`.
    pub listener: Listener,
    /// The Unix socket that `apiAddress` names.
    pub socket_file: Option<PathBuf>,
    /// `…AllowOrigins`.
    pub allow_origins: Vec<String>,
    certificate: CertificateFiles,
    trusted_proxies: TrustedProxies,
}

impl HttpServerConfig {
    /// Reads the keys that begin with `switch`. `name` identifies the server in messages.
    pub fn of(set: &KeySet, switch: &str, name: &'static str) -> Self {
        let key = |suffix| keys::GLOBAL.find(&format!("{switch}{suffix}")).expect("a key of `http_server!`").name;
        let (address, socket_file) = match set.optional_address(key("Address")) {
            Some(address) => (address, None),
            None => (Address::default(), socket_file(&set.text(key("Address"))).map(PathBuf::from)),
        };
        let plain = Listener::at(address, key("Address"), name);
        // Nobody has asked for a server that is only on by default, and MediaMTX would not open its port.
        let is_optional = set.bool(switch) && !set.is_set(switch) && !set.is_set(key("Address"));
        Self {
            enabled: set.bool(switch),
            listener: Listener { is_encrypted: set.bool(key("Encryption")), is_optional, ..plain },
            socket_file,
            allow_origins: set.texts(key("AllowOrigins")),
            certificate: CertificateFiles::of(set, key("Encryption"), [key("ServerCert"), key("ServerKey")]),
            trusted_proxies: TrustedProxies::of(set, key("TrustedProxies")),
        }
    }

    /// The server's listener, certificate and trusted proxies.
    pub fn declaration(&self) -> Declaration {
        let has_port = self.enabled && self.socket_file.is_none();
        Declaration {
            listeners: has_port.then(|| self.listener.clone()).into_iter().collect(),
            socket_file: if self.enabled { self.socket_file.clone() } else { None },
            certificate: (has_port && self.listener.is_encrypted).then(|| self.certificate.clone()),
            trusted_proxies: Some(self.trusted_proxies.clone()),
            ..Declaration::default()
        }
    }
}
