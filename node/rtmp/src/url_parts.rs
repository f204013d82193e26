//! Splits an RTMP URL into the fields of the `connect` command, and the key for `play` or `publish`.

use percent_encoding::percent_decode_str;
use url::Url;

/// The app, `tcUrl` and stream key. None of them contains the URL's user or password.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct UrlParts {
    pub(super) app: String,
    pub(super) tc_url: String,
    pub(super) key: String,
}

/// Maximum path segments in the app, as in ffmpeg. Wowza apps include an instance, and a key may contain slashes.
const APP_PARTS_MAX: usize = 2;

impl UrlParts {
    /// In MediaMTX's form, `rtmp://host/path#key`, the fragment is the key. In the common form, `rtmp://host/app/key`,
    /// the key is the last segment or everything after [`APP_PARTS_MAX`] segments, and includes the query.
    pub(super) fn of(url: &Url) -> Option<Self> {
        let host = url.host_str()?;
        let path = url.path().trim_matches('/');
        let port = url.port().map(|port| format!(":{port}")).unwrap_or_default();
        let query = url.query().map(|query| format!("?{query}")).unwrap_or_default();
        let (app, key) = match url.fragment() {
            Some(key) => (format!("{path}{query}"), percent_decode_str(key).decode_utf8_lossy().into_owned()),
            None => {
                let (app, name) = cut(path);
                (app.to_owned(), format!("{name}{query}"))
            }
        };
        Some(Self { tc_url: format!("{}://{host}{port}/{app}", url.scheme()), app, key })
    }

    /// Parses a forward's destination. Keys are pasted from a platform's page, so the one after `#` is sent unchanged.
    pub(super) fn of_destination(text: &str) -> Option<(Url, Self)> {
        let url = Url::parse(text).ok()?;
        // In YouTube's `rtmp://host/live2?backup=1/KEY`, the query belongs to the app.
        let after_query = text.split_once('?').and_then(|(_, query)| query.split_once('/'));
        if let Some((_, key)) = after_query.filter(|_| !text.contains('#') && url.path().matches('/').count() == 1) {
            return Self::of_destination(&format!("{}#{key}", &text[..text.len() - key.len() - 1]));
        }
        let mut parts = Self::of(&url)?;
        if let Some((_, key)) = text.split_once('#') {
            key.clone_into(&mut parts.key);
        }
        Some((url, parts))
    }

    /// Returns the URL and parts for the same key at another `tcUrl`, which may be relative. Never gives up TLS.
    pub(super) fn moved(&self, url: &Url, tc_url: &str) -> Option<(Url, Self)> {
        let mut next =
            url.join(tc_url).ok().filter(|next| next.scheme() == "rtmps" || next.scheme() == url.scheme())?;
        next.set_fragment(Some("key"));
        let parts = Self { key: self.key.clone(), ..Self::of(&next)? };
        Some((next, parts))
    }

    /// Returns a copy with `more` appended to the query of the app and `tcUrl`.
    pub(super) fn with_query(&self, more: &str) -> Self {
        let with = |text: &str| format!("{text}{}{more}", if text.contains('?') { '&' } else { '?' });
        Self { app: with(&self.app), tc_url: with(&self.tc_url), key: self.key.clone() }
    }
}

fn cut(path: &str) -> (&str, &str) {
    let slashes = path.match_indices('/').map(|(at, _)| at).take(APP_PARTS_MAX);
    slashes.last().map_or((path, ""), |at| (&path[..at], &path[at + 1..]))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(url: &str) -> UrlParts {
        UrlParts::of(&Url::parse(url).unwrap()).unwrap()
    }

    fn expected(app: &str, tc_url: &str, key: &str) -> UrlParts {
        UrlParts { app: app.into(), tc_url: tc_url.into(), key: key.into() }
    }

    #[test]
    fn key_follows_the_app() {
        assert_eq!(of("rtmp://h/live/cam?user=a"), expected("live", "rtmp://h/live", "cam?user=a"));
        assert_eq!(of("rtmps://h:1937/a/b/c"), expected("a/b", "rtmps://h:1937/a/b", "c"));
        assert_eq!(of("rtmp://h/a/b/c/d"), expected("a/b", "rtmp://h/a/b", "c/d"));
        assert_eq!(of("rtmp://h/cam"), expected("cam", "rtmp://h/cam", ""));
    }

    #[test]
    fn fragment_is_the_key() {
        assert_eq!(of("rtmp://me:secret@h:99/path#streamKey"), expected("path", "rtmp://h:99/path", "streamKey"));
        assert_eq!(of("rtmp://h/a/b/c?x=1#k%20/1?y=2"), expected("a/b/c?x=1", "rtmp://h/a/b/c?x=1", "k /1?y=2"));
    }

    #[test]
    fn appends_to_the_query() {
        assert_eq!(
            of("rtmp://h/live/cam").with_query("user=me"),
            expected("live?user=me", "rtmp://h/live?user=me", "cam")
        );
        let both = expected("live?x=1&user=me", "rtmp://h/live?x=1&user=me", "cam");
        assert_eq!(of("rtmp://h/live?x=1#cam").with_query("user=me"), both);
    }

    #[test]
    fn query_before_the_key_belongs_to_the_app() {
        let of = |url| UrlParts::of_destination(url).unwrap().1;
        assert_eq!(of("rtmp://b/live2?backup=1/KEY"), expected("live2?backup=1", "rtmp://b/live2?backup=1", "KEY"));
        assert_eq!(of("rtmp://h/live/cam?token=a/b"), expected("live", "rtmp://h/live", "cam?token=a/b"));
    }

    #[test]
    fn move_keeps_the_key_and_tls() {
        let (url, parts) = UrlParts::of_destination("rtmps://me:pw@a/live#key").unwrap();
        let (next, moved) = parts.moved(&url, "//b:444/other").unwrap();
        assert_eq!((next.password(), moved), (None, expected("other", "rtmps://b:444/other", "key")));
        assert!(parts.moved(&url, "rtmp://b/live").is_none() && parts.moved(&url, "https://b/live").is_none());
    }

    #[test]
    fn destination_key_is_unchanged() {
        let of = |url| UrlParts::of_destination(url).unwrap().1;
        assert_eq!(of("rtmp://cdn/bvc/#?name=a%2B b&k=#1"), expected("bvc", "rtmp://cdn/bvc", "?name=a%2B b&k=#1"));
        assert_eq!(of("rtmp://cdn/bvc/?name=a"), expected("bvc", "rtmp://cdn/bvc", "?name=a"));
    }
}
