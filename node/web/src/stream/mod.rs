//! Endless responses and WebSockets that carry a stream: `PATH/stream.flv`, `.ts`, `.mp4` and `.mjpeg`, and `PATH/data.sse`.
//!
//! Each is an ordinary reader. `reader` follows the log and passes batches to the response, or to `websocket`. `format`
//! chooses the tracks and the writer.

mod events;
mod flv;
mod format;
mod mjpeg;
mod mp4;
mod reader;
mod websocket;

use std::convert::Infallible;
use std::rc::Rc;

use axum::body::Body;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE, HeaderName, RANGE};
use axum::http::{Method, Request, StatusCode};
use futures_util::StreamExt as _;
use serde_json::{Value, json};
use tokio::sync::mpsc;
use weft_base::clock::rfc3339;
use weft_cluster::task::spawn_local;
use weft_media::egress::reader_start::ClientLibrary;
use weft_proto::id::PathName;
use weft_serve::session::permit::Role;
use weft_serve::session::registry::{Collection, CollectionKind, FieldType, RowFields, SessionKind, SessionRecord};
use weft_serve::session::{HttpStreamDetails, Services};
use weft_serve::view::offered_languages;

use self::format::TrackChoice;
pub(crate) use self::format::{Container, SharedBodies, StreamFormat};
use self::reader::{MuxedBatch, OpenStream, StreamReader};
use self::websocket::WebSocketRequest;
use crate::body::ResponseBody;
use crate::port::{PortRules, WebPort};
use crate::request::WebRequest;
use crate::respond::{WebError, WebResponse, empty, redirect};

static KIND: SessionKind = SessionKind { name: "httpSession", protocol: "HTTP" };

/// Keeps nginx from collecting the response in its buffers.
const PROXY_BUFFERING: HeaderName = HeaderName::from_static("x-accel-buffering");

/// Answers a `GET` or `HEAD` request for a stream.
pub(crate) async fn answer(
    port: &Rc<WebPort>,
    rules: &PortRules,
    head: &mut WebRequest,
    mut request: Request<Body>,
    (path, format): (PathName, StreamFormat),
) -> Result<WebResponse, WebError> {
    // Browsers do not follow the redirect of a WebSocket, so it is always served here.
    if let Some(websocket) = WebSocketRequest::of(&mut request, head, rules)? {
        if !websocket.has_subprotocol || head.method == Method::HEAD {
            let stream = open(port, head, &path, format, true).await?;
            return Ok(websocket.accept(std::future::ready(Ok(stream))));
        }
        let port = port.clone();
        let head = head.clone();
        return Ok(websocket.accept(async move {
            open(&port, &head, &path, format, true).await.inspect_err(|failure| head.log_refusal(failure))
        }));
    }
    // Safari probes a file with this range, and cannot play one without an end.
    if format == StreamFormat::Media(Container::Mp4)
        && request.headers().get(RANGE).is_some_and(|range| range == "bytes=0-1")
    {
        let mark = if head.query.is_empty() { "" } else { "?" };
        return redirect(&format!("index.m3u8{mark}{}", head.query));
    }
    if let Some(url) = head.elsewhere(&port.services).or_else(|| head.url_with_capacity(&port.services, &path)) {
        return redirect(&url);
    }
    let mut stream = open(port, head, &path, format, false).await?;
    let pieces = futures_util::stream::poll_fn(move |cx| stream.batches.poll_recv(cx))
        .flat_map(|batch| futures_util::stream::iter(batch.pieces).map(Ok::<_, Infallible>));
    let headers = [(CONTENT_TYPE, format.content_type()), (CACHE_CONTROL, "no-store"), (PROXY_BUFFERING, "no")];
    Ok(empty(StatusCode::OK, headers).map(|_| ResponseBody::Streamed(Body::from_stream(pieces))))
}

async fn open(
    port: &Rc<WebPort>,
    head: &WebRequest,
    path: &PathName,
    format: StreamFormat,
    is_websocket: bool,
) -> Result<OpenStream, WebError> {
    let services = &port.services;
    services.check_capacity(head.peer)?;
    let agent = head.user_agent.as_deref().unwrap_or_default();
    let record = SessionRecord::new(&KIND, head.peer, HttpStreamDetails { format: format.name(), is_websocket });
    let permit = head.read_permit(services, path.as_str(), Some(record.id)).await?;
    record.set_user_agent(agent);
    record.grant(&permit);

    let viewer = services.viewer(&permit, record.info());
    let (subscription, writer, left_out) = if let StreamFormat::Media(container) = format {
        let choice = TrackChoice::new(container, &head.query)?;
        let library = ClientLibrary::from_user_agent(agent);
        // Only browsers need pacing over TCP.
        let join = library.join(if library == ClientLibrary::Other { format.burst_rate() } else { None });
        let subscription = viewer.subscribe((join, port.worker.gate()), |track| choice.support(track)).await?;
        let left_out = choice.left_out(subscription.tracks());
        let (subscription, writer) = choice.writer(subscription, port, &record, viewer.data_forms())?;
        (subscription, writer, left_out)
    } else {
        let (subscription, writer) = events::open(port, &viewer, &permit.path, &head.query).await?;
        (subscription, writer, Vec::new())
    };
    let languages = offered_languages(&subscription);
    let (sender, batches) = mpsc::channel::<MuxedBatch>(1);
    if head.method == Method::GET {
        let record = services.http_streams.add(record);
        record.set_role(Some(Role::Reader));
        record.attach_hooks(services);
        if !matches!(format, StreamFormat::Media(_)) {
            record.set_untimed();
        }
        spawn_local(
            StreamReader::new(port.clone(), record, subscription, format, writer, languages.clone()).run(sender),
        );
    }
    Ok(OpenStream { batches, left_out, languages })
}

/// The API's list of the readers of streams. The API's own port serves them too.
pub fn stream_sessions(services: &Services) -> Collection {
    let kind = CollectionKind::by_id("httpsessions", "session").with_fields(FIELDS);
    Collection::of_sessions(kind, "apiAddress", &services.http_streams, |_| true, describe)
}

const FIELDS: RowFields = &[
    (FieldType::Text, "id remoteAddr path query user userAgent format"),
    (FieldType::Time, "created"),
    (FieldType::Flag, "isWebSocket"),
    (FieldType::Count, "outboundBytes outboundFramesDiscarded"),
];

fn describe(record: &SessionRecord<HttpStreamDetails>) -> Value {
    let (status, counters) = (record.status(), record.counters.snapshot());
    json!({
        "id": record.id,
        "created": rfc3339(record.created),
        "remoteAddr": record.peer,
        "path": status.path,
        "query": status.query,
        "user": status.user,
        "userAgent": status.user_agent,
        "format": record.details.format,
        "isWebSocket": record.details.is_websocket,
        "outboundBytes": counters.outbound_bytes,
        "outboundFramesDiscarded": counters.outbound_discarded,
    })
}
