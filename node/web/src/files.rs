//! Serves the files that are built into the program: compressed, and only to a client that lacks them.

use std::collections::BTreeMap;
use std::io::{self, Write as _};

use axum::http::header::{ACCEPT_ENCODING, CACHE_CONTROL, CONTENT_ENCODING, CONTENT_TYPE, ETAG, IF_NONE_MATCH, VARY};
use axum::http::{HeaderMap, HeaderValue, Response, StatusCode};
use bytes::Bytes;
use flate2::write::GzEncoder;
use flate2::{Compression, Crc};
use parking_lot::Mutex;
use weft_serve::http::Body;

/// The files that have been requested so far, by name. A node that serves no page keeps none in memory.
static FILES: Mutex<BTreeMap<&str, BuiltInFile>> = Mutex::new(BTreeMap::new());

/// What a request says about the forms that its client takes or has. The default takes plain text and has nothing.
#[derive(Clone, Debug, Default)]
pub struct FileRequest {
    /// Whether `Accept-Encoding` has gzip.
    pub accepts_gzip: bool,
    if_none_match: Option<Box<str>>,
}

#[derive(Clone)]
struct BuiltInFile {
    text: Bytes,
    gzip: Bytes,
    /// Weak, because both forms share it.
    etag: String,
}

impl FileRequest {
    /// Reads the headers of a request.
    pub fn of(headers: &HeaderMap) -> Self {
        let text = |name| headers.get(name)?.to_str().ok();
        Self {
            accepts_gzip: text(ACCEPT_ENCODING).is_some_and(|codings| codings.split(',').any(is_gzip)),
            if_none_match: text(IF_NONE_MATCH).map(Box::from),
        }
    }

    /// Whether the client has the content with this entity tag.
    pub(crate) fn has(&self, etag: &str) -> bool {
        // Proxies may weaken a tag, and the comparison is weak (RFC 9110 section 13.1.2).
        let matches = |tag: &str| tag == "*" || tag.trim_start_matches("W/") == etag.trim_start_matches("W/");
        self.if_none_match.as_ref().is_some_and(|tags| tags.split(',').map(str::trim).any(matches))
    }

    /// Returns a file, or 304 if the client has it. `name` gives its type, and no other file in the program may have it.
    /// `text` is called for the first request only.
    pub fn answer<T: Into<Bytes>>(&self, name: &'static str, text: impl FnOnce() -> T) -> Response<Body> {
        let file = FILES.lock().entry(name).or_insert_with(|| BuiltInFile::new(text().into())).clone();
        let mut response = Response::new(Body::default());
        if self.has(&file.etag) {
            *response.status_mut() = StatusCode::NOT_MODIFIED;
        } else if self.accepts_gzip {
            *response.body_mut() = file.gzip.into();
            response.headers_mut().insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
        } else {
            *response.body_mut() = file.text.into();
        }
        // The client asks each time, so that it gets a new release's file at once.
        let headers = [(CONTENT_TYPE, media_type(name)), (CACHE_CONTROL, "no-cache"), (VARY, "Accept-Encoding")];
        response.headers_mut().extend(headers.map(|(name, value)| (name, HeaderValue::from_static(value))));
        response.headers_mut().extend(HeaderValue::try_from(file.etag).map(|etag| (ETAG, etag)));
        response
    }
}

impl BuiltInFile {
    fn new(text: Bytes) -> Self {
        let mut crc = Crc::new();
        crc.update(&text);
        let etag = format!("W/\"{:x}-{:08x}\"", text.len(), crc.sum());
        Self { gzip: gzip(&text).expect("writing to memory succeeds").into(), text, etag }
    }
}

/// Compresses bytes.
pub fn gzip(bytes: &[u8]) -> io::Result<Vec<u8>> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    encoder.write_all(bytes)?;
    encoder.finish()
}

fn media_type(name: &str) -> &'static str {
    match name.rsplit('.').next() {
        Some("html") => "text/html; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("svg") => "image/svg+xml",
        Some("js") => "text/javascript; charset=utf-8",
        _ => "text/plain; charset=utf-8",
    }
}

/// Whether an element of `Accept-Encoding` names gzip, with a weight above zero.
fn is_gzip(coding: &str) -> bool {
    let (name, weight) = coding.split_once(';').unwrap_or((coding, ""));
    let is_refused = weight.split_once('=').is_some_and(|(_, value)| value.trim().parse() == Ok(0.0));
    name.trim().eq_ignore_ascii_case("gzip") && !is_refused
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gzip_may_have_a_weight() {
        let codings = ["gzip", " GZIP", "gzip;q=1.0", "gzip; q=0.5", "gzip;q=0", "gzip;q=0.000", "identity"];
        assert_eq!(codings.map(is_gzip), [true, true, true, true, false, false, false]);
    }

    #[test]
    fn tag_follows_the_content() {
        let [old, new] = ["let a = 1", "let a = 2"].map(|text| BuiltInFile::new(text.into()).etag);
        let request = FileRequest { accepts_gzip: false, if_none_match: Some(format!("\"other\", {old}").into()) };
        assert!(request.has(&old) && !request.has(&new));
    }
}
