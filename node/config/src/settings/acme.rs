//! The settings of automatic certificates (ACME, RFC 8555), their rules, and the listener that answers challenges.

use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use url::{Host, Url};

use super::model::Config;
use crate::keys::key_set::KeySet;
use crate::keys::listener::{Listener, overlap};
use crate::keys::section::{CertificateFiles, Declaration, Violation};
use crate::keys::{self, Key};
use crate::syntax::value::Address;

/// The `acme…` keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AcmeConfig {
    /// `acmeDomains`: sorted, in lower case and Punycode.
    pub domains: Vec<String>,
    /// `acmeEmail`.
    pub email: Option<String>,
    /// `acmeDirectory`.
    pub directory: String,
    /// `acmeCAFile`.
    pub ca_file: Option<PathBuf>,
    /// `acmeAddress`. It is encrypted for TLS-ALPN-01, and plain for HTTP-01.
    pub listener: Listener,
    binding: [String; 2],
}

impl AcmeConfig {
    pub(crate) fn of(set: &KeySet) -> Option<Self> {
        if !set.bool("acme") {
            return None;
        }
        let optional = |key| Some(set.text(key)).filter(|text| !text.is_empty());
        let domains = set.texts("acmeDomains").into_iter();
        let mut domains: Vec<String> = domains.map(|text| host_name(&text).unwrap_or(text)).collect();
        domains.sort();
        domains.dedup();
        let is_encrypted = set.text("acmeChallenge") == "tls-alpn-01";
        let standard = Address { host: String::new(), port: if is_encrypted { 443 } else { 80 } };
        let address = set.optional_address("acmeAddress").unwrap_or(standard);
        Some(Self {
            domains,
            email: optional("acmeEmail"),
            directory: set.text("acmeDirectory"),
            ca_file: optional("acmeCAFile").map(PathBuf::from),
            listener: Listener { is_encrypted, ..Listener::at(address, "acmeAddress", "ACME challenges") },
            binding: ["acmeEABKeyID", "acmeEABKey"].map(|key| set.text(key)),
        })
    }

    /// Id and key of the external account binding (RFC 8555 section 7.3.4).
    pub fn external_account(&self) -> Option<(&str, Vec<u8>)> {
        let [id, key] = &self.binding;
        let key = URL_SAFE_NO_PAD.decode(key.trim_end_matches('=').replace('+', "-").replace('/', "_")).ok()?;
        (!id.is_empty() && !key.is_empty()).then_some((id, key))
    }

    /// Whether TLS-ALPN-01 challenges arrive at this listener.
    pub fn is_validated_at(&self, listener: &Listener) -> bool {
        let (own, other) = (&self.listener.address, &listener.address);
        self.listener.is_encrypted && listener.is_encrypted && own.port == other.port && overlap(own, other)
    }
}

impl Config {
    /// The listener for challenges, unless an encrypted server has that port and answers them.
    pub fn acme_declaration(&self) -> Declaration {
        let mut listeners = self.server_declarations().flat_map(|declared| declared.listeners);
        let own = self.acme.iter().filter(|acme| !listeners.any(|listener| acme.is_validated_at(&listener)));
        Declaration { listeners: own.map(|acme| acme.listener.clone()).collect(), ..Declaration::default() }
    }

    /// Whether a server uses the ACME certificate, which it does if its certificate file is the default.
    pub fn is_replaced_by_acme(&self, files: &CertificateFiles) -> bool {
        let is_default = |key: &Key| files.files[0] == Path::new(key.default);
        self.acme.is_some() && keys::GLOBAL.find(files.keys[0]).is_some_and(is_default)
    }
}

pub(crate) fn check(config: &Config) -> Vec<Violation> {
    let Some(acme) = &config.acme else { return Vec::new() };
    let mut found = Vec::new();
    let mut error = |key, message: &str| found.push(Violation::error(&[key, "acme"], message));
    if acme.domains.is_empty() {
        error("acmeDomains", "`acme` needs `acmeDomains`, such as `[video.example.com]`");
    }
    for domain in acme.domains.iter().filter(|domain| host_name(domain).is_none()) {
        let expected = "`acmeDomains` expects host names like `video.example.com`, without wildcard, scheme or port";
        error("acmeDomains", &format!("{expected}; found {domain:?}"));
    }
    if !Url::parse(&acme.directory).is_ok_and(|url| url.scheme() == "https") {
        error("acmeDirectory", "`acmeDirectory` expects an https:// URL");
    }
    if acme.external_account().is_none() && acme.binding.iter().any(|part| !part.is_empty()) {
        error("acmeEABKeyID", "an external account binding needs both `acmeEABKeyID` and `acmeEABKey`, in base64");
    }
    let mut certificates = config.server_declarations().filter_map(|declared| declared.certificate);
    if !certificates.any(|files| config.is_replaced_by_acme(&files)) {
        let message = "no server uses the ACME certificate: set a key like `apiEncryption`, and no `apiServerCert`";
        found.push(Violation::warning(&["acme"], message));
    }
    found
}

/// Normalizes a host name to the form used in certificates.
fn host_name(text: &str) -> Option<String> {
    let Ok(Host::Domain(name)) = Host::parse(text.trim_end_matches('.')) else { return None };
    let is_label = |label: &str| !label.is_empty() && label.chars().all(|c| c.is_ascii_alphanumeric() || c == '-');
    name.split('.').all(is_label).then_some(name)
}

#[cfg(test)]
mod tests {
    use crate::load;

    #[test]
    fn invalid_settings_are_reported() {
        for (text, part) in [
            ("", "needs `acmeDomains`"),
            ("acmeDomains: ['*.a.test']", "without wildcard"),
            ("acmeDomains: ['https://a.test']", "expects host names"),
            ("acmeDomains: [192.0.2.1]", "expects host names"),
            ("acmeDomains: [a.test]\nacmeDirectory: http://ca.test", "https://"),
            ("acmeDomains: [a.test]\nacmeEABKeyID: k", "needs both"),
            ("acmeDomains: [a.test]\napiAddress: ':80'", "both use TCP port 80"),
        ] {
            let errors = load::text("f", &format!("acme: yes\n{text}")).unwrap_err().to_string();
            assert!(errors.contains(part), "{text}: {errors}");
        }
    }

    #[test]
    fn servers_keep_own_certificates_and_share_443() {
        let text = "acme: yes\nacmeDomains: [B.test., bücher.test, b.test]\nacmeChallenge: tls-alpn-01\n\
                    hlsEncryption: yes\nhlsAddress: ':443'\napiEncryption: yes\napiServerCert: own.crt";
        let config = load::text("f", text).unwrap().config;
        assert_eq!(config.acme.as_ref().unwrap().domains, ["b.test", "xn--bcher-kva.test"]);
        assert_eq!(config.acme_declaration().listeners, []);
        let files = config.declarations().filter_map(|declared| declared.certificate);
        assert_eq!(files.map(|files| files.switch).collect::<Vec<_>>(), ["apiEncryption"]);
    }
}
