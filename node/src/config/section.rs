//! What a protocol declares to the configuration: its keys, its rules, its listeners and its kind of source.
//!
//! The loader names no protocol. Port clashes, trusted proxies, certificates, `weft config check`, binding and the watching of files all
//! walk these declarations, so none of them can forget a server.

use std::path::PathBuf;
use std::sync::OnceLock;

use weft_proto::media::marks::Cadence;

use super::key_set::KeySet;
use super::keys::Key;
use super::listeners::Listener;
use super::network::IpRange;

/// A protocol's part of the configuration.
#[derive(Debug)]
pub struct ProtocolSection {
    /// The heading of its keys in the documentation.
    pub title: &'static str,
    /// Its top-level keys. The first one switches the server on and off.
    pub keys: &'static [Key],
    /// Its keys of `pathDefaults` and of each path.
    pub path_keys: &'static [Key],
    /// What the server needs when it is on.
    pub declare: fn(&KeySet) -> Declaration,
    /// Its own rules between top-level keys, which count while the server is on.
    pub check: fn(&KeySet) -> Vec<Violation>,
    /// The sources that its client pulls.
    pub source: Option<SourceKind>,
}

/// What a server needs of the node under one configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Declaration {
    /// The sockets to bind.
    pub listeners: Vec<Listener>,
    /// The certificate of its encrypted listeners.
    pub certificate: Option<CertificateFiles>,
    /// The proxies that may name the real client.
    pub trusted_proxies: Option<TrustedProxies>,
    /// The lengths of segments and parts, if it serves such. Other nodes may serve them, so this counts while the server is off too.
    pub cadence: Option<Cadence>,
}

/// A certificate and its private key, with the keys that name them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateFiles {
    /// The key that switches encryption on.
    pub switch: &'static str,
    /// The keys of the certificate and of the private key.
    pub keys: [&'static str; 2],
    /// The files, in the same order.
    pub files: [PathBuf; 2],
}

/// A list of trusted proxies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrustedProxies {
    /// The key that lists them.
    pub key: &'static str,
    /// Their addresses; `None` if an entry is malformed, which the rules report.
    pub ranges: Option<Vec<IpRange>>,
}

/// The sources that one protocol pulls.
#[derive(Debug)]
pub struct SourceKind {
    /// MediaMTX's name for it, which the API shows and other nodes are told.
    pub name: &'static str,
    /// The schemes of its URLs.
    pub schemes: &'static [&'static str],
    /// Other programmes, such as advertisements, may be cut into the stream: readers stay when the codec changes.
    pub has_cuts: bool,
    /// Rules between the protocol's keys of a path that is pulled.
    pub check: fn(&KeySet) -> Vec<Violation>,
}

/// A broken rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The keys concerned. The message points at the first one that the user has set.
    pub(super) keys: Vec<&'static str>,
    pub(super) message: String,
    pub(super) is_error: bool,
}

impl ProtocolSection {
    /// Whether the server is switched on.
    pub fn is_enabled(&self, keys: &KeySet) -> bool {
        self.keys.first().is_some_and(|switch| keys.bool(switch.name))
    }

    /// What the server needs: no listener while it is off, and no certificate without an encrypted listener.
    pub fn declaration(&self, keys: &KeySet) -> Declaration {
        let mut declared = (self.declare)(keys);
        if !self.is_enabled(keys) {
            declared.listeners.clear();
        }
        if !declared.listeners.iter().any(|listener| listener.is_encrypted) {
            declared.certificate = None;
        }
        declared
    }
}

impl CertificateFiles {
    /// The files that two keys name: the certificate first, then the private key.
    pub fn of(set: &KeySet, switch: &'static str, keys: [&'static str; 2]) -> Self {
        Self { switch, keys, files: keys.map(|key| set.path(key)) }
    }
}

impl TrustedProxies {
    /// The proxies that a key lists.
    pub fn of(set: &KeySet, key: &'static str) -> Self {
        Self { key, ranges: set.texts(key).iter().map(|text| IpRange::parse(text)).collect() }
    }
}

impl PartialEq for SourceKind {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name
    }
}

impl Violation {
    /// The configuration is refused.
    pub fn error(keys: &[&'static str], message: impl Into<String>) -> Self {
        Self { keys: keys.to_vec(), message: message.into(), is_error: true }
    }

    /// The configuration is used, with a warning.
    pub fn warning(keys: &[&'static str], message: impl Into<String>) -> Self {
        Self { is_error: false, ..Self::error(keys, message) }
    }
}

/// The rules of a protocol that has none.
pub const fn no_rules(_: &KeySet) -> Vec<Violation> {
    Vec::new()
}

static SECTIONS: OnceLock<Vec<&'static ProtocolSection>> = OnceLock::new();

/// Adds the protocols' sections to the table of keys. Call it before anything is loaded; the first call counts.
pub fn register(sections: impl Iterator<Item = &'static ProtocolSection>) {
    SECTIONS.get_or_init(|| sections.collect());
}

pub(super) fn sections() -> impl Iterator<Item = &'static ProtocolSection> {
    #[cfg(test)]
    super::tests::register_protocols();
    SECTIONS.get().expect("protocols are registered before a configuration is loaded").iter().copied()
}
