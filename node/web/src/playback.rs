//! Passes `/PATH/~playback/ROUTE` to the playback server, for the page's timeline. No path name contains `~`.

use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll};

use axum::http::{Request, Response, Uri};
use bytes::Bytes;
use futures_util::FutureExt as _;
use http_body::{Frame, SizeHint};
use weft_proto::id::PathName;
use weft_serve::http::{Body, PageRequest};

use super::server::HlsServer;

/// The body of any response of the HLS server.
pub(super) enum ResponseBody {
    Live(Body),
    Streamed(axum::body::Body),
}

impl HlsServer {
    /// Whether the page has a timeline, and its requests are passed on.
    pub(super) fn has_timeline(&self) -> bool {
        self.settings.load().passes_playback && self.services.config.load().playback.enabled
    }
}

/// Returns the playback server's form of a request for recordings. The path is always that of the URL's folder: behind
/// a proxy the page cannot know its name, and the proxy may admit a viewer to that folder only.
pub(super) fn target(uri: &Uri) -> Option<Uri> {
    let (folder, route) = uri.path().rsplit_once('/')?;
    let path = PathName::new(folder.strip_suffix("/~playback")?.strip_prefix('/')?).ok()?;
    let others = uri.query().unwrap_or_default().split('&').filter(|pair| !pair.starts_with("path="));
    format!("/{route}?path={path}&{}", others.collect::<Vec<_>>().join("&")).parse().ok()
}

/// Answers a request with the response to `target`.
pub(super) fn answer<B>(
    server: &HlsServer,
    request: Request<B>,
    target: Uri,
    peer: SocketAddr,
) -> impl Future<Output = Response<ResponseBody>> + use<B> {
    let arrival = server.arrival(&request, peer);
    let mut head = request.into_parts().0;
    head.uri = target;
    let response = server.services.playback.answer(PageRequest { head, arrival });
    response.map(|response| response.map(ResponseBody::Streamed))
}

impl http_body::Body for ResponseBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        match self.get_mut() {
            Self::Live(body) => Pin::new(body).poll_frame(cx).map_err(|never| match never {}),
            Self::Streamed(body) => Pin::new(body).poll_frame(cx),
        }
    }

    fn is_end_stream(&self) -> bool {
        match self {
            Self::Live(body) => body.is_end_stream(),
            Self::Streamed(body) => body.is_end_stream(),
        }
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            Self::Live(body) => body.size_hint(),
            Self::Streamed(body) => body.size_hint(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn folder_names_the_path() {
        let of = |url| target(&Uri::from_static(url)).map(|uri| uri.to_string());
        assert_eq!(of("/a/b/~playback/list?path=other&start=1").as_deref(), Some("/list?path=a/b&start=1"));
        for url in ["/~playback/list", "/cam/playback/list", "/cam/../x/~playback/list", "/cam/~playback/a/list"] {
            assert_eq!(of(url), None, "{url}");
        }
    }
}
