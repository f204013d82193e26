//! Accepts connections, within bounds, and lets hyper speak HTTP over them on this worker.

use std::cell::RefCell;
use std::convert::Infallible;
use std::future::Future;
use std::io;
use std::net::{SocketAddr, TcpListener as StdListener};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use hyper::body::Incoming;
use hyper::server::conn::{http1, http2};
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;
use tracing::debug;
use weft_cluster::trace;

use super::plain_request::redirect_unless_tls;
use super::write_timeout::WriteTimeout;
use crate::limits::{HANDSHAKE_TIMEOUT, HTTP_HEAD_BYTES_MAX, HTTP_IDLE, HTTP2_STREAMS_MAX};
use crate::worker::accept;
use crate::worker::admission::{Admission, AdmissionGuard};

/// What a server answers over HTTP on one worker.
pub trait HttpHandler: 'static {
    /// The server's name, for people.
    const NAME: &'static str;

    /// What its answers are made of.
    type Body: http_body::Body<Data: Send, Error: Into<Box<dyn std::error::Error + Send + Sync>>> + 'static;

    /// Answers a request. `secure`: it came encrypted.
    fn answer(
        self: Rc<Self>,
        request: Request<Incoming>,
        peer: SocketAddr,
        secure: bool,
    ) -> impl Future<Output = Response<Self::Body>> + 'static;
}

/// How a listener treats its connections. A reload accepts anew, with new options.
pub struct HttpOptions {
    /// Bounds on connections.
    pub admission: Arc<Admission>,
    /// For encrypted connections; without it they are plain.
    pub tls: Option<TlsAcceptor>,
    /// A client that takes nothing for so long is dropped.
    pub write_timeout: Duration,
}

/// Accepts for ever.
pub async fn accept<S: HttpHandler>(handler: Rc<S>, options: HttpOptions, listener: StdListener) -> io::Result<()> {
    let (admission, options) = (options.admission.clone(), Rc::new(options));
    let serve = |stream, peer, admitted| serve(handler.clone(), options.clone(), stream, peer, admitted);
    accept::connections(S::NAME, listener, admission, serve).await
}

/// A connection as its requests know it.
struct HttpConnection<S> {
    handler: Rc<S>,
    peer: SocketAddr,
    secure: bool,
    /// Counts against its address until one of its requests was granted.
    admitted: RefCell<AdmissionGuard>,
}

async fn serve<S: HttpHandler>(
    handler: Rc<S>,
    options: Rc<HttpOptions>,
    stream: TcpStream,
    peer: SocketAddr,
    admitted: AdmissionGuard,
) {
    // What only encrypted connections need is not to weigh on all others.
    if options.tls.is_some() {
        return Box::pin(serve_encrypted(handler, &options, stream, peer, admitted)).await;
    }
    let stream = WriteTimeout::new(stream, options.write_timeout);
    let connection = HttpConnection { handler, peer, secure: false, admitted: RefCell::new(admitted) };
    report::<S>(first(stream, connection).await, peer);
}

async fn serve_encrypted<S: HttpHandler>(
    handler: Rc<S>,
    options: &HttpOptions,
    stream: TcpStream,
    peer: SocketAddr,
    admitted: AdmissionGuard,
) {
    let Some(tls) = &options.tls else { return };
    let handshake = async { accept::handshake(tls, redirect_unless_tls(stream).await?, peer).await };
    let Ok(Some(stream)) = Box::pin(timeout(HANDSHAKE_TIMEOUT, handshake)).await else { return };
    let is_second = stream.get_ref().1.alpn_protocol() == Some(b"h2");
    let stream = WriteTimeout::new(stream, options.write_timeout);
    let connection = HttpConnection { handler, peer, secure: true, admitted: RefCell::new(admitted) };
    if is_second {
        let mut builder = http2::Builder::new(LocalExecutor);
        builder.timer(TokioTimer::new()).keep_alive_interval(HTTP_IDLE).max_concurrent_streams(HTTP2_STREAMS_MAX);
        builder.max_header_list_size(HTTP_HEAD_BYTES_MAX as u32);
        let connection = Rc::new(connection);
        let service = service_fn(move |request| answer(&connection, request));
        report::<S>(builder.serve_connection(TokioIo::new(stream), service).await, peer);
    } else {
        report::<S>(first(stream, connection).await, peer);
    }
}

/// HTTP/1.1. No `async fn`: that would hold what it is given twice.
fn first<T, S>(stream: T, connection: HttpConnection<S>) -> impl Future<Output = hyper::Result<()>>
where
    T: AsyncRead + AsyncWrite + Unpin + 'static,
    S: HttpHandler,
{
    let mut builder = http1::Builder::new();
    builder.timer(TokioTimer::new()).header_read_timeout(HTTP_IDLE).max_buf_size(HTTP_HEAD_BYTES_MAX);
    let connection = Rc::new(connection);
    builder.serve_connection(TokioIo::new(stream), service_fn(move |request| answer(&connection, request)))
}

fn answer<S: HttpHandler>(
    connection: &Rc<HttpConnection<S>>,
    request: Request<Incoming>,
) -> impl Future<Output = Result<Response<S::Body>, Infallible>> + use<S> {
    let connection = connection.clone();
    let traceparent = request.headers().get("traceparent").cloned();
    let answer = connection.handler.clone().answer(request, connection.peer, connection.secure);
    let answer = trace::with_caller(traceparent.as_ref().and_then(|value| value.to_str().ok()), answer);
    async move {
        let response = answer.await;
        if response.status().is_success() || response.status().is_redirection() {
            connection.admitted.borrow_mut().establish();
        }
        Ok(response)
    }
}

fn report<S: HttpHandler>(ended: hyper::Result<()>, peer: SocketAddr) {
    if let Err(error) = ended {
        debug!(%peer, "{} connection ended: {error}", S::NAME);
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
        actix_rt::spawn(future);
    }
}
