//! Accepts connections within the admission limits and serves HTTP on them with hyper, on the current worker.

use std::cell::{Cell, RefCell};
use std::convert::Infallible;
use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use hyper::body::Incoming;
use hyper::header::{HeaderValue, VARY};
use hyper::server::conn::{http1, http2};
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout, timeout_at};
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::{CancellationToken, DropGuard};
use tracing::debug;
use weft_base::sys::local_socket::LocalListener;
use weft_cluster::task::spawn_local;
use weft_cluster::trace;

use super::arrival::LocalAddress;
use super::plain_request::{is_plain, redirect_unless_tls};
use super::write_timeout::WriteTimeout;
use crate::io::worker::accept::{self, ListenSocket};
use crate::io::worker::admission::{Admission, AdmissionGuard, LoginStage, PortAudience};
use crate::limits::{HANDSHAKE_TIMEOUT, HTTP_HEAD_BYTES_MAX, HTTP_IDLE, HTTP2_STREAMS_MAX};

/// Handles a server's HTTP requests on one worker.
pub trait HttpHandler: 'static {
    /// The server's display name.
    const NAME: &'static str;

    /// Decides the limits of the server's port.
    const AUDIENCE: PortAudience = PortAudience::Public;

    /// Whether it also gets the plain requests on its HTTPS port, which are otherwise redirected.
    const TAKES_PLAIN_REQUESTS: bool = false;

    /// The response body type.
    type Body: http_body::Body<Data: Send, Error: Into<Box<dyn std::error::Error + Send + Sync>>> + 'static;

    /// Prepares a request with [`adopt`](crate::auth::proxy_token::adopt), if the port serves people behind a proxy.
    fn adopt_proxy_token(&self, _request: &mut Request<Incoming>) -> bool {
        false
    }

    /// Handles a request. `secure` is true if it arrived over TLS.
    fn answer(
        self: Rc<Self>,
        request: Request<Incoming>,
        peer: SocketAddr,
        secure: bool,
    ) -> impl Future<Output = Response<Self::Body>> + 'static;
}

/// Connection options for a listener. A reload restarts the accept loop with new options.
pub struct HttpOptions {
    /// Connection limits.
    pub admission: Arc<Admission>,
    /// The TLS acceptor, or `None` for plain HTTP.
    pub tls: Option<TlsAcceptor>,
    /// A client that accepts no data for this long is disconnected.
    pub write_timeout: Duration,
}

/// An extension of a response that switches protocols. It keeps the connection within the admission limits.
#[derive(Clone, Debug)]
pub struct UpgradedConnection(CancellationToken);

impl UpgradedConnection {
    /// The connection counts until the guard is dropped.
    pub fn new() -> (Self, DropGuard) {
        let ended = CancellationToken::new();
        (Self(ended.clone()), ended.drop_guard())
    }
}

/// Runs the accept loop.
pub async fn accept<S: HttpHandler>(handler: Rc<S>, options: HttpOptions, listener: ListenSocket) -> io::Result<()> {
    let (admission, options) = (options.admission.clone(), Rc::new(options));
    let serve = |stream, peer, admitted| serve(handler.clone(), options.clone(), stream, peer, admitted);
    accept::connections(S::NAME, S::AUDIENCE, listener, admission, serve).await
}

/// Serves plain HTTP on a Unix socket, until the future is dropped.
pub async fn accept_local<S: HttpHandler>(handler: Rc<S>, options: HttpOptions, listener: Arc<LocalListener>) {
    let serve = |stream, peer: SocketAddr, admitted| {
        let stream = WriteTimeout::new(stream, options.write_timeout);
        let connection = HttpConnection::new(handler.clone(), peer, LocalAddress(peer.ip()), false, admitted);
        let deadline = Instant::now() + HANDSHAKE_TIMEOUT;
        async move { run(pin!(serve_http1(stream, connection.clone())), &connection, deadline).await }
    };
    accept::local_connections(S::NAME, S::AUDIENCE, &listener, &options.admission, serve).await;
}

/// State shared by the requests of one connection.
struct HttpConnection<S> {
    handler: Rc<S>,
    peer: SocketAddr,
    local: LocalAddress,
    secure: bool,
    /// Half open until a request succeeds.
    admitted: RefCell<AdmissionGuard>,
    has_had_request: Cell<bool>,
    /// Requests without a response yet. HTTP/2 can have several.
    pending: Cell<u32>,
}

impl<S> HttpConnection<S> {
    fn new(handler: Rc<S>, peer: SocketAddr, local: LocalAddress, secure: bool, admitted: AdmissionGuard) -> Rc<Self> {
        let admitted = RefCell::new(admitted);
        Rc::new(Self {
            handler,
            peer,
            local,
            secure,
            admitted,
            has_had_request: Cell::new(false),
            pending: Cell::new(0),
        })
    }
}

/// Keeps a half-open connection from being dropped while the handler has one of its requests.
struct PendingRequest<S>(Rc<HttpConnection<S>>);

impl<S> PendingRequest<S> {
    fn new(connection: Rc<HttpConnection<S>>) -> Self {
        connection.has_had_request.set(true);
        connection.pending.set(connection.pending.get() + 1);
        connection.admitted.borrow_mut().set_stage(LoginStage::Busy);
        Self(connection)
    }
}

impl<S> Drop for PendingRequest<S> {
    fn drop(&mut self) {
        let connection = &self.0;
        connection.pending.set(connection.pending.get() - 1);
        if connection.pending.get() == 0 {
            connection.admitted.borrow_mut().set_stage(LoginStage::Talking);
        }
    }
}

async fn serve<S: HttpHandler>(
    handler: Rc<S>,
    options: Rc<HttpOptions>,
    stream: TcpStream,
    peer: SocketAddr,
    mut admitted: AdmissionGuard,
) {
    // Boxed so that the futures of plain connections do not reserve space for TLS state.
    if options.tls.is_some() && !(S::TAKES_PLAIN_REQUESTS && Box::pin(begins_plain(&stream)).await) {
        return Box::pin(serve_encrypted(handler, &options, stream, peer, admitted)).await;
    }
    let Some(local) = local_address(&stream) else { return };
    let deadline = Instant::now() + HANDSHAKE_TIMEOUT;
    let Ok(Ok(())) = Box::pin(timeout_at(deadline, accept::first_byte(&stream, &mut admitted))).await else { return };
    let stream = WriteTimeout::new(stream, options.write_timeout);
    let connection = HttpConnection::new(handler, peer, local, false, admitted);
    run(pin!(serve_http1(stream, connection.clone())), &connection, deadline).await;
}

async fn begins_plain(stream: &TcpStream) -> bool {
    timeout(HANDSHAKE_TIMEOUT, is_plain(stream)).await == Ok(Some(true))
}

async fn serve_encrypted<S: HttpHandler>(
    handler: Rc<S>,
    options: &HttpOptions,
    stream: TcpStream,
    peer: SocketAddr,
    mut admitted: AdmissionGuard,
) {
    let Some(tls) = &options.tls else { return };
    let Some(local) = local_address(&stream) else { return };
    let handshake = async { accept::handshake(tls, redirect_unless_tls(stream).await?, peer, &mut admitted).await };
    let Ok(Some(stream)) = Box::pin(timeout(HANDSHAKE_TIMEOUT, handshake)).await else { return };
    let deadline = Instant::now() + HANDSHAKE_TIMEOUT;
    let is_http2 = stream.get_ref().1.alpn_protocol() == Some(b"h2");
    let stream = WriteTimeout::new(stream, options.write_timeout);
    let connection = HttpConnection::new(handler, peer, local, true, admitted);
    if is_http2 {
        let mut builder = http2::Builder::new(LocalExecutor);
        builder.timer(TokioTimer::new()).keep_alive_interval(HTTP_IDLE).max_concurrent_streams(HTTP2_STREAMS_MAX);
        builder.max_header_list_size(HTTP_HEAD_BYTES_MAX as u32);
        let shared = connection.clone();
        let service = service_fn(move |request| answer(&shared, request));
        run(pin!(builder.serve_connection(TokioIo::new(stream), service)), &connection, deadline).await;
    } else {
        run(pin!(serve_http1(stream, connection.clone())), &connection, deadline).await;
    }
}

/// Runs a connection to its end, or closes it at `deadline` if it has sent no request by then.
async fn run<S: HttpHandler>(
    mut serving: Pin<&mut impl Future<Output = hyper::Result<()>>>,
    connection: &HttpConnection<S>,
    deadline: Instant,
) {
    let peer = connection.peer;
    // Boxed so that a long-lived connection does not keep the timer's space.
    let early_end = Box::pin(timeout_at(deadline, serving.as_mut())).await;
    let ended = match early_end {
        Ok(ended) => ended,
        Err(_) if connection.has_had_request.get() => serving.await,
        Err(_) => return debug!(%peer, "{} connection sent no request", S::NAME),
    };
    if let Err(error) = ended {
        debug!(%peer, "{} connection ended: {error}", S::NAME);
    }
}

fn local_address(stream: &TcpStream) -> Option<LocalAddress> {
    stream.local_addr().ok().map(|address| LocalAddress(address.ip()))
}

/// Serves HTTP/1.1. Not an `async fn`, because that would store the arguments twice.
fn serve_http1<T, S>(stream: T, connection: Rc<HttpConnection<S>>) -> impl Future<Output = hyper::Result<()>>
where
    T: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    S: HttpHandler,
{
    let mut builder = http1::Builder::new();
    builder.timer(TokioTimer::new()).header_read_timeout(HTTP_IDLE).max_buf_size(HTTP_HEAD_BYTES_MAX);
    builder
        .serve_connection(TokioIo::new(stream), service_fn(move |request| answer(&connection, request)))
        .with_upgrades()
}

fn answer<S: HttpHandler>(
    connection: &Rc<HttpConnection<S>>,
    mut request: Request<Incoming>,
) -> impl Future<Output = Result<Response<S::Body>, Infallible>> + use<S> {
    let pending = PendingRequest::new(connection.clone());
    request.extensions_mut().insert(connection.local);
    let has_proxy_token = connection.handler.adopt_proxy_token(&mut request);
    let traceparent = request.headers().get("traceparent").cloned();
    let answer = connection.handler.clone().answer(request, connection.peer, connection.secure);
    let answer = trace::with_caller(traceparent.as_ref().and_then(|value| value.to_str().ok()), answer);
    async move {
        let mut response = answer.await;
        if has_proxy_token {
            // Under `*`, another page of the same site could otherwise read it from the browser's cache.
            response.headers_mut().append(VARY, HeaderValue::from_static("Origin"));
        }
        let connection = &pending.0;
        if !response.status().is_client_error() && !response.status().is_server_error() {
            connection.admitted.borrow_mut().establish();
        }
        if let Some(UpgradedConnection(ended)) = response.extensions().get::<UpgradedConnection>().cloned() {
            let connection = connection.clone();
            spawn_local(async move {
                ended.cancelled().await;
                drop(connection);
            });
        }
        Ok(response)
    }
}

/// Runs the streams of an HTTP/2 connection on this worker.
#[derive(Clone, Copy, Debug)]
struct LocalExecutor;

impl<F> hyper::rt::Executor<F> for LocalExecutor
where
    F: Future + 'static,
    F::Output: 'static,
{
    fn execute(&self, future: F) {
        spawn_local(future);
    }
}
