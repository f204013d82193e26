//! Parses request URIs into stream path, track and credentials (RFC 2326 section 3.2).
//!
//! Clients join the base URL and a track's control attribute in different ways. All of these mean track 1 of `cam`:
//! `rtsp://h/cam/trackID=1`, `rtsp://h/cam/trackID=1?a=b`, `rtsp://h/cam?a=b/trackID=1`,
//! `rtsp://h/cam/?a=b/streamid=1`.

/// A parsed request URI.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RequestUri {
    /// `rtsp` or `rtsps`; `None` for a bare path or `*`.
    pub scheme: Option<Scheme>,
    /// Host and port as they were sent; empty when the URI had none.
    pub authority: String,
    /// The credentials before the host.
    pub user_info: Option<UserInfo>,
    /// The percent-decoded path without leading or trailing slashes; empty for `*`.
    pub path: String,
    /// The raw query, without the `?`, the control suffix and trailing slashes.
    pub query: String,
    /// The track number from the control suffix.
    pub track: Option<usize>,
}

/// The URI scheme.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scheme {
    /// Unencrypted RTSP.
    Rtsp,
    /// RTSP over TLS.
    Rtsps,
}

/// The credentials in a URI.
#[derive(Clone, PartialEq, Eq)]
pub struct UserInfo {
    /// The user name.
    pub user: String,
    /// The password; empty when there was none.
    pub password: String,
}

/// An error from parsing a request URI.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum UriError {
    /// The scheme is not an RTSP scheme.
    #[error("URI scheme is not rtsp")]
    Scheme,
    /// The percent-decoded text is not UTF-8 or contains control characters.
    #[error("invalid percent-encoding in URI")]
    Encoding,
}

impl core::fmt::Debug for UserInfo {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_struct("UserInfo").field("user", &self.user).field("password", &"<redacted>").finish()
    }
}

impl RequestUri {
    /// Parses a request URI.
    pub fn parse(uri: &str) -> Result<Self, UriError> {
        let uri = uri.trim();
        if uri == "*" {
            return Ok(Self::default());
        }
        let (scheme, rest) = split_scheme(uri)?;
        let (authority, rest) = match scheme {
            Some(_) => rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len())),
            None => ("", rest),
        };
        let (user_info, authority) = split_user_info(authority)?;
        let (path, query) = rest.split_once('?').unwrap_or((rest, ""));
        let path = decode(path)?;
        let (path, track) = split_control(path.trim_end_matches('/'), true);
        let (query, query_track) = split_control(query.trim_end_matches('/'), false);
        Ok(Self {
            scheme,
            authority: authority.to_owned(),
            user_info,
            path: path.trim_matches('/').to_owned(),
            query: query.trim_end_matches('/').to_owned(),
            track: query_track.or(track),
        })
    }
}

/// Strips the credentials from a URI so that it can be echoed to the client.
pub(super) fn without_user_info(uri: &str) -> String {
    let Ok((Some(_), rest)) = split_scheme(uri) else { return uri.to_owned() };
    let scheme = &uri[..uri.len() - rest.len()];
    let end = rest.find(['/', '?']).unwrap_or(rest.len());
    match rest[..end].rfind('@') {
        Some(at) => format!("{scheme}{}", &rest[at + 1..]),
        None => uri.to_owned(),
    }
}

fn split_scheme(uri: &str) -> Result<(Option<Scheme>, &str), UriError> {
    let Some((scheme, rest)) = uri.split_once("://") else { return Ok((None, uri)) };
    // "/redirect?to=http://x" has no scheme of its own.
    if scheme.contains(['/', '?']) {
        return Ok((None, uri));
    }
    match scheme.to_ascii_lowercase().as_str() {
        "rtsp" | "rtspu" | "rtspt" => Ok((Some(Scheme::Rtsp), rest)),
        "rtsps" => Ok((Some(Scheme::Rtsps), rest)),
        _ => Err(UriError::Scheme),
    }
}

fn split_user_info(authority: &str) -> Result<(Option<UserInfo>, &str), UriError> {
    // Passwords often contain an unencoded @, so split at the last one.
    let Some((info, host)) = authority.rsplit_once('@') else { return Ok((None, authority)) };
    let (user, password) = info.split_once(':').unwrap_or((info, ""));
    Ok((Some(UserInfo { user: decode(user)?, password: decode(password)? }), host))
}

/// Splits off a trailing `trackID=n` or `streamid=n`. In a query it must follow a slash, or it is a parameter.
fn split_control(text: &str, alone: bool) -> (&str, Option<usize>) {
    let (rest, last) = match text.rsplit_once('/') {
        Some(parts) => parts,
        None if alone => ("", text),
        None => return (text, None),
    };
    let track = last.split_once('=').and_then(|(name, number)| {
        let known = CONTROL_NAMES.iter().any(|known| known.eq_ignore_ascii_case(name));
        number.parse().ok().filter(|_| known)
    });
    if track.is_some() { (rest, track) } else { (text, None) }
}

/// Decodes percent-encoding (RFC 3986 section 2.1). A `%` that starts no valid escape is kept as is.
fn decode(text: &str) -> Result<String, UriError> {
    let bytes = text.as_bytes();
    let mut out = Vec::with_capacity(bytes.len());
    let mut at = 0;
    while let Some(&byte) = bytes.get(at) {
        let digit = |offset: usize| bytes.get(at + offset).and_then(|digit| (*digit as char).to_digit(16));
        match (byte, digit(1), digit(2)) {
            (b'%', Some(high), Some(low)) => {
                out.push((high << 4 | low) as u8);
                at += 3;
            }
            _ => {
                out.push(byte);
                at += 1;
            }
        }
    }
    let decoded = String::from_utf8(out).map_err(|_| UriError::Encoding)?;
    if decoded.chars().any(char::is_control) { Err(UriError::Encoding) } else { Ok(decoded) }
}

/// Control names: `trackID` is used by Weft and live555, the others by FFmpeg and GStreamer when publishing.
const CONTROL_NAMES: [&str; 3] = ["trackID", "streamid", "stream"];

#[cfg(test)]
mod tests {
    use super::*;

    fn parts(uri: &str) -> (String, String, Option<usize>) {
        let uri = RequestUri::parse(uri).unwrap();
        (uri.path, uri.query, uri.track)
    }

    #[test]
    fn control_suffix_is_found_in_any_position() {
        for (uri, path, query, track) in [
            ("rtsp://h:8554/cam/front", "cam/front", "", None),
            ("rtsp://h/cam/", "cam", "", None),
            ("rtsp://h/cam/trackID=1", "cam", "", Some(1)),
            ("rtsp://h/cam/trackid=1/", "cam", "", Some(1)),
            ("rtsp://h/cam/streamid=0?a=b", "cam", "a=b", Some(0)),
            ("rtsp://h/cam?a=b/streamid=2", "cam", "a=b", Some(2)),
            ("rtsp://h/cam/?a=b&c=d/trackID=1", "cam", "a=b&c=d", Some(1)),
            ("rtsp://h/cam/?/trackID=1", "cam", "", Some(1)),
            ("rtsp://h/cam/stream=1?a=b", "cam", "a=b", Some(1)),
            ("rtsp://h/cam?streamid=5", "cam", "streamid=5", None),
            ("rtsp://h/cam?t=a/b/", "cam", "t=a/b", None),
            ("rtsp://h/cam/trackID=x", "cam/trackID=x", "", None),
            ("rtsp://h", "", "", None),
            ("rtsp://h?a=b", "", "a=b", None),
            ("trackID=3", "", "", Some(3)),
            ("/cam", "cam", "", None),
            ("*", "", "", None),
        ] {
            assert_eq!(parts(uri), (path.to_owned(), query.to_owned(), track), "{uri}");
        }
    }

    #[test]
    fn user_info_is_extracted_and_decoded() {
        let uri = RequestUri::parse("RTSPS://joe:p%40ss@w@[::1]:8322/a%20b").unwrap();
        assert_eq!(uri.user_info, Some(UserInfo { user: "joe".into(), password: "p@ss@w".into() }));
        assert_eq!((uri.scheme, uri.authority.as_str(), uri.path.as_str()), (Some(Scheme::Rtsps), "[::1]:8322", "a b"));
        assert!(!format!("{uri:?}").contains("ss@w"));
        assert_eq!(without_user_info("rtsp://joe:pw@h/cam?x=@"), "rtsp://h/cam?x=@");
        assert_eq!(without_user_info("rtsp://h/cam@home"), "rtsp://h/cam@home");
    }

    #[test]
    fn bad_encoding_and_scheme_are_rejected() {
        assert_eq!(RequestUri::parse("rtsp://h/%ff%fe"), Err(UriError::Encoding));
        assert_eq!(RequestUri::parse("rtsp://h/a%0d%0ab"), Err(UriError::Encoding));
        assert_eq!(RequestUri::parse("http://h/a"), Err(UriError::Scheme));
        assert_eq!(parts("rtsp://h/100%").0, "100%");
    }

    proptest::proptest! {
        #[test]
        fn arbitrary_text_does_not_panic(text in "\\PC{0,60}") {
            let _ = RequestUri::parse(&text);
            let _ = RequestUri::parse(&format!("rtsp://{text}"));
            let _ = without_user_info(&format!("rtsp://{text}"));
        }
    }
}
