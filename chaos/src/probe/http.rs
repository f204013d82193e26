//! A minimal HTTP/1.1 client for the probes: response framing and a blocking request/response exchange.

use std::borrow::Cow;
use std::io::{self, Read as _, Write as _};

use super::ProbeError;
use super::stream::Stream;

/// A complete HTTP response.
pub(crate) struct HttpResponse {
    pub(crate) status: u16,
    pub(crate) location: Option<String>,
    pub(crate) body: Vec<u8>,
}

/// Sends a request and waits for a response of at most `bytes_max` bytes.
pub(crate) fn exchange(stream: &mut Stream, request: &str, bytes_max: usize) -> Result<HttpResponse, ProbeError> {
    stream.write_all(request.as_bytes()).map_err(ProbeError::io("write request"))?;
    let (mut bytes, mut chunk) = (Vec::new(), [0; 16 << 10]);
    loop {
        if let Some(head) = ResponseHead::parse(&bytes)
            && let Some(body) = head.body(&bytes).map(Cow::into_owned)
        {
            return Ok(HttpResponse { status: head.status, location: head.location, body });
        }
        let count = stream.read(&mut chunk).map_err(ProbeError::io("wait for response"))?;
        if count == 0 || bytes.len() > bytes_max {
            return Err(ProbeError::Io { what: "incomplete response", source: io::ErrorKind::UnexpectedEof.into() });
        }
        bytes.extend_from_slice(&chunk[..count]);
    }
}

#[derive(Debug, PartialEq, Eq)]
enum BodyLength {
    Bytes(usize),
    /// Chunked transfer coding (RFC 9112 section 7.1).
    Chunked,
}

/// The status line and headers of a response.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct ResponseHead {
    pub(super) status: u16,
    /// Length of the head in bytes.
    length: usize,
    /// How long the body is.
    length_of_body: BodyLength,
    pub(super) location: Option<String>,
}

impl ResponseHead {
    /// Parses the head at the start of `bytes`. Returns `None` until it is complete.
    pub(super) fn parse(bytes: &[u8]) -> Option<Self> {
        let end = bytes.windows(4).take(16 << 10).position(|four| four == b"\r\n\r\n")?;
        let text = std::str::from_utf8(&bytes[..end]).ok()?;
        let header = |name: &str| {
            text.lines().find_map(|line| {
                let (own, value) = line.split_once(':')?;
                own.eq_ignore_ascii_case(name).then(|| value.trim())
            })
        };
        let chunked = header("transfer-encoding").is_some_and(|coding| coding.eq_ignore_ascii_case("chunked"));
        let bytes = header("content-length").and_then(|length| length.parse().ok()).unwrap_or(0);
        Some(Self {
            status: text.split(' ').nth(1)?.parse().ok()?,
            length: end + 4,
            length_of_body: if chunked { BodyLength::Chunked } else { BodyLength::Bytes(bytes) },
            location: header("location").map(str::to_owned),
        })
    }

    /// Returns the body of the response at the start of `bytes`, or `None` until it is complete.
    pub(super) fn body<'a>(&self, bytes: &'a [u8]) -> Option<Cow<'a, [u8]>> {
        let rest = bytes.get(self.length..)?;
        match self.length_of_body {
            BodyLength::Bytes(length) => rest.get(..length).map(Cow::Borrowed),
            BodyLength::Chunked => decode_chunks(rest).map(Cow::Owned),
        }
    }
}

/// Decodes a chunked body once its last chunk has arrived. A malformed body never completes, so it eventually hits the
/// response size limit.
pub fn decode_chunks(mut rest: &[u8]) -> Option<Vec<u8>> {
    let mut joined = Vec::new();
    loop {
        let line = rest.windows(2).position(|two| two == b"\r\n")?;
        let size = std::str::from_utf8(&rest[..line]).ok()?.split(';').next()?.trim();
        let size = usize::from_str_radix(size, 16).ok().filter(|size| *size <= rest.len())?;
        let chunk = rest.get(line + 2..line + 2 + size)?;
        // Skip the CRLF that ends each chunk and the trailer section. Trailer fields are not expected here.
        rest = rest.get(line + 2 + size + 2..)?;
        if size == 0 {
            return Some(joined);
        }
        joined.extend_from_slice(chunk);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_chunked_response() {
        let response = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n2;x=y\r\nde\r\n0\r\n\r\n";
        for end in 0..response.len() {
            let head = ResponseHead::parse(&response[..end]);
            assert_eq!(head.and_then(|head| head.body(&response[..end]).map(|_| ())), None, "{end}");
        }
        assert_eq!(ResponseHead::parse(response).unwrap().body(response).unwrap(), &b"abcde"[..]);
    }
}
