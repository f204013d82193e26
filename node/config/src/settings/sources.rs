//! The configuration of pulled sources.

use std::time::Duration;

use url::Url;

use crate::keys::Key;
use crate::keys::key_set::KeySet;
use crate::keys::protocols::{LOCAL_CAMERA, is_listening_source, sections};
use crate::keys::section::SourceKind;
use crate::syntax::source_url;

/// The URL and settings of a path's source.
#[derive(Clone, Debug, PartialEq)]
pub struct SourceConfig {
    /// `source`: the URL, with variables such as `$G1` not yet expanded.
    pub url: String,
    /// The protocol of the URL.
    pub kind: &'static SourceKind,
    /// `sourceFingerprint`: the SHA-256 of the server's certificate; `None` accepts any trusted certificate.
    pub fingerprint: Option<[u8; 32]>,
    /// The timeouts of `sourceOnDemand`, if the source is pulled only while it has readers.
    pub on_demand: Option<OnDemandConfig>,
    /// `sourceExclusive`: only while the node is part of a quorum.
    pub exclusive: bool,
    /// `sourceStandby`: a second node pulls it too.
    pub has_standby: bool,
    /// The path keys of the protocol that pulls it.
    pub protocol_keys: KeySet,
}

/// The timeouts of an on-demand source.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OnDemandConfig {
    /// `sourceOnDemandStartTimeout`: how long readers wait for it to start.
    pub start_timeout: Duration,
    /// `sourceOnDemandCloseAfter`: how long it keeps running without readers.
    pub close_after: Duration,
}

/// Whether a `source` names a camera by its ONVIF service.
pub(crate) fn is_onvif(url: &str) -> bool {
    url.starts_with("onvif://") || url.starts_with("onvifs://")
}

/// The source kind and protocol path keys for a URL; `None` if no protocol can pull it.
pub(crate) fn pulled_by(url: &str) -> Option<(&'static SourceKind, &'static [Key])> {
    let scheme = if url == LOCAL_CAMERA { url } else { url.split_once("://")?.0 };
    let mut kinds = sections().filter_map(|section| Some((section.source.as_ref()?, section.path_keys)));
    kinds.find(|(kind, _)| kind.schemes.contains(&scheme))
}

impl SourceConfig {
    /// Expands the URL for a path: `$G1`, `$G2`, … are the capture groups, and `$MTX_PATH` is the name. `None` if the
    /// name would lead to an unintended host or folder. `$MTX_QUERY` is left for [`Self::with_query`].
    pub fn url_for(&self, name: &str, groups: &[String]) -> Option<String> {
        source_url::with_path(&self.url, name, groups)
    }

    /// Whether a camera is asked for its streams, and may have several profiles and PTZ.
    pub fn is_onvif(&self) -> bool {
        is_onvif(&self.url)
    }

    /// Whether it is a camera on the node's own machine, which has no URL.
    pub(crate) fn is_local_camera(&self) -> bool {
        self.url == LOCAL_CAMERA
    }

    /// Whether its server may take audio from a client.
    pub fn may_take_talk(&self) -> bool {
        self.kind.schemes.contains(&"onvif")
    }

    /// Explains why the source cannot have the standby that it asks for.
    pub(crate) fn standby_conflict(&self) -> Option<&'static str> {
        match self {
            Self { has_standby: false, .. } => None,
            Self { exclusive: true, .. } => Some("`sourceExclusive` allows only one connection"),
            Self { on_demand: Some(_), .. } => Some("it would keep a source with `sourceOnDemand` running"),
            _ if self.is_local_camera() => Some("only one node has the camera"),
            _ => is_listening_source(&self.url).then_some("a source that listens has only one sender"),
        }
    }

    /// Whether the URL contains `$MTX_QUERY`.
    pub fn needs_query(&self) -> bool {
        self.url.contains(source_url::QUERY)
    }

    /// Puts a reader's query into a result of [`Self::url_for`].
    pub fn with_query(url: &str, query: &str) -> String {
        source_url::with_query(url, query)
    }
}

/// Explains why a URL is invalid. The message does not quote the URL, which may contain a password.
pub(crate) fn mistake(config: &SourceConfig) -> Option<String> {
    // Use dummy values for the variables.
    let url = config.url_for("a", &vec!["1".to_owned(); 99])?;
    if source_url::has_query_in_authority(&url) {
        return Some("`$MTX_QUERY` in `source` would let readers choose the host: put it after `?`".to_owned());
    }
    let (scheme, rest) = url.split_once("://")?;
    // A source that listens has a file or an optional address instead of a host, and an SRT stream id may contain
    // `#`. These sources report mistakes when they start.
    if matches!(scheme.split('+').next(), Some("udp" | "unix" | "srt")) {
        return None;
    }
    let end = rest.find(['/', '?', '#']);
    let parsed = Url::parse(&url);
    if let Some(end) = end {
        let (authority, tail) = rest.split_at(end);
        // `joe:12` may be a host and its port, and `camera:554/a@b` a path.
        let is_cut = parsed.is_err() || tail.starts_with('#') || is_login(authority, tail);
        if is_cut && !authority.contains('@') && tail.contains('@') {
            let sign = &tail[..1];
            let code = format!("%{:02X}", sign.as_bytes()[0]);
            return Some(format!(
                "the password in `source` contains `{sign}`, which must be percent-encoded: write `{code}` instead"
            ));
        }
    }
    match parsed {
        Ok(url) if url.host_str().is_none_or(str::is_empty) => Some("the URL in `source` has no host".to_owned()),
        Ok(_) => None,
        Err(error) => Some(format!("the URL in `source` is invalid: {error}")),
    }
}

/// Whether an apparent `host:port` is more likely a user and the start of a password: the host has no dot, and
/// another host follows the next `@`.
fn is_login(authority: &str, tail: &str) -> bool {
    let after = tail.split_once('@').map(|(_, after)| after.split(['/', '?', '#']).next().unwrap_or_default());
    let is_name = |host: &str| !host.contains(['.', '[']) && host != "localhost";
    authority.rsplit_once(':').is_some_and(|(host, _)| is_name(host))
        && after.is_some_and(|host| host.contains(['.', ':']))
}

/// Parses a SHA-256 in hexadecimal, with or without colons.
pub fn fingerprint(text: &str) -> Option<[u8; 32]> {
    let digits: Vec<u8> = text.bytes().filter(|byte| *byte != b':').collect();
    let mut hash = [0; 32];
    if digits.len() != 64 || !digits.is_ascii() {
        return None;
    }
    for (byte, pair) in hash.iter_mut().zip(digits.chunks(2)) {
        *byte = u8::from_str_radix(std::str::from_utf8(pair).ok()?, 16).ok()?;
    }
    Some(hash)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn source(url: &str) -> SourceConfig {
        SourceConfig {
            url: url.into(),
            kind: pulled_by(url).unwrap().0,
            fingerprint: None,
            on_demand: None,
            exclusive: false,
            has_standby: false,
            protocol_keys: KeySet::of(&crate::keys::PATH, &[]),
        }
    }

    #[test]
    fn unescaped_password_is_distinguished_from_path() {
        for (url, sign) in [
            ("rtsp://me:a#b@host/x", "`%23`"),
            ("rtsp://me:12#b@host/x", "`%23`"),
            ("rtsp://me:a/b@host:554/x", "`%2F`"),
            ("rtsp://joe:12/34@host:554/x", "`%2F`"),
            ("rtsp://joe:12/34@10.0.0.7/x", "`%2F`"),
            ("http://me:a?b@host/x.m3u8", "`%3F`"),
        ] {
            assert!(mistake(&source(url)).is_some_and(|said| said.contains(sign)), "{url}");
        }
        for url in [
            "rtsp://me:a%23b@host/x",
            "rtsp://me:a@b@host/x",
            "rtsp://host:554/user@site",
            "rtsp://front-camera:554/user@site",
            "rtsp://host?login=a@b",
            "rtmp://me:x@host/app/path#key",
            "rtsp://$G1:$G2/$MTX_PATH",
            "rtsp://[::1]:554/x",
        ] {
            assert_eq!(mistake(&source(url)), None, "{url}");
        }
        assert!(mistake(&source("rtsp://host:port/x")).is_some_and(|said| said.ends_with("invalid port number")));
        assert!(mistake(&source("rtsp:///x")).is_some_and(|said| said.ends_with("no host")));
    }

    #[test]
    fn capture_groups_expand_in_url() {
        let config = source("rtsp://host/$G1/$G10$G2?path=$MTX_PATH");
        let groups: Vec<String> = "abcdefghij".chars().map(String::from).collect();
        assert_eq!(config.url_for("x/y", &groups).unwrap(), "rtsp://host/a/jb?path=x/y");
    }

    #[test]
    fn fingerprint_is_32_hex_bytes() {
        let plain = "00ff".repeat(16);
        assert_eq!(fingerprint(&plain).unwrap()[..3], [0, 255, 0]);
        assert_eq!(fingerprint(&plain.to_uppercase()), fingerprint(&plain));
        assert_eq!(fingerprint("00:ff"), None);
        assert_eq!(fingerprint(&"zz".repeat(32)), None);
    }
}
