//! The two requests of WHEP and WHIP: POST an offer, DELETE the session (RFC 9725 section 4).

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use super::super::ProbeError;
use super::super::http::{HttpResponse, exchange};
use super::super::stream::Stream;
use super::super::url::Url;

/// Response timeout. A server may delay its response until the stream is ready.
const TIMEOUT: Duration = Duration::from_secs(20);
/// Timeout for the DELETE request. It is short because nothing depends on the result.
const LEAVE_TIMEOUT: Duration = Duration::from_millis(300);
/// Maximum response size.
const RESPONSE_MAX: usize = 128 << 10;

/// The server's HTTP resource for a session.
#[derive(Clone, Debug)]
pub(super) struct SessionResource {
    peer: SocketAddr,
    url: Url,
    path: String,
}

/// The server's response to an offer.
#[derive(Debug)]
pub(super) struct OfferResponse {
    /// The SDP answer.
    pub(super) sdp: Vec<u8>,
    /// The session resource to delete when done, if the server sent a Location.
    pub(super) resource: Option<SessionResource>,
    /// The server's HTTP address.
    pub(super) peer: SocketAddr,
}

/// The HTTP connection for sending an offer. It is opened first to find the local address that reaches the server.
pub(super) struct SignalingClient {
    stream: Stream,
    peer: SocketAddr,
    local: SocketAddr,
}

impl SignalingClient {
    pub(super) fn connect(url: &Url) -> Result<Self, ProbeError> {
        let (stream, peer) = Stream::connect(url, TIMEOUT)?;
        let local = stream.socket().local_addr().map_err(ProbeError::io("find the local address"))?;
        Ok(Self { stream, peer, local })
    }

    pub(super) const fn local(&self) -> SocketAddr {
        self.local
    }

    /// Posts the offer to the path's `endpoint` (`whep` or `whip`) and waits for the answer.
    pub(super) fn post(mut self, url: &Url, endpoint: &str, offer: &str) -> Result<OfferResponse, ProbeError> {
        let request = format!(
            "POST /{}/{endpoint}{} HTTP/1.1\r\n{}Accept: application/sdp\r\n\
             Content-Type: application/sdp\r\nContent-Length: {}\r\nConnection: close\r\n\r\n{offer}",
            url.path,
            url.query,
            url.http_headers(),
            offer.len()
        );
        let HttpResponse { status, location, body } = exchange(&mut self.stream, &request, RESPONSE_MAX)?;
        if status != 201 {
            let reason = String::from_utf8_lossy(&body).trim().chars().take(200).collect();
            return Err(ProbeError::Refused { method: "POST", url: url.to_string(), status, reason });
        }
        let resource = location.as_deref().map(|location| SessionResource {
            peer: self.peer,
            url: url.clone(),
            path: path_of(location, &format!("/{}/", url.path)),
        });
        Ok(OfferResponse { sdp: body, resource, peer: self.peer })
    }
}

impl SessionResource {
    /// Ends the session with a DELETE request, ignoring the result.
    pub(super) fn delete(&self) {
        let Self { peer, url, path } = self;
        let socket = TcpStream::connect_timeout(peer, LEAVE_TIMEOUT);
        let Ok(mut stream) = socket.and_then(|socket| Stream::over(socket, url, LEAVE_TIMEOUT)) else { return };
        let request = format!("DELETE {path} HTTP/1.1\r\n{}Connection: close\r\n\r\n", url.http_headers());
        let _ = stream.write_all(request.as_bytes());
        // Wait briefly for the response: closing early may reset the connection before the request is handled.
        let _ = stream.read(&mut [0; 512]);
    }
}

/// Resolves a `Location` to a path. It may be an absolute URL, an absolute path, or relative to `folder`
/// (RFC 9110 section 10.2.2).
fn path_of(location: &str, folder: &str) -> String {
    let rest = location.split_once("://").map_or(location, |(_, rest)| rest.find('/').map_or("/", |at| &rest[at..]));
    if rest.starts_with('/') { rest.to_owned() } else { format!("{folder}{rest}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resolves_location_header() {
        let found = |location| path_of(location, "/cam/front/");
        assert_eq!(found("/cam/front/whep/1234"), "/cam/front/whep/1234");
        assert_eq!(found("http://a:8889/cam/front/whep/1234"), "/cam/front/whep/1234");
        assert_eq!(found("whep/1234"), "/cam/front/whep/1234");
    }
}
