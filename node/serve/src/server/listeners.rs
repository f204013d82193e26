//! A server's sockets on one worker, and the tasks that serve them until the next reload.

use std::io;
use std::net::{SocketAddr, UdpSocket};
use std::rc::Rc;
use std::sync::{Arc, Weak};
use std::time::Duration;

use axum::body::Body;
use axum::http::{Request, Response};
use socket2::Socket;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio_rustls::TlsAcceptor;
use tracing::{debug, error};
use weft_cluster::task::spawn_local;
use weft_config::Listener;

use crate::http::{PlayerLink, PlayerProtocol};
use crate::io::worker::accept;
use crate::io::worker::accept::{ListenSocket, SocketFate};
use crate::io::worker::admission::{AdmissionGuard, PortAudience};
use crate::io::worker::proxy_protocol::ProxyRules;
use crate::io::worker::udp::UdpPort;
use crate::session::Services;
use crate::session::stream_loop::{Accepted, StreamLoop, StreamSession};

/// How often a socket from an older configuration checks whether sessions still use it.
const RELEASE_POLL: Duration = Duration::from_secs(1);

/// Dropping this ends the tasks spawned by its [`Listeners`]. Sessions are not affected. Drop the
/// [`Sockets`](super::Sockets) first, so that the tasks can tell which of them close.
#[derive(Debug, Default)]
pub struct Generation(watch::Sender<()>);

/// One worker's handle to a bound address.
pub(super) struct WorkerSocket {
    pub(super) declared: Listener,
    pub(super) socket: Socket,
    /// Alive while a configuration uses the address.
    pub(super) bound: Weak<[Socket]>,
}

/// One worker's sockets, indexed by configuration key. Methods do nothing for a key whose listener is not open.
pub struct Listeners {
    sockets: Vec<WorkerSocket>,
    tls: Option<TlsAcceptor>,
    trusted_proxies: Arc<ProxyRules>,
    write_timeout: Duration,
    generation: watch::Receiver<()>,
}

impl Listeners {
    pub(super) fn new(
        sockets: Vec<WorkerSocket>,
        tls: Option<TlsAcceptor>,
        trusted_proxies: Arc<ProxyRules>,
        write_timeout: Duration,
        generation: &Generation,
    ) -> Self {
        Self { sockets, tls, trusted_proxies, write_timeout, generation: generation.0.subscribe() }
    }

    /// Whether there are no sockets, which means that the server is disabled.
    pub const fn is_empty(&self) -> bool {
        self.sockets.is_empty()
    }

    /// Whether a socket for `key` is left. A key with several addresses has one for each.
    pub fn has(&self, key: &str) -> bool {
        self.sockets.iter().any(|socket| socket.declared.key == key)
    }

    /// The server's certificate, if it has an encrypted listener.
    pub const fn tls(&self) -> Option<&TlsAcceptor> {
        self.tls.as_ref()
    }

    /// The `writeTimeout` of this configuration, which [`Services`] may not have yet when a server starts listening.
    pub const fn write_timeout(&self) -> Duration {
        self.write_timeout
    }

    /// Runs a task until the next reload.
    pub fn spawn(&self, task: impl Future<Output = ()> + 'static) {
        spawn_local(until_reload(self.generation.clone(), task));
    }

    /// Answers the player's requests that other ports pass on, while the listener of `key` is open. Call it before
    /// [`Self::accept`] takes that.
    pub fn accept_passed<F: Future<Output = Response<Body>> + 'static>(
        &self,
        key: &str,
        (player, protocol): (&PlayerLink, &'static PlayerProtocol),
        answer: impl Fn(Request<Body>, SocketAddr) -> F + 'static,
    ) {
        let address = |own: &WorkerSocket| own.socket.local_addr().ok()?.as_socket();
        if let Some(address) = self.sockets.iter().find(|socket| socket.declared.key == key).and_then(address) {
            self.spawn(player.serve(protocol, address.ip(), answer));
        }
    }

    /// Runs an accept loop on a TCP listener.
    pub fn accept<F>(&mut self, key: &str, accept: impl FnOnce(ListenSocket) -> F)
    where
        F: Future<Output = io::Result<()>> + 'static,
    {
        if let Some((declared, socket)) = self.take_tcp(key) {
            spawn_local(logging_failure(declared.name, accept(socket)));
        }
    }

    /// Runs a session in a [`StreamLoop`] for each connection, after admission, the PROXY header and the TLS handshake.
    pub fn accept_sessions<S: StreamSession>(
        &mut self,
        key: &str,
        services: &Services,
        open: impl Fn(Accepted) -> S + 'static,
    ) {
        let Some((declared, socket)) = self.take_tcp(key) else { return };
        let tls = self.tls.clone().filter(|_| declared.is_encrypted);
        let acceptor = Rc::new(SessionAcceptor { tls, trusted_proxies: self.trusted_proxies.clone(), open });
        let serve = move |stream, peer, admitted| acceptor.clone().serve(stream, peer, admitted);
        let accepting =
            accept::connections(declared.name, PortAudience::Public, socket, services.admission.clone(), serve);
        spawn_local(logging_failure(declared.name, accepting));
    }

    /// Opens a UDP port and runs `receive` on it until the next reload, and beyond that while sessions hold the port,
    /// because the kernel may keep delivering to the old socket.
    ///
    /// Two tasks may therefore receive on one address for a while, so keep the peer table in the server, not in
    /// `receive`. A protocol whose sessions start with a datagram accepts new ones only at the address of its current
    /// [`Sockets`](super::Sockets::local_addr).
    pub fn receive(
        &mut self,
        key: &str,
        open: impl FnOnce(UdpSocket) -> io::Result<UdpPort>,
        receive: impl AsyncFnOnce(&Rc<UdpPort>) + 'static,
    ) -> Option<Rc<UdpPort>> {
        let WorkerSocket { declared, socket, .. } = self.take(key)?;
        let port = Rc::new(open(socket.into()).inspect_err(|error| error!("{}: {error}", declared.name)).ok()?);
        let (own, generation) = (port.clone(), self.generation.clone());
        spawn_local(async move {
            let released = async {
                until_reload(generation, std::future::pending()).await;
                while Rc::strong_count(&own) > 1 {
                    tokio::time::sleep(RELEASE_POLL).await;
                }
            };
            tokio::select! {
                () = receive(&own) => {}
                () = released => {}
            }
        });
        Some(port)
    }

    /// Takes a UDP socket for a library that runs it. An earlier configuration may have given out the same one.
    pub fn take_udp(&mut self, key: &str) -> Option<UdpSocket> {
        self.take(key).map(|taken| taken.socket.into())
    }

    fn take_tcp(&mut self, key: &str) -> Option<(Listener, ListenSocket)> {
        let WorkerSocket { declared, socket, bound } = self.take(key)?;
        let generation = self.generation.clone();
        let reloaded = Box::pin(async move {
            until_reload(generation, std::future::pending()).await;
            if bound.strong_count() > 0 { SocketFate::Kept } else { SocketFate::Closed }
        });
        Some((declared, ListenSocket { listener: socket.into(), reloaded }))
    }

    fn take(&mut self, key: &str) -> Option<WorkerSocket> {
        let at = self.sockets.iter().position(|socket| socket.declared.key == key)?;
        Some(self.sockets.swap_remove(at))
    }
}

/// Sets up an accepted connection and runs its session.
struct SessionAcceptor<F> {
    tls: Option<TlsAcceptor>,
    trusted_proxies: Arc<ProxyRules>,
    open: F,
}

impl<S: StreamSession, F: Fn(Accepted) -> S> SessionAcceptor<F> {
    async fn serve(self: Rc<Self>, mut stream: TcpStream, peer: SocketAddr, mut admitted: AdmissionGuard) {
        let is_proxied = self.trusted_proxies.trusts(peer);
        let peer = match self.trusted_proxies.client(&mut stream, peer).await {
            Ok(client) => client,
            Err(error) => return debug!(%peer, "invalid PROXY protocol header: {error}"),
        };
        let Ok(local) = stream.local_addr() else { return };
        let accepted = Accepted {
            peer,
            is_proxied,
            local_ip: local.ip(),
            local_port: local.port(),
            is_encrypted: self.tls.is_some(),
        };
        if let Some(tls) = &self.tls {
            // Boxed so that the futures of plain connections do not reserve space for a handshake.
            let handshake = async { accept::handshake(tls, stream, peer, &mut admitted).await.map(tokio::io::split) };
            let Some((reader, writer)) = Box::pin(handshake).await else { return };
            StreamLoop::new((self.open)(accepted), admitted, reader, writer).run().await;
        } else {
            let (reader, writer) = stream.split();
            StreamLoop::new((self.open)(accepted), admitted, reader, writer).with_socket(AsRef::as_ref).run().await;
        }
    }
}

async fn until_reload(mut generation: watch::Receiver<()>, task: impl Future<Output = ()>) {
    tokio::select! {
        () = task => {}
        // Nothing is ever sent: this returns when the sender is dropped.
        _ = generation.changed() => {}
    }
}

async fn logging_failure(name: &'static str, accepting: impl Future<Output = io::Result<()>>) {
    if let Err(error) = accepting.await {
        error!("{name}: {error}");
    }
}
