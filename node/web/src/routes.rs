//! The table of routes, and the dispatch of requests.

use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;

use axum::body::Body;
use axum::http::{Method, Request, Response, StatusCode, Uri};
use weft_proto::id::PathName;
use weft_serve::http::{self, Arrival, ErrorCode, PROTOCOL_OFF, PageRequest, PlayerProtocol};
use weft_serve::server::Listeners;

use crate::assets::{self, PLAYER_SCRIPT};
use crate::body::ResponseBody;
use crate::port::{PortRules, WebPort};
use crate::request::WebRequest;
use crate::respond::{WebError, WebResponse, preflight, redirect};
use crate::snapshot::{self, SnapshotFile};
use crate::stream::{self, StreamFormat};
use crate::{camera, data, playback};

/// The routes that the API's port passes on for `<weft-player>`.
pub static PLAYER: PlayerProtocol = PlayerProtocol { accepts: |path| WebRoute::of_media(path).is_some() };

/// Ends the URL at which the player learns how to reach the MoQ server.
pub const WEBTRANSPORT_FILE: &str = "/moq.json";

/// The target of a request. Names that are strings are validated with the permit.
#[derive(Debug, PartialEq, Eq)]
pub enum WebRoute {
    /// `/PATH/stream.EXTENSION`, or `/PATH/data.sse`.
    Stream(PathName, StreamFormat),
    /// `/PATH/data.json`.
    Data(String),
    /// `/PATH/snapshot.EXTENSION`.
    Snapshot(String, SnapshotFile),
    /// `/PATH/.camera/VERB`.
    Camera(String, String),
    /// `/PATH/~playback/ROUTE`, as the URL for the playback server.
    Playback(Uri),
    /// `/PATH/~rewind/ROUTE` or `/PATH/index.m3u8?rewind=1`, likewise.
    Rewind(Uri),
    /// WHEP, or the WHIP of talk, for the WebRTC server.
    PeerConnection,
    /// `/PATH/moq.json`, for the MoQ server.
    WebTransportAddress,
    /// `/weft-player.js`.
    Script,
    /// `/weft-player.d.ts`.
    Declarations,
}

impl WebRoute {
    /// Returns `None` if the request is for the port's own protocol.
    pub fn of(method: &Method, uri: &Uri) -> Option<Self> {
        let path = uri.path();
        // `GET` may be for the page of a path with such a name, unless it asks a session for its languages.
        let is_peer_connection = (!matches!(*method, Method::GET | Method::HEAD) || uri.query() == Some("languages"))
            && (path.rsplit('/').take(2).any(|name| name == "whep") || path.contains("/.talk/whip"));
        match Self::of_media(path) {
            Some(route) => Some(route),
            None if is_peer_connection => Some(Self::PeerConnection),
            None if path.ends_with(WEBTRANSPORT_FILE) => Some(Self::WebTransportAddress),
            None if path.strip_prefix('/') == Some(PLAYER_SCRIPT) => Some(Self::Script),
            None if path == "/weft-player.d.ts" => Some(Self::Declarations),
            None => {
                playback::target(uri).map(Self::Playback).or_else(|| playback::rewind_target(uri).map(Self::Rewind))
            }
        }
    }

    fn of_media(url_path: &str) -> Option<Self> {
        let (folder, file) = url_path.strip_prefix('/')?.rsplit_once('/')?;
        if let Some(format) = StreamFormat::of_file(file) {
            Some(Self::Stream(PathName::new(folder).ok()?, format))
        } else if file == "data.json" {
            Some(Self::Data(folder.to_owned()))
        } else if let Some(path) = folder.strip_suffix("/.camera") {
            Some(Self::Camera(path.to_owned(), file.to_owned()))
        } else {
            SnapshotFile::parse(file).map(|file| Self::Snapshot(folder.to_owned(), file))
        }
    }
}

impl WebPort {
    /// Answers what the API's port passes on, for the clients that the listener of `key` would serve.
    pub fn accept_passed(self: &Rc<Self>, listeners: &Listeners, key: &str, rules: Arc<PortRules>) {
        let port = self.clone();
        listeners.accept_passed(key, (&self.services.player, &PLAYER), move |request, client| {
            let route = WebRoute::of_media(request.uri().path()).expect("`PLAYER` has accepted the path");
            let response = port.clone().answer(rules.clone(), route, request, (client, false));
            async { response.await.map(Body::new) }
        });
    }

    /// Answers a request. `secure` is true if it arrived over TLS.
    pub async fn answer(
        self: Rc<Self>,
        rules: Arc<PortRules>,
        route: WebRoute,
        request: Request<Body>,
        (peer, secure): (SocketAddr, bool),
    ) -> Response<ResponseBody> {
        let services = &self.services;
        let mut head = WebRequest::new(services, &rules, &request, (peer, secure));
        let arrival = Arrival::at_media_port(rules.trust(&services.config.load()), peer, &request);
        let result = match route {
            // The other servers add their own CORS headers.
            WebRoute::Playback(target) => {
                let mut head = request.into_parts().0;
                head.uri = target;
                return services.playback.answer(PageRequest { head, arrival }).await.map(ResponseBody::Streamed);
            }
            WebRoute::PeerConnection | WebRoute::WebTransportAddress => {
                match services.player.pass(request, arrival).await {
                    Some(response) => return response.map(ResponseBody::Streamed),
                    None if head.preflight => Ok(preflight()),
                    None => Err(WebError {
                        code: ErrorCode::ProtocolOff,
                        ..WebError::unlogged(StatusCode::NOT_FOUND, PROTOCOL_OFF)
                    }),
                }
            }
            _ if head.preflight => Ok(preflight()),
            WebRoute::Camera(path, verb) => camera::control(services, &head, &path, &verb).await,
            WebRoute::Data(path) => data::post(services, &head, &path, request.into_body()).await,
            _ if !matches!(head.method, Method::GET | Method::HEAD) => Err(WebError::wrong_method()),
            WebRoute::Stream(path, format) => stream::answer(&self, &rules, &mut head, request, (path, format)).await,
            _ if let Some(url) = head.elsewhere(services) => redirect(&url),
            WebRoute::Rewind(target) => {
                let mut passed = request.into_parts().0;
                passed.uri = target;
                let mut response = services.playback.rewind(PageRequest { head: passed, arrival }).await;
                head.login_prompt.apply(&mut response);
                Ok(response.map(ResponseBody::Streamed))
            }
            WebRoute::Snapshot(path, file) => self.snapshot(&head, &path, file).await,
            WebRoute::Declarations => {
                Ok(head.file.answer("weft-player.d.ts", || assets::PLAYER_TYPES).map(ResponseBody::Live))
            }
            WebRoute::Script => Ok(assets::script(&head.file, PLAYER_SCRIPT).map(ResponseBody::Live)),
        };
        let mut response = result.unwrap_or_else(|failure| {
            head.log_refusal(&failure);
            let mut response = failure.response();
            head.login_prompt.apply(&mut response);
            response.map(ResponseBody::Live)
        });
        http::finish(response.headers_mut(), &rules.allow_origins, head.origin.as_ref());
        response
    }

    async fn snapshot(&self, head: &WebRequest, path: &str, file: SnapshotFile) -> Result<WebResponse, WebError> {
        let permit = head.read_permit(&self.services, path, None).await?;
        let response =
            snapshot::answer(&self.services, (permit, head.peer.ip()), &head.query, file, &head.file).await?;
        Ok(response.map(ResponseBody::Live))
    }
}

#[cfg(test)]
mod tests {
    use super::WebRoute::*;
    use super::*;

    #[test]
    fn urls_map_to_routes() {
        for (request, route) in [
            (
                "GET /a/b/stream.ts",
                Some(Stream(PathName::new("a/b").unwrap(), StreamFormat::Media(stream::Container::Ts))),
            ),
            ("GET /cam/snapshot.mp4", Some(Snapshot("cam".into(), SnapshotFile::Mp4))),
            ("GET /cam/snapshot.jpg/snapshot.jpg", Some(Snapshot("cam/snapshot.jpg".into(), SnapshotFile::Jpeg))),
            ("PUT /whep/.camera/stop", Some(Camera("whep".into(), "stop".into()))),
            ("GET /cam/~playback/list?a=1", Some(Playback(Uri::from_static("/list?path=cam&a=1")))),
            ("GET /cam/~rewind/get?path=a", Some(Rewind(Uri::from_static("/get?path=cam&")))),
            ("GET /cam/index.m3u8?rewind=1", Some(Rewind(Uri::from_static("/index.m3u8?path=cam&rewind=1")))),
            ("GET /cam/index.m3u8?rewind=0", None),
            ("GET /cam/data.sse", Some(Stream(PathName::new("cam").unwrap(), StreamFormat::Events))),
            ("POST /whep/data.json", Some(Data("whep".into()))),
            ("POST /cam/whep", Some(PeerConnection)),
            ("DELETE /cam/.talk/whip/1", Some(PeerConnection)),
            ("GET /cam/whep/1?languages", Some(PeerConnection)),
            ("GET /weft-player.js", Some(Script)),
            ("POST /cam/whip", None),
            ("GET /cam/whep", None),
            ("GET /cam/snapshot.jpg/", None),
            ("GET /cam/index.m3u8", None),
        ] {
            let (method, url) = request.split_once(' ').unwrap();
            assert_eq!(WebRoute::of(&method.parse().unwrap(), &Uri::from_static(url)), route, "{request}");
        }
    }
}
