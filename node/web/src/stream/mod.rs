//! Endless responses and WebSockets that carry a stream: `PATH/stream.flv`, `.ts`, `.mp4` and `.mjpeg`.
//!
//! Each is an ordinary reader. `reader` follows the log and passes batches to the response, or to `websocket`. `format`
//! chooses the tracks and the writer.

mod flv;
mod format;
mod mjpeg;
mod mp4;
mod reader;
mod websocket;

use std::convert::Infallible;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;

use axum::http::header::{HeaderName, HeaderValue};
use axum::http::{Method, Request, Response};
use futures_util::StreamExt as _;
use serde_json::{Value, json};
use tokio::sync::mpsc;
use weft_base::clock::rfc3339;
use weft_media::egress::reader_start::ClientLibrary;
use weft_media::egress::ts::TsEgresses;
use weft_proto::id::PathName;
use weft_serve::http::{self, Body};
use weft_serve::session::permit::Role;
use weft_serve::session::registry::{
    Collection, CollectionKind, FieldType, RowFields, SessionKind, SessionRecord, SessionTable,
};

pub(super) use self::format::SharedBodies;
use self::format::{StreamFormat, TrackChoice};
use self::reader::{MuxedBatch, OpenStream, StreamReader};
use self::websocket::WebSocketRequest;
use super::head::RequestHead;
use super::playback::ResponseBody;
use super::respond::{HttpError, moved, ok, preflight, refusal};
use super::server::LocalServer;

static KIND: SessionKind = SessionKind { name: "httpSession", protocol: "HTTP" };

/// Keeps nginx from collecting the response in its buffers.
const PROXY_BUFFERING: HeaderName = HeaderName::from_static("x-accel-buffering");

/// The streams of a node.
#[derive(Debug, Default)]
pub(super) struct HttpStreams {
    sessions: Arc<SessionTable<StreamDetails>>,
    transport_streams: TsEgresses,
}

#[derive(Debug)]
struct StreamDetails {
    format: StreamFormat,
    is_websocket: bool,
}

/// The stream that a URL names.
pub(super) struct StreamTarget {
    path: PathName,
    format: StreamFormat,
}

impl StreamTarget {
    pub(super) fn of(url_path: &str) -> Option<Self> {
        let (folder, file) = url_path.strip_prefix('/')?.rsplit_once('/')?;
        let format = StreamFormat::named(file.strip_prefix("stream.")?)?;
        Some(Self { path: PathName::new(folder).ok()?, format })
    }
}

/// Answers a request for a stream.
pub(super) async fn answer<B>(
    local_server: Rc<LocalServer>,
    mut request: Request<B>,
    target: StreamTarget,
    (peer, secure): (SocketAddr, bool),
) -> Response<ResponseBody> {
    let mut head = RequestHead::new(&local_server.server, &request, peer, secure);
    let settings = local_server.server.settings.load_full();
    let websocket = WebSocketRequest::of(&mut request, &mut head, &settings.allow_origins);
    drop(request);
    let response = match (&head.method, websocket) {
        (_, Err(failure)) => Err(failure),
        (&Method::GET, Ok(Some(websocket))) if websocket.has_subprotocol => {
            let opening = async move {
                head.open_stream(&local_server, &target, true).await.inspect_err(|failure| head.log_refusal(failure))
            };
            return websocket.accept(opening).map(ResponseBody::Live);
        }
        (&Method::GET | &Method::HEAD, Ok(websocket)) => head.stream(&local_server, &target, websocket).await,
        (&Method::OPTIONS, _) if head.preflight => Ok(preflight().map(ResponseBody::Live)),
        _ => Err(HttpError::Method),
    };
    let mut response = response.unwrap_or_else(|failure| {
        let mut response = head.refuse(failure);
        head.login_prompt.apply(&mut response);
        response.map(ResponseBody::Live)
    });
    http::finish(response.headers_mut(), &settings.allow_origins, head.origin.as_ref());
    response
}

impl RequestHead {
    async fn stream(
        &self,
        local_server: &Rc<LocalServer>,
        target: &StreamTarget,
        websocket: Option<WebSocketRequest>,
    ) -> Result<Response<ResponseBody>, HttpError> {
        let server = &local_server.server;
        // Browsers do not follow the redirect of a WebSocket.
        let redirect =
            || self.elsewhere(server).map(|to| moved(&to)).or_else(|| self.redirect_if_full(server, &target.path));
        if let Some(response) = websocket.is_none().then(redirect).flatten() {
            return Ok(response.map(ResponseBody::Live));
        }
        let mut stream = self.open_stream(local_server, target, websocket.is_some()).await?;
        if let Some(websocket) = websocket {
            return Ok(websocket.accept(std::future::ready(Ok(stream))).map(ResponseBody::Live));
        }
        let mut response = ok(target.format.content_type(), "no-store", Body::default());
        response.headers_mut().insert(PROXY_BUFFERING, HeaderValue::from_static("no"));
        let pieces = futures_util::stream::poll_fn(move |cx| stream.batches.poll_recv(cx))
            .flat_map(|batch| futures_util::stream::iter(batch.pieces).map(Ok::<_, Infallible>));
        Ok(response.map(|_| ResponseBody::Streamed(axum::body::Body::from_stream(pieces))))
    }

    async fn open_stream(
        &self,
        local_server: &Rc<LocalServer>,
        &StreamTarget { ref path, format }: &StreamTarget,
        is_websocket: bool,
    ) -> Result<OpenStream, HttpError> {
        let (server, services) = (&local_server.server, &local_server.server.services);
        services.check_capacity().map_err(refusal)?;
        let agent = self.user_agent.as_deref().unwrap_or_default();
        let record = SessionRecord::new(&KIND, self.peer, StreamDetails { format, is_websocket });
        let permit = self.permit(server, path, Some(record.id)).await?;
        record.set_user_agent(agent);
        record.grant(&permit);

        let choice = TrackChoice::new(format, &self.query)?;
        let join = ClientLibrary::from_user_agent(agent).join(&self.query, format.burst_rate());
        let viewer = services.viewer(&permit, record.info());
        let subscribing = viewer.subscribe((join, local_server.worker.gate()), |track| choice.support(track));
        let subscription = subscribing.await.map_err(refusal)?;
        let left_out = choice.left_out(subscription.tracks());
        let (subscription, writer) = choice.writer(subscription, local_server, &record)?;
        let (sender, batches) = mpsc::channel::<MuxedBatch>(1);
        if self.method == Method::GET {
            let record = server.streams.sessions.add(record);
            record.set_role(Some(Role::Reader));
            record.attach_hooks(&services.hooks);
            actix_rt::spawn(StreamReader::new(local_server.clone(), record, subscription, writer).run(sender));
        }
        Ok(OpenStream { batches, left_out })
    }
}

impl HttpStreams {
    /// Their list in the API.
    pub(super) fn collection(&self) -> Collection {
        let kind = CollectionKind::by_id("httpsessions", "session").with_fields(FIELDS);
        Collection::of_sessions(kind, "hlsAddress", &self.sessions, |_| true, describe)
    }
}

const FIELDS: RowFields = &[
    (FieldType::Text, "id remoteAddr path query user userAgent format"),
    (FieldType::Time, "created"),
    (FieldType::Flag, "isWebSocket"),
    (FieldType::Count, "outboundBytes outboundFramesDiscarded"),
];

fn describe(record: &SessionRecord<StreamDetails>) -> Value {
    let (status, counters) = (record.status(), record.counters.snapshot());
    json!({
        "id": record.id,
        "created": rfc3339(record.created),
        "remoteAddr": record.peer,
        "path": status.path,
        "query": status.query,
        "user": status.user,
        "userAgent": status.user_agent,
        "format": record.details.format.name(),
        "isWebSocket": record.details.is_websocket,
        "outboundBytes": counters.outbound_bytes,
        "outboundFramesDiscarded": counters.outbound_discarded,
    })
}
