//! The server's side of RTSP over HTTP and WebSocket. A connection's first bytes tell whether it is a tunnel.
//!
//! An HTTP tunnel's session lives on the GET connection. A POST connection, which may be on another worker, only
//! decodes its body and passes it there.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::net::IpAddr;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::BytesMut;
use parking_lot::Mutex;
use tokio::sync::mpsc::{self, error::TrySendError};
use weft_proto::rtsp::tunnel::{BAD_REQUEST, HttpHead, TunnelError, TunnelRequest, decode_post, is_http};
use weft_proto::websocket::{FrameKind, WebSocketControl, WebSocketDecoder, frame_header};
use weft_serve::session::SessionEnd;
use weft_serve::session::registry::SessionCounters;
use weft_serve::session::stream_loop::StreamSession;

use super::session::Session;
use crate::limits::{RTSP_TUNNEL_POSTS_MAX, RTSP_TUNNEL_READS_MAX};

/// How a connection carries RTSP.
pub(super) enum Tunnel {
    /// Too little has arrived to tell. `scanned` is the progress through an HTTP head.
    Undecided { scanned: usize },
    /// Directly.
    None,
    /// In WebSocket frames, which are buffered until they are decoded.
    WebSocket(WebSocketDecoder, BytesMut),
    /// The server-to-client half of an HTTP tunnel.
    Get(Box<GetHalf>),
    /// The client-to-server half of an HTTP tunnel.
    Post(Box<PostHalf>),
}

/// The open HTTP tunnels of a node.
#[derive(Clone, Debug, Default)]
pub(super) struct HttpTunnels(Arc<Mutex<HashMap<TunnelKey, mpsc::Sender<Vec<u8>>>>>);

/// A POST must match its GET in the cookie, the client's address and the use of TLS.
type TunnelKey = (String, IpAddr, bool);

/// Receives what the client posts. Dropping it closes the tunnel.
pub(super) struct GetHalf {
    tunnels: HttpTunnels,
    key: TunnelKey,
    posted: mpsc::Receiver<Vec<u8>>,
    /// Input on the GET connection itself, which is discarded.
    ignored: BytesMut,
}

/// Passes a POST's body to its tunnel.
pub(super) struct PostHalf {
    tunnel: mpsc::Sender<Vec<u8>>,
    encoded: BytesMut,
}

impl Tunnel {
    /// The buffer for the connection's input, unless that is RTSP itself.
    pub(super) fn encoded_input(&mut self) -> Option<&mut BytesMut> {
        match self {
            Self::Undecided { .. } | Self::None => None,
            Self::WebSocket(_, frames) => Some(frames),
            Self::Get(get) => Some(&mut get.ignored),
            Self::Post(post) => Some(&mut post.encoded),
        }
    }
}

impl HttpTunnels {
    fn open(&self, key: TunnelKey) -> Result<GetHalf, &'static str> {
        let mut tunnels = self.0.lock();
        let Entry::Vacant(vacant) = tunnels.entry(key.clone()) else { return Err("the tunnel's cookie is in use") };
        let (sender, posted) = mpsc::channel(RTSP_TUNNEL_READS_MAX);
        vacant.insert(sender);
        Ok(GetHalf { tunnels: self.clone(), key, posted, ignored: BytesMut::new() })
    }

    fn join(&self, key: &TunnelKey) -> Result<mpsc::Sender<Vec<u8>>, &'static str> {
        match self.0.lock().get(key) {
            None => Err("a tunnel's POST has no GET from the same address on this node"),
            Some(tunnel) if tunnel.strong_count() > RTSP_TUNNEL_POSTS_MAX => Err("too many POSTs for one tunnel"),
            Some(tunnel) => Ok(tunnel.clone()),
        }
    }
}

impl Drop for GetHalf {
    fn drop(&mut self) {
        self.tunnels.0.lock().remove(&self.key);
    }
}

impl PostHalf {
    /// Ends the connection once its tunnel has closed.
    pub(super) fn check_open(&self) -> Result<(), SessionEnd> {
        if self.tunnel.is_closed() { Err(SessionEnd::Closed) } else { Ok(()) }
    }
}

impl Session {
    /// Decodes the connection's input. Returns whether the reader may now be asked for RTSP messages.
    pub(super) fn unwrap_tunnel(&mut self) -> Result<bool, SessionEnd> {
        match &mut self.tunnel {
            Tunnel::None => {}
            Tunnel::Undecided { scanned } => {
                let input = self.reader.buffer();
                match is_http(input) {
                    None => return Ok(false),
                    Some(false) => self.tunnel = Tunnel::None,
                    Some(true) => {
                        let Some(head) = HttpHead::take(input, scanned).transpose() else { return Ok(false) };
                        self.open_tunnel(head.and_then(|head| TunnelRequest::of(&head)))?;
                        return self.unwrap_tunnel();
                    }
                }
            }
            Tunnel::WebSocket(decoder, frames) => {
                while let Some(control) =
                    decoder.decode(frames, self.reader.buffer()).map_err(|error| broken(error.into()))?
                {
                    self.connection.write_queue.push_unframed_reply(control.response().into());
                    if matches!(control, WebSocketControl::Close(_)) {
                        return Err(SessionEnd::Teardown);
                    }
                }
            }
            Tunnel::Get(get) => get.ignored.clear(),
            Tunnel::Post(post) => {
                let (decoded, tunnel) = (decode_post(&mut post.encoded).map_err(broken)?, post.tunnel.clone());
                return self.forward(tunnel, decoded).map(|()| false);
            }
        }
        Ok(true)
    }

    /// Handles the messages that were posted to this tunnel, under the conditions on which the loop reads input.
    pub(super) fn poll_posted(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), SessionEnd>> {
        let may_read = |Self { connection, .. }: &Self| {
            !connection.is_waiting() && !connection.is_throttled() && !connection.write_queue.is_backlogged()
        };
        let (now, mut has_acted) = (self.connection.now(), false);
        while may_read(self) && self.on_rtsp_message(now)? {
            has_acted = true;
        }
        if has_acted {
            return Poll::Ready(self.flush());
        }
        let (true, Tunnel::Get(get)) = (may_read(self), &mut self.tunnel) else { return Poll::Pending };
        let posted = ready!(get.posted.poll_recv(cx)).ok_or(SessionEnd::Closed)?;
        SessionCounters::add(&self.record.counters.inbound_bytes, posted.len());
        self.reader.buffer().extend_from_slice(&posted);
        Poll::Ready(Ok(()))
    }

    fn open_tunnel(&mut self, request: Result<TunnelRequest, TunnelError>) -> Result<(), SessionEnd> {
        let request = request.map_err(|error| self.refuse_tunnel(error.to_string()))?;
        let (accepted, tunnels) = (self.connection.accepted, self.local.server.tunnels.clone());
        let key = |cookie: &String| (cookie.clone(), accepted.peer.ip(), accepted.is_encrypted);
        let encoded = self.reader.buffer().split();
        let opened = match &request {
            TunnelRequest::WebSocket { .. } => Ok(Tunnel::WebSocket(WebSocketDecoder::for_server(), encoded)),
            TunnelRequest::Get(cookie) => tunnels.open(key(cookie)).map(|get| Tunnel::Get(Box::new(get))),
            TunnelRequest::Post(cookie) => {
                tunnels.join(&key(cookie)).map(|tunnel| Tunnel::Post(Box::new(PostHalf { tunnel, encoded })))
            }
        };
        self.tunnel = opened.map_err(|why| self.refuse_tunnel(why.into()))?;
        self.machine.restrict_to_interleaved();
        self.connection.write_queue.push_unframed_reply(request.response().into());
        let is_websocket = matches!(self.tunnel, Tunnel::WebSocket(..));
        self.record.details.tunnel.get_or_init(|| if is_websocket { "websocket" } else { "http" });
        if is_websocket {
            self.connection.write_queue.set_framing(|message, queue| {
                queue.extend([frame_header(FrameKind::Binary, message.len()).into(), message]);
            });
        } else if matches!(self.tunnel, Tunnel::Post(_)) {
            // It ends with its GET connection, which must become authorized in time.
            self.connection.establish();
        }
        Ok(())
    }

    fn refuse_tunnel(&mut self, why: String) -> SessionEnd {
        self.connection.write_queue.push_unframed_reply(BAD_REQUEST.into());
        SessionEnd::Protocol(why)
    }

    /// Passes posted bytes on. While the tunnel is busy, this connection is not read.
    fn forward(&mut self, tunnel: mpsc::Sender<Vec<u8>>, bytes: Vec<u8>) -> Result<(), SessionEnd> {
        if bytes.is_empty() {
            return Ok(());
        }
        match tunnel.try_send(bytes) {
            Ok(()) => {}
            Err(TrySendError::Closed(_)) => return Err(SessionEnd::Closed),
            Err(TrySendError::Full(bytes)) => {
                // The timeouts of the GET connection bound this wait.
                let sent = async move { tunnel.send(bytes).await };
                self.connection.defer(sent, |_, sent| sent.map_err(|_| SessionEnd::Closed));
            }
        }
        Ok(())
    }
}

fn broken(error: TunnelError) -> SessionEnd {
    SessionEnd::Protocol(error.to_string())
}
