//! Sends a stream's batches as binary messages of a WebSocket (RFC 6455). The client's messages are ignored.
//!
//! A page can neither set a WebSocket's headers nor see its status, and browsers open only one WebSocket to a host at a
//! time. So a client of the subprotocol `weft` sends its credentials as a second subprotocol, is accepted at once, and
//! learns the outcome from a message.

use std::io::{self, IoSlice};

use axum::http::header::{
    CONNECTION, HOST, HeaderValue, SEC_WEBSOCKET_ACCEPT, SEC_WEBSOCKET_KEY, SEC_WEBSOCKET_PROTOCOL,
    SEC_WEBSOCKET_VERSION, UPGRADE,
};
use axum::http::{Request, StatusCode};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::BytesMut;
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::sync::mpsc;
use weft_proto::websocket::{FrameKind, WebSocketControl, WebSocketDecoder, accept_key, frame_header};
use weft_serve::auth::web::is_named;
use weft_serve::http::UpgradedConnection;

use super::reader::{MuxedBatch, OpenStream};
use crate::head::RequestHead;
use crate::respond::{HttpError, HttpResponse, done};

const SUBPROTOCOL: &str = "weft";

/// Precedes the value of `Authorization`, in Base64 for URLs.
const AUTHORIZATION_PREFIX: &str = "weft.authorization.";

/// The close code for an end that is nobody's fault.
const GOING_AWAY: u16 = 1001;

/// A request to change to a WebSocket.
pub(super) struct WebSocketRequest {
    accept: HeaderValue,
    upgrade: OnUpgrade,
    pub(super) has_subprotocol: bool,
}

impl WebSocketRequest {
    /// Returns `None` for an ordinary request. Browsers apply no CORS to WebSockets, so its rules are applied here: a page
    /// that only `*` allows cannot use the login that the browser has stored.
    pub(super) fn of<B>(
        request: &mut Request<B>,
        head: &mut RequestHead,
        allowed_origins: &[String],
    ) -> Result<Option<Self>, HttpError> {
        let text = |name| request.headers().get(name).and_then(|value| value.to_str().ok());
        if !text(UPGRADE).is_some_and(|protocol| protocol.eq_ignore_ascii_case("websocket")) {
            return Ok(None);
        }
        let key = text(SEC_WEBSOCKET_KEY).filter(|_| text(SEC_WEBSOCKET_VERSION) == Some("13"));
        let accept = key.and_then(|key| HeaderValue::try_from(accept_key(key)).ok());
        let accept = accept.ok_or_else(|| HttpError::Bad("a WebSocket needs a key and version 13".into()))?;
        let is_own = |origin: &HeaderValue| {
            origin
                .to_str()
                .ok()
                .and_then(|origin| origin.split_once("://"))
                .is_some_and(|(_, host)| Some(host) == text(HOST))
        };
        if head.origin.as_ref().is_some_and(|origin| !is_own(origin) && !is_named(allowed_origins, origin)) {
            if !allowed_origins.iter().any(|pattern| pattern == "*") {
                return Err(HttpError::Forbidden("the page's origin is not in `hlsAllowOrigins`"));
            }
            head.authorization = None;
        }
        let protocols = || text(SEC_WEBSOCKET_PROTOCOL).unwrap_or_default().split(',').map(str::trim);
        if let Some(encoded) = protocols().find_map(|protocol| protocol.strip_prefix(AUTHORIZATION_PREFIX)) {
            let decoded = URL_SAFE_NO_PAD.decode(encoded).unwrap_or_default();
            head.authorization = Some(String::from_utf8_lossy(&decoded).into());
        }
        let has_subprotocol = protocols().any(|protocol| protocol == SUBPROTOCOL);
        Ok(Some(Self { accept, has_subprotocol, upgrade: hyper::upgrade::on(request) }))
    }

    /// Returns the response, after which the stream is sent.
    pub(super) fn accept(self, opening: impl Future<Output = Result<OpenStream, HttpError>> + 'static) -> HttpResponse {
        let (mut response, (connection, in_use)) = (done(), UpgradedConnection::new());
        *response.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
        response.extensions_mut().insert(connection);
        response.headers_mut().extend([
            (UPGRADE, HeaderValue::from_static("websocket")),
            (CONNECTION, HeaderValue::from_static("Upgrade")),
            (SEC_WEBSOCKET_ACCEPT, self.accept),
        ]);
        if self.has_subprotocol {
            response.headers_mut().insert(SEC_WEBSOCKET_PROTOCOL, HeaderValue::from_static(SUBPROTOCOL));
        }
        actix_rt::spawn(async move {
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
    opened: Result<OpenStream, HttpError>,
    has_subprotocol: bool,
) -> io::Result<()> {
    match opened {
        Ok(OpenStream { batches, left_out }) => {
            if has_subprotocol {
                send_text(&mut socket, &json!({"type": "leftOut", "value": left_out})).await?;
            }
            serve(socket, batches).await
        }
        Err(failure) => {
            let (status, text) = failure.describe();
            send_text(&mut socket, &json!({"type": "error", "status": status.as_u16(), "value": text})).await?;
            close(&mut socket).await
        }
    }
}

async fn serve(
    mut socket: impl AsyncRead + AsyncWrite + Unpin,
    mut batches: mpsc::Receiver<MuxedBatch>,
) -> io::Result<()> {
    let (mut decoder, mut input, mut chunk) = (WebSocketDecoder::default(), BytesMut::new(), [0; 256]);
    loop {
        tokio::select! {
            batch = batches.recv() => match batch {
                Some(batch) => send_batch(&mut socket, &batch).await?,
                None => break,
            },
            count = socket.read(&mut chunk) => match count? {
                0 => return Ok(()),
                count => input.extend_from_slice(&chunk[..count]),
            },
        }
        while let Some(control) = decoder.decode(&mut input, &mut BytesMut::new()).map_err(io::Error::other)? {
            match control {
                WebSocketControl::Ping(payload) => {
                    send(&mut socket, &[&frame_header(FrameKind::Pong, payload.len()), &payload]).await?;
                }
                WebSocketControl::Close => return send(&mut socket, &[&frame_header(FrameKind::Close, 0)]).await,
            }
        }
    }
    close(&mut socket).await
}

async fn close(socket: &mut (impl AsyncWrite + Unpin)) -> io::Result<()> {
    send(socket, &[&frame_header(FrameKind::Close, 2), &GOING_AWAY.to_be_bytes()]).await
}

async fn send_text(socket: &mut (impl AsyncWrite + Unpin), message: &Value) -> io::Result<()> {
    let text = message.to_string();
    send(socket, &[&frame_header(FrameKind::Text, text.len()), text.as_bytes()]).await
}

async fn send_batch(socket: &mut (impl AsyncWrite + Unpin), batch: &MuxedBatch) -> io::Result<()> {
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
