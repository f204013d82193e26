//! Answers plain HTTP on an HTTPS port with a redirect to the same URL under `https`.

use std::convert::Infallible;

use axum::body::{Body, to_bytes};
use axum::http::header::{HOST, LOCATION};
use axum::http::uri::{Authority, PathAndQuery};
use axum::http::{Request, StatusCode};
use axum::response::{IntoResponse, Response};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;

use crate::limits::HTTP_HEAD_BYTES_MAX;

/// Peeks whether the first byte starts an HTTP method rather than a TLS record. The caller sets the deadline.
pub(super) async fn is_plain(stream: &TcpStream) -> Option<bool> {
    let mut first = [0];
    stream.peek(&mut first).await.ok()?;
    Some(first[0].is_ascii_uppercase())
}

/// Serves one redirect to a plain request, and then returns `None`. The caller sets the deadline.
pub(super) async fn redirect_unless_tls(stream: TcpStream) -> Option<TcpStream> {
    if !is_plain(&stream).await? {
        return Some(stream);
    }
    let mut builder = http1::Builder::new();
    builder.keep_alive(false).max_buf_size(HTTP_HEAD_BYTES_MAX);
    // Errors only mean that the client disconnected.
    let _ = builder.serve_connection(TokioIo::new(stream), service_fn(redirect)).await;
    None
}

/// Redirects a plain request to its URL under `https`.
pub async fn redirect(request: Request<Incoming>) -> Result<Response, Infallible> {
    const TEXT: &str = "This port requires HTTPS: use https:// in the URL.\n";
    let location = location(&request);
    // Closing with unread input resets the connection, which may lose the response.
    let _ = to_bytes(Body::new(request.into_body()), HTTP_HEAD_BYTES_MAX).await;
    // 307 keeps the method, and browsers do not remember it: encryption may be switched off again.
    Ok(match location {
        Some(location) => (StatusCode::TEMPORARY_REDIRECT, [(LOCATION, location)], TEXT).into_response(),
        None => (StatusCode::BAD_REQUEST, TEXT).into_response(),
    })
}

fn location<B>(request: &Request<B>) -> Option<String> {
    let authority: Authority = request.headers().get(HOST)?.to_str().ok()?.parse().ok()?;
    let target = request.uri().path_and_query().map(PathAndQuery::as_str).filter(|target| target.starts_with('/'))?;
    Some(format!("https://{}:{}{target}", authority.host(), authority.port_u16().unwrap_or(80)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_scheme_changes() {
        let to = |host, target| location(&Request::get(target).header(HOST, host).body(()).unwrap());
        assert_eq!(to("[::1]:8888", "/cam/?a=b").unwrap(), "https://[::1]:8888/cam/?a=b");
        assert_eq!(to("a.test", "//b.test").unwrap(), "https://a.test:80//b.test");
        assert_eq!([to("a.test/b", "/"), to("", "/"), to("a.test", "*")], [None, None, None]);
    }
}
