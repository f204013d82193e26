//! A protocol's declarations to the configuration: its keys, rules, listeners and kind of source.
//!
//! The loader names no protocol. Port conflict checks, trusted proxies, certificates, `weft config check`, binding and
//! file watching all iterate over these declarations, so none of them can miss a server.

use std::path::PathBuf;

use weft_proto::media::marks::Cadence;

use super::key_set::KeySet;
use super::listener::Listener;
use super::protocols::sections;
use super::{Key, Kind};
use crate::keys;
use crate::syntax::network::IpRange;

/// A protocol's part of the configuration.
#[derive(Debug)]
pub struct ProtocolSection {
    /// The heading of its keys in the documentation.
    pub title: &'static str,
    /// Its top-level keys. The first one enables the server.
    pub keys: &'static [Key],
    /// Its keys of `pathDefaults` and of each path.
    pub path_keys: &'static [Key],
    /// Declares the resources that the server needs when enabled.
    pub declare: fn(&KeySet) -> Declaration,
    /// Checks constraints between its top-level keys. Runs only if the server is enabled.
    pub check: fn(&KeySet) -> Vec<Violation>,
    /// The sources that its client pulls.
    pub source: Option<SourceKind>,
    /// The schemes of the destinations that its client forwards to.
    pub forward_schemes: &'static [&'static str],
    /// Why the URL of such a destination, which may have variables, cannot work.
    pub destination_mistake: fn(&str) -> Option<String>,
    /// The URLs at which viewers read a path.
    pub viewer_urls: &'static [ViewerUrl],
}

/// A kind of URL for viewers.
#[derive(Debug)]
pub struct ViewerUrl {
    /// Its name, which is shown in the API and sent to other nodes.
    pub name: &'static str,
    /// The key of its listener.
    pub key: &'static str,
    /// The scheme without TLS. With TLS, it ends in another `s`.
    pub scheme: &'static str,
    /// The part after the port, in which `{path}` stands for the path.
    pub target: &'static str,
}

/// The resources that a server needs under a given configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Declaration {
    /// The sockets to bind.
    pub listeners: Vec<Listener>,
    /// A Unix socket to listen on.
    pub socket_file: Option<PathBuf>,
    /// The certificate of its encrypted listeners.
    pub certificate: Option<CertificateFiles>,
    /// The proxies trusted to report the client's address.
    pub trusted_proxies: Option<TrustedProxies>,
    /// The segment and part durations, if it uses any. Applies even while it is off, as other nodes may serve them.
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
    /// For a server with the PROXY protocol, the key that says whether they send the header, and its value.
    pub header: Option<(&'static str, ProxyHeader)>,
}

/// Whether trusted proxies begin their connections with a PROXY header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProxyHeader {
    /// It is read if it is there. The clients of a proxy that sends none can then send their own.
    Optional,
    /// A connection without it is closed.
    Required,
    /// It is not read.
    Never,
}

/// The sources that one protocol pulls.
#[derive(Debug)]
pub struct SourceKind {
    /// MediaMTX's name for it, which is shown in the API and sent to other nodes.
    pub name: &'static str,
    /// The schemes of its URLs.
    pub schemes: &'static [&'static str],
    /// Other programmes, such as advertisements, may be spliced in, so readers stay connected when the codec changes.
    pub has_cuts: bool,
    /// Checks the protocol's keys of a pulled path.
    pub check: fn(&KeySet) -> Vec<Violation>,
}

/// A broken rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The keys concerned. The message points at the first one that the user has set.
    pub(crate) keys: Vec<&'static str>,
    pub(crate) message: String,
    pub(crate) is_error: bool,
}

impl ProtocolSection {
    /// Whether the server is switched on.
    pub fn is_enabled(&self, keys: &KeySet) -> bool {
        self.keys.first().is_some_and(|switch| keys.bool(switch.name))
    }

    /// Whether the user has switched the server on, rather than its default.
    pub fn is_requested(&self, keys: &KeySet) -> bool {
        self.keys.first().is_some_and(|switch| keys.is_set(switch.name)) && self.is_enabled(keys)
    }

    /// The server's resources, without listeners if it is off and without a certificate if none is encrypted.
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
        Self { key, ranges: set.texts(key).iter().map(|text| IpRange::parse(text)).collect(), header: None }
    }

    /// Adds the key, declared by [`ProxyHeader::key`], that says whether they send a PROXY header.
    pub(crate) fn with_header(self, set: &KeySet, key: &'static str) -> Self {
        let header = match set.text(key).as_str() {
            "required" => ProxyHeader::Required,
            "never" => ProxyHeader::Never,
            _ => ProxyHeader::Optional,
        };
        Self { header: Some((key, header)), ..self }
    }
}

impl ProxyHeader {
    /// Declares a server's key for this setting.
    pub(crate) const fn key(name: &'static str) -> Key {
        let doc = "Whether those proxies send a PROXY header. With `optional`, it is read if it is there.";
        keys::key(name, Kind::Choice(&["optional", "required", "never"]), "optional", doc).served()
    }
}

impl PartialEq for SourceKind {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name
    }
}

impl Violation {
    /// A violation that rejects the configuration.
    pub fn error(keys: &[&'static str], message: impl Into<String>) -> Self {
        Self { keys: keys.to_vec(), message: message.into(), is_error: true }
    }

    /// A violation that only causes a warning.
    pub fn warning(keys: &[&'static str], message: impl Into<String>) -> Self {
        Self { is_error: false, ..Self::error(keys, message) }
    }
}

/// The `check` function for a protocol without rules.
pub(crate) const fn no_rules(_: &KeySet) -> Vec<Violation> {
    Vec::new()
}

/// The kinds of URL of all protocols.
pub fn viewer_urls() -> impl Iterator<Item = &'static ViewerUrl> {
    sections().flat_map(|section| section.viewer_urls)
}
