//! Sends a stream's batches as binary messages of a WebSocket (RFC 6455). The client's messages are ignored.
//!
//! A page can neither set a WebSocket's headers nor see its status, and browsers open only one WebSocket to a host at a
//! time. So a client of the subprotocol `weft` sends its credentials as a second subprotocol, is accepted at once, and
//! learns the outcome from a message.

use std::io::{self, IoSlice};
use std::time::Duration;

use axum::http::header::{HeaderName, HeaderValue, SEC_WEBSOCKET_VERSION};
use axum::http::{Request, StatusCode};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::BytesMut;
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::sync::mpsc;
use weft_cluster::task::spawn_local;
use weft_proto::websocket::{
    FrameKind, PROTOCOL_ERROR, VERSION, WebSocketControl, WebSocketDecoder, WebSocketOffer, accept_fields, close_frame,
    frame_header,
};
use weft_serve::auth::web::is_named;
use weft_serve::http::UpgradedConnection;

use super::reader::{MuxedBatch, OpenStream};
use crate::port::PortRules;
use crate::request::WebRequest;
use crate::respond::{WebError, WebResponse, empty};

const SUBPROTOCOL: &str = "weft";

/// Precedes the value of `Authorization`, in Base64 for URLs.
const AUTHORIZATION_PREFIX: &str = "weft.authorization.";

/// The close code for an end that is nobody's fault.
const GOING_AWAY: u16 = 1001;

/// How long a refused client may keep its connection.
const REFUSAL_LINGER: Duration = Duration::from_secs(2);

/// A request to change to a WebSocket.
pub(super) struct WebSocketRequest {
    /// The header fields of the response.
    fields: Vec<(&'static str, String)>,
    upgrade: OnUpgrade,
    pub(super) has_subprotocol: bool,
}

impl WebSocketRequest {
    /// Returns `None` for an ordinary request. Browsers apply no CORS to WebSockets, so its rules are applied here: a page
    /// that only `*` allows cannot use the login that the browser has stored.
    pub(super) fn of<B>(
        request: &mut Request<B>,
        head: &mut WebRequest,
        rules: &PortRules,
    ) -> Result<Option<Self>, WebError> {
        let lines = |name| request.headers().get_all(name).iter().filter_map(|value| value.to_str().ok());
        let offer = WebSocketOffer::parse(lines).map_err(|error| WebError {
            header: Some((SEC_WEBSOCKET_VERSION, VERSION)),
            ..WebError::bad_request(error)
        })?;
        let Some(WebSocketOffer { key, protocols }) = offer else { return Ok(None) };
        let is_own = |origin: &HeaderValue| {
            origin
                .to_str()
                .ok()
                .and_then(|origin| origin.split_once("://"))
                .is_some_and(|(_, host)| Some(host) == lines("Host").next())
        };
        if head.origin.as_ref().is_some_and(|origin| !is_own(origin) && !is_named(&rules.allow_origins, origin)) {
            if !rules.allow_origins.iter().any(|pattern| pattern == "*") {
                let why = format!("the page's origin is not in `{}`", rules.origins_key);
                return Err(WebError::new(StatusCode::FORBIDDEN, why));
            }
            head.authorization = None;
        }
        if let Some(encoded) = protocols.iter().find_map(|protocol| protocol.strip_prefix(AUTHORIZATION_PREFIX)) {
            let decoded = URL_SAFE_NO_PAD.decode(encoded).unwrap_or_default();
            head.authorization = Some(String::from_utf8_lossy(&decoded).into());
        }
        let has_subprotocol = protocols.contains(&SUBPROTOCOL);
        let fields = accept_fields(key, has_subprotocol.then_some(SUBPROTOCOL));
        Ok(Some(Self { fields, has_subprotocol, upgrade: hyper::upgrade::on(request) }))
    }

    /// Returns the response, after which the stream is sent.
    pub(super) fn accept(self, opening: impl Future<Output = Result<OpenStream, WebError>> + 'static) -> WebResponse {
        let mut response = empty(StatusCode::SWITCHING_PROTOCOLS, []);
        let (connection, in_use) = UpgradedConnection::new();
        response.extensions_mut().insert(connection);
        for (name, value) in self.fields {
            response.headers_mut().extend(HeaderName::try_from(name).ok().zip(HeaderValue::try_from(value).ok()));
        }
        spawn_local(async move {
            if let Ok(socket) = self.upgrade.await {
                // The refusal or the reader logs the end.
                let _ = begin(TokioIo::new(socket), opening.await, self.has_subprotocol).await;
            }
            drop(in_use);
        });
        response
    }
}

async fn begin(
    mut socket: impl AsyncRead + AsyncWrite + Unpin,
    opened: Result<OpenStream, WebError>,
    has_subprotocol: bool,
) -> io::Result<()> {
    match opened {
        Ok(OpenStream { batches, left_out, languages }) => {
            if has_subprotocol {
                let mut result = json!({"type": "leftOut", "value": left_out});
                if !languages.is_empty() {
                    result["languages"] = json!(languages);
                }
                send_text(&mut socket, &result).await?;
            }
            serve(socket, batches, has_subprotocol).await
        }
        Err(WebError { status, code, message, left_out, .. }) => {
            let mut error = json!({"type": "error", "status": status.as_u16(), "code": code, "value": message});
            if !left_out.is_empty() {
                let codecs: Vec<&str> = left_out.split(", ").collect();
                error["leftOut"] = json!(codecs);
            }
            send_text(&mut socket, &error).await?;
            // Firefox drops a message if the connection closes right after it, so the client gets time to close first.
            let (_sender, no_batches) = mpsc::channel(1);
            if let Ok(closed) =
                tokio::time::timeout(REFUSAL_LINGER, serve(&mut socket, no_batches, has_subprotocol)).await
            {
                return closed;
            }
            close(&mut socket).await
        }
    }
}

async fn serve(
    mut socket: impl AsyncRead + AsyncWrite + Unpin,
    mut batches: mpsc::Receiver<MuxedBatch>,
    has_subprotocol: bool,
) -> io::Result<()> {
    let mut decoder = WebSocketDecoder::for_server();
    let mut input = BytesMut::new();
    let mut chunk = [0; 256];
    loop {
        tokio::select! {
            batch = batches.recv() => match batch {
                Some(batch) => send_batch(&mut socket, &batch, has_subprotocol).await?,
                None => break,
            },
            count = socket.read(&mut chunk) => match count? {
                0 => return Ok(()),
                count => input.extend_from_slice(&chunk[..count]),
            },
        }
        while let Some(control) = decoder.decode(&mut input, &mut BytesMut::new()).transpose() {
            let Ok(control) = control else { return send(&mut socket, &[&close_frame(PROTOCOL_ERROR)]).await };
            send(&mut socket, &[&control.response()]).await?;
            if matches!(control, WebSocketControl::Close(_)) {
                return Ok(());
            }
        }
    }
    close(&mut socket).await
}

async fn close(socket: &mut (impl AsyncWrite + Unpin)) -> io::Result<()> {
    send(socket, &[&close_frame(GOING_AWAY)]).await
}

async fn send_text(socket: &mut (impl AsyncWrite + Unpin), message: &Value) -> io::Result<()> {
    let text = message.to_string();
    send(socket, &[&frame_header(FrameKind::Text, text.len()), text.as_bytes()]).await
}

async fn send_batch(
    socket: &mut (impl AsyncWrite + Unpin),
    batch: &MuxedBatch,
    has_subprotocol: bool,
) -> io::Result<()> {
    if has_subprotocol && let Some(languages) = &batch.languages {
        send_text(socket, &json!({"type": "languages", "value": languages})).await?;
    }
    if let Some(media_type) = &batch.media_type {
        send_text(socket, &json!({"type": "mse", "value": media_type})).await?;
    }
    let header = frame_header(FrameKind::Binary, batch.bytes());
    send(socket, &Vec::from_iter([&header[..]].into_iter().chain(batch.pieces.iter().map(|piece| &piece[..])))).await
}

async fn send(socket: &mut (impl AsyncWrite + Unpin), pieces: &[&[u8]]) -> io::Result<()> {
    let mut slices: Vec<IoSlice<'_>> = pieces.iter().filter(|it| !it.is_empty()).map(|it| IoSlice::new(it)).collect();
    let mut rest = &mut slices[..];
    while !rest.is_empty() {
        match socket.write_vectored(rest).await? {
            0 => return Err(io::ErrorKind::WriteZero.into()),
            count => IoSlice::advance_slices(&mut rest, count),
        }
    }
    socket.flush().await
}
