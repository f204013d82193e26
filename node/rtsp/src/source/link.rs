//! The client's connection to a server: direct, or tunnelled in HTTP or WebSocket.

use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::task::Poll;

use bytes::{Bytes, BytesMut};
use tokio::io::AsyncWrite;
use tokio::net::TcpStream;
use url::{Position, Url};
use uuid::Uuid;
use weft_proto::rtsp::auth::Challenge;
use weft_proto::rtsp::tunnel::{HttpHead, TunnelError, TunnelRequest, encode_post};
use weft_proto::rtsp::{Method, StatusCode};
use weft_proto::websocket::{FrameKind, WebSocketControl, WebSocketDecoder, masked_frame};
use weft_serve::io::worker::tcp::{MaybeTlsStream, WriteQueue};
use weft_serve::limits::PUBLISHER_CHUNK_BYTES;
use weft_serve::pull::http::AGENT;
use weft_serve::pull::{Dialer, PullContext, SourceEnd, login};

use super::super::session::random_u32;
use super::login::ConnectionLogin;

/// The tunnel that a URL's scheme names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TunnelKind {
    Http,
    WebSocket,
}

/// Carries RTSP messages to and from the server.
pub(crate) struct ServerLink {
    socket: MaybeTlsStream,
    /// The second connection of an HTTP tunnel, which takes all output.
    post: Option<MaybeTlsStream>,
    websocket: Option<WebSocketDecoder>,
    /// Input that followed an HTTP head, or WebSocket frames.
    input: BytesMut,
    write_queue: WriteQueue,
}

impl TunnelKind {
    /// Splits a URL into its tunnel and the URL that requests use.
    pub(super) fn split(url: &str) -> (Option<Self>, String) {
        let (scheme, rest) = url.split_once(':').unwrap_or((url, ""));
        match scheme.split_once('+') {
            Some((scheme, "ws")) => (Some(Self::WebSocket), format!("{scheme}:{rest}")),
            Some((scheme, _)) => (Some(Self::Http), format!("{scheme}:{rest}")),
            None => (None, url.to_owned()),
        }
    }

    pub(super) fn of(pull: &PullContext) -> Option<Self> {
        Self::split(&pull.url).0
    }
}

impl ServerLink {
    /// Connects, and opens a tunnel if there is one.
    pub(super) async fn open(
        dialer: Dialer<'_>,
        tunnel: Option<TunnelKind>,
        url: &Url,
        budget: &mut ConnectionLogin,
    ) -> Result<Self, SourceEnd> {
        match tunnel {
            None => Self::connect(dialer, url).await,
            Some(TunnelKind::WebSocket) => {
                let (mut link, _) =
                    Self::tunnel(dialer, url, budget, &TunnelRequest::websocket(Uuid::new_v4().into_bytes())).await?;
                link.websocket = Some(WebSocketDecoder::default());
                link.write_queue
                    .set_framing(|message, queue| queue.push_back(client_frame(FrameKind::Binary, &message)));
                Ok(link)
            }
            Some(TunnelKind::Http) => {
                let cookie = Uuid::new_v4().simple().to_string();
                let (mut link, challenge) =
                    Self::tunnel(dialer, url, budget, &TunnelRequest::Get(cookie.clone())).await?;
                link.post = Some(Self::connect(dialer, url).await?.socket);
                link.send(http_request(url, &TunnelRequest::Post(cookie), challenge.as_ref().map(|it| (it, 2))));
                link.write_queue.set_framing(|message, queue| queue.push_back(encode_post(&message).into()));
                Ok(link)
            }
        }
    }

    /// The local and the remote address.
    pub(super) fn addresses(&self) -> io::Result<(SocketAddr, SocketAddr)> {
        self.socket.addresses()
    }

    /// The connection that carries the input.
    pub(super) fn tcp(&self) -> &TcpStream {
        self.socket.tcp()
    }

    /// Queues a whole message.
    pub(super) fn send(&mut self, message: impl Into<Bytes>) {
        self.write_queue.push(message.into());
    }

    /// The connection that takes the output, and its queue.
    pub(crate) fn output(&mut self) -> (&mut (dyn AsyncWrite + Unpin), &mut WriteQueue) {
        (self.post.as_mut().unwrap_or(&mut self.socket).writer(), &mut self.write_queue)
    }

    /// Writes all queued messages.
    pub(super) async fn flush(&mut self) -> io::Result<()> {
        let (writer, write_queue) = self.output();
        poll_fn(|cx| write_queue.poll_drain(writer, cx)).await
    }

    /// Writes queued messages until some input has been appended to `out`. Cancel-safe.
    pub(super) async fn exchange(&mut self, out: &mut BytesMut) -> Result<(), SourceEnd> {
        let before = out.len();
        loop {
            self.decode(out)?;
            if out.len() > before {
                return Ok(());
            }
            self.read(self.websocket.is_none().then_some(&mut *out)).await?;
        }
    }

    /// Connects without a tunnel.
    async fn connect(dialer: Dialer<'_>, url: &Url) -> Result<Self, SourceEnd> {
        let encrypted = url.scheme() == "rtsps";
        let socket = dialer.connect(url, if encrypted { 322 } else { 554 }, encrypted).await?;
        Ok(Self { socket, post: None, websocket: None, input: BytesMut::new(), write_queue: WriteQueue::default() })
    }

    /// Sends the request that opens a tunnel. Some cameras want credentials there too; their challenge is returned.
    async fn tunnel(
        dialer: Dialer<'_>,
        url: &Url,
        budget: &mut ConnectionLogin,
        request: &TunnelRequest,
    ) -> Result<(Self, Option<Challenge>), SourceEnd> {
        let mut challenge = None;
        loop {
            let (mut link, mut scanned) = (Self::connect(dialer, url).await?, 0);
            link.send(http_request(url, request, challenge.as_ref().map(|it| (it, 1))));
            let head = loop {
                link.read(None).await?;
                if let Some(head) = HttpHead::take(&mut link.input, &mut scanned).map_err(broken)? {
                    break head;
                }
            };
            if request.is_accepted_by(&head) {
                return Ok((link, challenge));
            }
            let may_retry = head.status() == Some(401) && challenge.is_none() && login(url).is_some();
            challenge = Challenge::choose(head.headers.get_all("WWW-Authenticate")).filter(|_| may_retry);
            if challenge.is_none() {
                let end = SourceEnd::Server(format!("the server refused the tunnel: {:.80}", head.line));
                return Err(budget.failed(head.status().and_then(StatusCode::new), end));
            }
            budget.before_sending().await?;
        }
    }

    /// Writes queued messages until some bytes have been read into `out`, or else into the link's own buffer.
    async fn read(&mut self, out: Option<&mut BytesMut>) -> Result<(), SourceEnd> {
        let out = out.unwrap_or(&mut self.input);
        let read = poll_fn(|cx| {
            let writer = self.post.as_mut().unwrap_or(&mut self.socket).writer();
            if let Poll::Ready(Err(error)) = self.write_queue.poll_drain(writer, cx) {
                return Poll::Ready(Err(error));
            }
            self.socket.poll_read(cx, out, PUBLISHER_CHUNK_BYTES)
        });
        if read.await? == 0 { Err(SourceEnd::Closed) } else { Ok(()) }
    }

    fn decode(&mut self, out: &mut BytesMut) -> Result<(), SourceEnd> {
        let Some(decoder) = &mut self.websocket else {
            if !self.input.is_empty() {
                out.extend_from_slice(&core::mem::take(&mut self.input));
            }
            return Ok(());
        };
        while let Some(control) = decoder.decode(&mut self.input, out).map_err(|error| broken(error.into()))? {
            match control {
                WebSocketControl::Close(_) => return Err(SourceEnd::Closed),
                // A server that reads nothing gets no further replies.
                WebSocketControl::Ping(_) if self.write_queue.is_backlogged() => {}
                WebSocketControl::Ping(payload) => {
                    self.write_queue.push_unframed_reply(client_frame(FrameKind::Pong, &payload));
                }
            }
        }
        Ok(())
    }
}

/// Writes a tunnel's request. A challenge comes with the number of its use.
fn http_request(url: &Url, request: &TunnelRequest, challenge: Option<(&Challenge, u32)>) -> String {
    let target = format!("/{}", url[Position::BeforePath..Position::AfterQuery].trim_start_matches('/'));
    let host = url[Position::BeforeHost..Position::AfterPort].to_owned();
    let mut fields = vec![("Host", host), ("User-Agent", AGENT.to_owned())];
    if let Some(((challenge, count), (user, password))) = challenge.zip(login(url)) {
        let (method, nonce) = (Method::from_name(request.method()), Uuid::new_v4().simple().to_string());
        fields
            .push(("Authorization", challenge.answer(&method, &target, &user, &password, (&nonce, count)).to_header()));
    }
    request.write(&target, &fields)
}

fn client_frame(kind: FrameKind, payload: &[u8]) -> Bytes {
    masked_frame(kind, payload, random_u32().to_be_bytes()).into()
}

fn broken(error: TunnelError) -> SourceEnd {
    SourceEnd::Server(error.to_string())
}
