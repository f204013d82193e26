//! Finds the secrets in the URL of a forward's destination: passwords, stream keys, and the values in its query.

use url::Url;

use super::source_url;
use super::url_secrets::{REDACTED, without_secret_options};

/// A path segment of this length is taken for a key. Some platforms put one into the path of an endpoint.
const KEY_CHARS_MIN: usize = 20;

/// A URL, separated from its secrets.
#[derive(Default)]
pub(crate) struct RedactedUrl {
    /// The URL with placeholders.
    pub(crate) shown: String,
    /// The parts that were replaced.
    pub(crate) secrets: Vec<String>,
}

/// Redacts a URL, which may contain variables.
pub(crate) fn redacted(url: &str) -> RedactedUrl {
    let mut out = RedactedUrl::default();
    // In an invalid URL, a secret could be anywhere.
    let Some((scheme, rest)) = url.split_once("://").filter(|_| parse_template(url).is_ok()) else {
        out.hide(url);
        return out;
    };
    if scheme == "srt" {
        out.shown = without_secret_options(url).unwrap_or_else(|| url.to_owned());
        return out;
    }
    if matches!(scheme, "udp" | "udp+mpegts") && !rest.contains('@') {
        out.shown = url.to_owned();
        return out;
    }
    let (rest, fragment) = split(rest, '#');
    let (rest, query) = split(rest, '?');
    let (authority, path) = split(rest, '/');
    out.shown = format!("{scheme}://");
    out.add_authority(authority);
    // Without a fragment, a stream key follows the application's name. That includes a misspelled scheme.
    let has_key = !matches!(without_tunnel(scheme), "rtsp" | "rtsps" | "whip" | "whips" | "moqt") && fragment.is_none();
    for (index, segment) in path.into_iter().flat_map(|path| path.split('/')).enumerate() {
        out.shown.push('/');
        out.add(segment, has_key && index > 0 || segment.len() >= KEY_CHARS_MIN);
    }
    for (index, pair) in query.into_iter().flat_map(|query| query.split('&')).enumerate() {
        out.shown.push(if index == 0 { '?' } else { '&' });
        let (name, value) = pair.split_at(pair.find('=').map_or(0, |at| at + 1));
        out.shown.push_str(name);
        out.hide(value);
        // In `live2?backup=1/KEY`, a server quotes the key alone.
        out.secrets.extend(value.split_once('/').map(|(_, key)| key.to_owned()));
    }
    if let Some(key) = fragment {
        out.shown.push('#');
        out.hide(key);
    }
    out
}

/// The scheme of the protocol inside a tunnel. Other schemes are returned as they are.
pub(crate) fn without_tunnel(scheme: &str) -> &str {
    scheme.strip_suffix("+http").or_else(|| scheme.strip_suffix("+ws")).unwrap_or(scheme)
}

/// Parses a URL with dummy values for its variables. The error quotes no part of it.
pub(crate) fn parse_template(template: &str) -> Result<Url, String> {
    let url = source_url::with_path(template, "a", &vec!["1".to_owned(); 99]).unwrap_or_default();
    let parsed = Url::parse(&url).map_err(|error| error.to_string())?;
    if parsed.host_str().is_none_or(str::is_empty) {
        return Err("it has no host".into());
    }
    Ok(parsed)
}

impl RedactedUrl {
    fn add_authority(&mut self, authority: &str) {
        let login = authority.rsplit_once('@').and_then(|(login, host)| Some((login.split_once(':')?, host)));
        let Some(((user, password), host)) = login else { return self.shown.push_str(authority) };
        self.shown.extend([user, ":"]);
        self.hide(password);
        self.shown.extend(["@", host]);
    }

    fn add(&mut self, part: &str, is_secret: bool) {
        if is_secret { self.hide(part) } else { self.shown.push_str(part) }
    }

    fn hide(&mut self, part: &str) {
        let is_group = part.strip_prefix("$G").is_some_and(|number| number.parse::<u8>().is_ok());
        if part.is_empty() || part == "$MTX_PATH" || is_group {
            return self.shown.push_str(part);
        }
        self.shown.push_str(REDACTED);
        self.secrets.push(part.to_owned());
    }
}

fn split(text: &str, separator: char) -> (&str, Option<&str>) {
    text.split_once(separator).map_or((text, None), |(before, after)| (before, Some(after)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_and_passwords_are_hidden() {
        for (url, shown) in [
            ("rtmp://h/live2/abcd-efgh", "rtmp://h/live2/*"),
            ("rtmps://me:pw@h:443/a/b#key", "rtmps://me:*@h:443/a/b#*"),
            ("rtmp://h/live-bvc/#?streamname=a&key=b", "rtmp://h/live-bvc/#*"),
            ("rtmp://h/live-bvc/?streamname=a&b", "rtmp://h/live-bvc/?streamname=*&*"),
            ("rtmp://$G1.lan/live/$MTX_PATH", "rtmp://$G1.lan/live/$MTX_PATH"),
            ("rtsp://h/site/cam?token=a", "rtsp://h/site/cam?token=*"),
            ("whips://h/0123456789abcdef01234567/publish", "whips://h/*/publish"),
            ("srt://h:1?streamid=publish:cam&passphrase=abcdefghij", "srt://h:1?streamid=publish:cam&passphrase=*"),
            ("rtmp://me:pa#ss@h/live", "*"),
            ("rmtp://h/live/key", "rmtp://h/live/*"),
            ("only-a-key", "*"),
            ("", ""),
        ] {
            assert_eq!(redacted(url).shown, shown.replace('*', REDACTED));
        }
        assert_eq!(redacted("rtmp://me:pw@h/live?a=b#key").secrets, ["pw", "b", "key"]);
    }
}
