//! Stream ids, in MediaMTX's form, in the standard one (appendix B), or as a bare path.

use crate::credentials::ClientCredentials;

/// A parsed stream id.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SrtStreamId {
    /// The caller publishes; otherwise it reads.
    pub is_publisher: bool,
    /// The path, not checked yet.
    pub path: String,
    /// Parameters, as in the query of a URL.
    pub query: String,
    /// The user and password. A token takes the place of the password.
    pub credentials: Option<ClientCredentials>,
}

/// An unusable stream id. The messages do not quote it, because it may hold a password.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SrtStreamIdError {
    /// There is none.
    #[error("no stream id: send `publish:PATH` or `read:PATH`, or give the path a port in `srtPathPorts`")]
    Missing,
    /// It has none of the forms.
    #[error("malformed stream id: use `publish:PATH[:USER:PASSWORD][:QUERY]`, `read:…` or `#!::m=publish,r=PATH`")]
    Malformed,
}

impl SrtStreamId {
    /// Like [`Self::parse_with`], for a listener at which a bare path reads.
    pub fn parse(text: &str) -> Result<Self, SrtStreamIdError> {
        Self::parse_with(text, false)
    }

    /// Parses `ACTION:PATH[:USER:PASSWORD][:QUERY]`, `#!::m=MODE,r=PATH[?QUERY],u=USER,s=PASSWORD` or `PATH[?QUERY]`.
    /// The last form names no action, so `bare_publishes` decides.
    pub fn parse_with(text: &str, bare_publishes: bool) -> Result<Self, SrtStreamIdError> {
        // One phone app appends this, and VLC leaves the `#` of the prefix escaped.
        let text = text.strip_suffix("#feedbackplay").unwrap_or(text);
        let parsed = match ["#!::", "%23!::"].iter().find_map(|prefix| text.strip_prefix(prefix)) {
            Some(pairs) => Self::standard(pairs),
            None if text.is_empty() => return Err(SrtStreamIdError::Missing),
            None => Self::bare(text, bare_publishes).or_else(|| Self::positional(text)),
        };
        parsed.filter(|id| !id.path.is_empty()).ok_or(SrtStreamIdError::Malformed)
    }

    fn standard(pairs: &str) -> Option<Self> {
        let value = |name| pairs.split(',').find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='));
        let is_publisher = match value("m") {
            None | Some("request") => false,
            Some("publish") => true,
            Some(_) => return None,
        };
        let resource = value("r")?;
        let (path, query) = resource.split_once('?').unwrap_or((resource, ""));
        Some(Self::new(is_publisher, path, query, value("u").unwrap_or_default(), value("s").unwrap_or_default()))
    }

    fn bare(text: &str, is_publisher: bool) -> Option<Self> {
        let (path, query) = text.split_once('?').unwrap_or((text, ""));
        (!path.contains([':', '#'])).then(|| Self::new(is_publisher, path, query, "", ""))
    }

    fn positional(text: &str) -> Option<Self> {
        let parts: Vec<&str> = text.splitn(5, ':').collect();
        let is_publisher = match parts[0] {
            "publish" => true,
            "read" => false,
            _ => return None,
        };
        let (path, query, user, password) = match parts[1..] {
            [path] => (path, "", "", ""),
            [path, query] => (path, query, "", ""),
            [path, user, password] => (path, "", user, password),
            [path, user, password, query] => (path, query, user, password),
            _ => return None,
        };
        Some(Self::new(is_publisher, path, query, user, password))
    }

    fn new(is_publisher: bool, path: &str, query: &str, user: &str, password: &str) -> Self {
        let credentials = (!user.is_empty() || !password.is_empty())
            .then(|| ClientCredentials::Password { user: user.to_owned(), password: password.to_owned() });
        Self { is_publisher, path: path.to_owned(), query: query.to_owned(), credentials }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_forms() {
        for (text, is_publisher, path, query, user, password) in [
            ("read:a/b", false, "a/b", "", "", ""),
            ("publish:a:standby=1", true, "a", "standby=1", "", ""),
            ("publish:a:joe:pw", true, "a", "", "joe", "pw"),
            ("read:a::token:t=1:2", false, "a", "t=1:2", "", "token"),
            ("#!::r=a", false, "a", "", "", ""),
            ("#!::u=joe,s=p=w,m=publish,r=a?standby=1&rank=2,t=stream", true, "a", "standby=1&rank=2", "joe", "p=w"),
        ] {
            assert_eq!(SrtStreamId::parse(text), Ok(SrtStreamId::new(is_publisher, path, query, user, password)));
        }
    }

    #[test]
    fn bare_path_takes_the_default_action() {
        assert_eq!(SrtStreamId::parse("live/cam"), Ok(SrtStreamId::new(false, "live/cam", "", "", "")));
        assert_eq!(SrtStreamId::parse_with("cam?t=1:2", true), Ok(SrtStreamId::new(true, "cam", "t=1:2", "", "")));
        for explicit in ["read:cam", "#!::r=cam"] {
            assert!(!SrtStreamId::parse_with(explicit, true).unwrap().is_publisher, "{explicit}");
        }
    }

    #[test]
    fn device_variants() {
        for text in ["#!::bmd_uuid=1-2,bmd_name=A B,r=x,m=publish", "%23!::m=publish,r=x", "publish:x#feedbackplay"] {
            assert_eq!(SrtStreamId::parse(text), Ok(SrtStreamId::new(true, "x", "", "", "")), "{text}");
        }
    }

    #[test]
    fn unusable_ids() {
        assert_eq!(SrtStreamId::parse(""), Err(SrtStreamIdError::Missing));
        for text in ["?a=1", "#!r=cam", "read:", "play:cam", "#!::m=publish", "#!::m=bidirectional,r=a"] {
            assert_eq!(SrtStreamId::parse(text), Err(SrtStreamIdError::Malformed), "{text}");
        }
    }
}
