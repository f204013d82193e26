//! Requests, responses and their serialisation (RFC 2326 sections 4 to 7).

use std::borrow::Cow;

use bytes::Bytes;

use super::StatusCode;

/// A request method (RFC 2326 section 10).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Method {
    /// Lists the supported methods.
    Options,
    /// Requests the description of a stream.
    Describe,
    /// Describes a stream that the client will publish.
    Announce,
    /// Negotiates the transport of one track.
    Setup,
    /// Starts playback.
    Play,
    /// Pauses playback or recording.
    Pause,
    /// Starts recording.
    Record,
    /// Ends the session.
    Teardown,
    /// Reads a parameter. Also used as a keepalive.
    GetParameter,
    /// Sets a parameter.
    SetParameter,
    /// Sends the client to another server. Only servers send it.
    Redirect,
    /// An unknown method.
    Other(String),
}

/// The protocol version of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Version {
    /// Major number.
    pub major: u8,
    /// Minor number.
    pub minor: u8,
}

/// An ordered list of header fields with case-insensitive names (RFC 2326 section 4.2).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Headers(Vec<(Cow<'static, str>, String)>);

/// A request (RFC 2326 section 6).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Request {
    /// The request method.
    pub method: Method,
    /// The request URI as it was sent: absolute, a path, or `*`.
    pub uri: String,
    /// The client's protocol version.
    pub version: Version,
    /// Header fields.
    pub headers: Headers,
    /// The message body.
    pub body: Bytes,
}

/// A response (RFC 2326 section 7).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Response {
    /// The status code.
    pub status: StatusCode,
    /// The reason phrase.
    pub reason: Cow<'static, str>,
    /// Header fields.
    pub headers: Headers,
    /// The message body.
    pub body: Bytes,
}

impl Method {
    /// Parses a method name, ignoring case although the RFC makes names case-sensitive.
    pub fn from_name(name: &str) -> Self {
        KNOWN
            .iter()
            .find(|(_, known)| known.eq_ignore_ascii_case(name))
            .map_or_else(|| Self::Other(name.to_owned()), |(method, _)| method.clone())
    }

    /// The name on the wire.
    pub fn name(&self) -> &str {
        match self {
            Self::Other(name) => name,
            known => KNOWN.iter().find(|(method, _)| method == known).map_or("", |(_, name)| name),
        }
    }
}

impl Version {
    /// RTSP/1.0, the only supported version.
    pub const V1_0: Version = Version { major: 1, minor: 0 };
}

impl Headers {
    /// Creates an empty header list.
    pub const fn new() -> Self {
        Self(Vec::new())
    }

    /// The value of the first field with this name.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.iter().find(|(n, _)| n.eq_ignore_ascii_case(name)).map(|(_, value)| value)
    }

    /// The values of all fields with this name.
    pub fn get_all<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        self.iter().filter(move |(n, _)| n.eq_ignore_ascii_case(name)).map(|(_, value)| value)
    }

    /// Iterates over the trimmed, non-empty, comma-separated items of all fields with this name.
    pub fn list<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        self.get_all(name).flat_map(|value| value.split(',')).map(str::trim).filter(|part| !part.is_empty())
    }

    /// Appends a field.
    pub fn push(&mut self, name: impl Into<Cow<'static, str>>, value: impl Into<String>) {
        self.0.push((name.into(), value.into()));
    }

    /// Replaces all fields with this name.
    pub fn set(&mut self, name: impl Into<Cow<'static, str>>, value: impl Into<String>) {
        let name = name.into();
        self.remove(&name);
        self.push(name, value);
    }

    /// Prepends a field.
    pub(super) fn push_front(&mut self, name: &'static str, value: String) {
        self.0.insert(0, (Cow::Borrowed(name), value));
    }

    /// Removes all fields with this name.
    pub fn remove(&mut self, name: &str) {
        self.0.retain(|(n, _)| !n.eq_ignore_ascii_case(name));
    }

    /// Iterates over the names and values in order.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, value)| (&**name, &**value))
    }

    /// Number of fields.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether there are no fields.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Appends a folded line to the last field (RFC 2326 section 15.1). Returns `false` if there is no field.
    pub(super) fn fold(&mut self, more: &str) -> bool {
        let Some((_, value)) = self.0.last_mut() else { return false };
        if !value.is_empty() && !more.is_empty() {
            value.push(' ');
        }
        value.push_str(more);
        true
    }
}

impl Request {
    /// Creates an RTSP/1.0 request with no headers or body.
    pub fn new(method: Method, uri: impl Into<String>) -> Self {
        Self { method, uri: uri.into(), version: Version::V1_0, headers: Headers::new(), body: Bytes::new() }
    }

    /// Adds a header field.
    #[must_use]
    pub fn with(mut self, name: impl Into<Cow<'static, str>>, value: impl Into<String>) -> Self {
        self.headers.push(name, value);
        self
    }

    /// Sets the body and its content type.
    #[must_use]
    pub fn with_body(mut self, content_type: &str, body: impl Into<Bytes>) -> Self {
        self.headers.set("Content-Type", content_type);
        self.body = body.into();
        self
    }

    /// Appends the request to `out`. Sets `Content-Length` and replaces line breaks in values with spaces.
    pub fn write(&self, out: &mut Vec<u8>) {
        push_clean(out, self.method.name());
        out.push(b' ');
        push_clean(out, &self.uri);
        out.extend_from_slice(b" RTSP/1.0\r\n");
        write_rest(out, &self.headers, &self.body);
    }
}

impl Response {
    /// Creates a response with no headers or body.
    pub fn new(status: StatusCode) -> Self {
        Self { status, reason: Cow::Borrowed(status.reason()), headers: Headers::new(), body: Bytes::new() }
    }

    /// Adds a header field.
    #[must_use]
    pub fn with(mut self, name: impl Into<Cow<'static, str>>, value: impl Into<String>) -> Self {
        self.headers.push(name, value);
        self
    }

    /// Sets the body and its content type.
    #[must_use]
    pub fn with_body(mut self, content_type: &str, body: impl Into<Bytes>) -> Self {
        self.headers.set("Content-Type", content_type);
        self.body = body.into();
        self
    }

    /// Appends the response to `out`. Sets `Content-Length` and replaces line breaks in values with spaces.
    pub fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(b"RTSP/1.0 ");
        push_clean(out, &self.status.code().to_string());
        out.push(b' ');
        push_clean(out, &self.reason);
        out.extend_from_slice(b"\r\n");
        write_rest(out, &self.headers, &self.body);
    }
}

fn write_rest(out: &mut Vec<u8>, headers: &Headers, body: &[u8]) {
    for (name, value) in headers.iter().filter(|(name, _)| !name.eq_ignore_ascii_case("Content-Length")) {
        push_clean(out, name);
        out.extend_from_slice(b": ");
        push_clean(out, value);
        out.extend_from_slice(b"\r\n");
    }
    if !body.is_empty() {
        out.extend_from_slice(b"Content-Length: ");
        push_clean(out, &body.len().to_string());
        out.extend_from_slice(b"\r\n");
    }
    out.extend_from_slice(b"\r\n");
    out.extend_from_slice(body);
}

/// Replaces line breaks and NUL with spaces, so that echoed client input cannot inject header fields.
fn push_clean(out: &mut Vec<u8>, text: &str) {
    out.extend(text.bytes().map(|byte| if matches!(byte, b'\r' | b'\n' | 0) { b' ' } else { byte }));
}

const KNOWN: &[(Method, &str)] = &[
    (Method::Options, "OPTIONS"),
    (Method::Describe, "DESCRIBE"),
    (Method::Announce, "ANNOUNCE"),
    (Method::Setup, "SETUP"),
    (Method::Play, "PLAY"),
    (Method::Pause, "PAUSE"),
    (Method::Record, "RECORD"),
    (Method::Teardown, "TEARDOWN"),
    (Method::GetParameter, "GET_PARAMETER"),
    (Method::SetParameter, "SET_PARAMETER"),
    (Method::Redirect, "REDIRECT"),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn write_sets_content_length() {
        let mut out = Vec::new();
        Request::new(Method::Announce, "rtsp://h/a")
            .with("CSeq", "3")
            .with("Content-Length", "999")
            .with_body("application/sdp", &b"v=0\r\n"[..])
            .write(&mut out);
        assert_eq!(
            String::from_utf8(out).unwrap(),
            "ANNOUNCE rtsp://h/a RTSP/1.0\r\nCSeq: 3\r\nContent-Type: application/sdp\r\nContent-Length: 5\r\n\r\nv=0\r\n"
        );
    }

    #[test]
    fn values_cannot_smuggle_header_fields() {
        let mut out = Vec::new();
        Response::new(StatusCode::OK).with("CSeq", "1\r\nLocation: rtsp://evil").write(&mut out);
        assert_eq!(String::from_utf8(out).unwrap(), "RTSP/1.0 200 OK\r\nCSeq: 1  Location: rtsp://evil\r\n\r\n");
    }

    #[test]
    fn method_names_round_trip() {
        for (method, name) in KNOWN {
            assert_eq!((method.name(), &Method::from_name(&name.to_lowercase())), (*name, method));
        }
        assert_eq!(Method::from_name("FLY").name(), "FLY");
    }

    #[test]
    fn header_names_are_case_insensitive() {
        let mut headers = Headers::new();
        headers.push("require", "a, b");
        headers.push("Require", "c,");
        assert_eq!(headers.list("REQUIRE").collect::<Vec<_>>(), ["a", "b", "c"]);
        headers.set("REQUIRE", "d");
        assert_eq!((headers.len(), headers.get("require")), (1, Some("d")));
    }
}
