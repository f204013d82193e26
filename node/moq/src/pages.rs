//! The TCP port: the pages that play and publish a path, and what a page needs to know to connect.

use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;

use axum::http::{Method, Request, Response, StatusCode};
use hyper::body::Incoming;
use serde_json::json;
use weft_proto::id::PathName;
use weft_serve::http::{self, Body, HttpHandler, PlayerProtocol};
use weft_serve::session::permit::Refusal;
use weft_web::respond::{WebError, WebResponse, ok, redirect};
use weft_web::{ResponseBody, WEBTRANSPORT_FILE, WebPort, WebRequest, WebRoute, assets};

use crate::server::MoqServer;

/// The player element asks the port that has served it.
pub(crate) static PLAYER: PlayerProtocol = PlayerProtocol { accepts: |path| path.ends_with(WEBTRANSPORT_FILE) };

/// The clients of moq-dev fetch this over plain HTTP when they are given an `http://` URL.
const PLAIN_FINGERPRINT: &str = "/certificate.sha256";

const SCRIPTS: [&str; 2] = ["moq-page.js", "moq-publisher.js"];

pub(crate) struct MoqPages {
    pub(crate) server: Arc<MoqServer>,
    pub(crate) web: Rc<WebPort>,
}

impl HttpHandler for MoqPages {
    const NAME: &'static str = "MoQ";
    const TAKES_PLAIN_REQUESTS: bool = true;

    type Body = ResponseBody;

    async fn answer(self: Rc<Self>, request: Request<Incoming>, peer: SocketAddr, secure: bool) -> WebResponse {
        if !secure && request.uri().path() != PLAIN_FINGERPRINT {
            let Ok(response) = http::redirect_to_https(request).await;
            return response.map(ResponseBody::Streamed);
        }
        let rules = self.server.settings.load().rules.clone();
        if let Some(route) = WebRoute::of(request.method(), request.uri()) {
            return self.web.clone().answer(rules, route, request.map(axum::body::Body::new), (peer, secure)).await;
        }
        let head = WebRequest::new(&self.server.services, &rules, &request, (peer, secure));
        let mut response = self.route(&head).unwrap_or_else(|error| error.response().map(ResponseBody::Live));
        http::finish(response.headers_mut(), &rules.allow_origins, head.origin.as_ref());
        response
    }
}

impl MoqPages {
    /// The pages are the same for every path and everybody. Their scripts ask for a login when they are refused.
    fn route(&self, head: &WebRequest) -> Result<WebResponse, WebError> {
        if !matches!(head.method, Method::GET | Method::HEAD) {
            return Err(WebError::wrong_method());
        }
        let (folder, file) = head.path.rsplit_once('/').unwrap_or_default();
        if file == "fingerprint" || &*head.path == PLAIN_FINGERPRINT {
            let unpinned = || WebError::new(StatusCode::NOT_FOUND, "this node has a certificate that needs no pin");
            return Ok(ok("text/plain", Body::from(fingerprint(&self.server).ok_or_else(unpinned)?)));
        }
        if let Some(script) = SCRIPTS.into_iter().find(|script| *script == file) {
            return Ok(assets::script(&head.file, script).map(ResponseBody::Live));
        }
        let page = match file {
            "" => assets::player_page(&head.file, "moq.html", SCRIPTS[0], ""),
            "publish" if !folder.is_empty() => assets::publisher_page(&head.file, "moq-publisher.html", SCRIPTS[1]),
            "favicon.ico" => return Err(WebError::new(StatusCode::NOT_FOUND, "not found")),
            _ => return redirect(&http::folder(&head.path, &head.query)),
        };
        PathName::new(folder.trim_start_matches('/')).map_err(Refusal::InvalidPath)?;
        Ok(page.map(ResponseBody::Live))
    }
}

/// Answers `moq.json`.
pub(crate) fn address<B>(server: &MoqServer, request: &Request<B>) -> Response<ResponseBody> {
    let settings = server.settings.load();
    let port = settings.webtransport.map(|address| address.port());
    let body = json!({"port": port, "fingerprint": fingerprint(server)});
    let mut response = ok("application/json", Body::from(body.to_string()));
    let origin = request.headers().get(axum::http::header::ORIGIN);
    http::finish(response.headers_mut(), &settings.rules.allow_origins, origin);
    response
}

fn fingerprint(server: &MoqServer) -> Option<String> {
    server.settings.load().is_self_signed.then(|| server.self_signed.fingerprint())
}
