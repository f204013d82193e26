//! Listening sockets that survive a reload. A socket whose address is unchanged stays bound and keeps its accept queue;
//! the next generation of accept tasks gets a duplicate of its descriptor.

use std::io;
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf, absolute};
use std::sync::Arc;
use std::time::Duration;

use rustls::ServerConfig;
use socket2::Socket;
use tracing::{info, warn};
use weft_base::sys::local_socket::LocalListener;
use weft_config::network::IpRange;
use weft_config::section::Declaration;
use weft_config::value::Address;
use weft_config::{Config, Listener};

use super::listeners::WorkerSocket;
use super::tls::Certificate;
use super::{Generation, Listeners, ServedCertificates, ServerError};
use crate::io::worker::bind::{self, BindError, PortSharing};
use crate::io::worker::proxy_protocol::ProxyRules;

/// One server's bound sockets, certificate and listener settings.
#[derive(Default)]
pub struct Sockets {
    bound: Vec<BoundListener>,
    /// The Unix socket, with its absolute path.
    local: Option<(PathBuf, Arc<LocalListener>)>,
    taken: Vec<TakenPort>,
    certificate: Option<Certificate>,
    served: Arc<ServedCertificates>,
    trusted_proxies: Arc<ProxyRules>,
    write_timeout: Duration,
}

/// An optional listener that is off.
#[derive(Clone, Debug)]
pub struct TakenPort {
    /// The listener.
    pub declared: Listener,
    /// Says who has its port.
    pub holder: String,
}

/// One address with a socket for each worker.
struct BoundListener {
    declared: Listener,
    /// Keeps the address bound and its accept queue intact across generations.
    sockets: Arc<[Socket]>,
    /// Duplicates for the next generation's tasks, one per worker. Created during the fallible phase.
    copies: Vec<Socket>,
}

impl Sockets {
    /// Creates an empty set. Listeners opened from it keep their certificates in `served`.
    pub fn unbound(served: Arc<ServedCertificates>) -> Self {
        Self { served, ..Self::default() }
    }

    /// Returns the sockets for a new declaration, binding any missing ones and reloading the certificate.
    pub fn reopen(&self, declared: Declaration, config: &Config, workers: usize) -> Result<Self, ServerError> {
        let encrypted = declared.listeners.iter().find(|listener| listener.is_encrypted);
        let files = declared.certificate.as_ref().filter(|files| !config.is_replaced_by_acme(files));
        let certificate =
            encrypted.map(|listener| Certificate::load(listener, files, config, &self.served)).transpose()?;
        let mut bound = Vec::new();
        let mut taken = Vec::new();
        for listener in declared.listeners {
            match self.open(listener, config, workers)? {
                Ok(open) => bound.push(open),
                Err(port) => taken.push(port),
            }
        }
        let trusted_proxies = declared.trusted_proxies.map(ProxyRules::new).unwrap_or_default().into();
        Ok(Self {
            bound,
            taken,
            local: declared.socket_file.map(|file| self.keep_or_bind_local(&file)).transpose()?,
            certificate,
            served: self.served.clone(),
            trusted_proxies,
            write_timeout: config.write_timeout,
        })
    }

    /// The bound address of the listener for `key`, if it is open.
    pub fn local_addr(&self, key: &str) -> Option<SocketAddr> {
        self.local_addrs(key).next()
    }

    /// The bound addresses of a key that may declare several listeners.
    pub fn local_addrs(&self, key: &str) -> impl Iterator<Item = SocketAddr> {
        self.bound.iter().filter(move |bound| bound.declared.key == key).filter_map(BoundListener::local_addr)
    }

    /// The Unix socket and its file, if the server has one.
    pub fn local_socket(&self) -> Option<(&Path, &Arc<LocalListener>)> {
        self.local.as_ref().map(|(file, listener)| (file.as_path(), listener))
    }

    /// The optional listeners whose port is taken.
    pub fn taken(&self) -> &[TakenPort] {
        &self.taken
    }

    /// The TLS settings with the server's certificate, if it declares an encrypted listener.
    pub fn tls_config(&self) -> Option<Arc<ServerConfig>> {
        self.certificate.as_ref().map(|certificate| certificate.acceptor().config().clone())
    }

    /// The proxies trusted to report the client's address.
    pub fn trusted_proxies(&self) -> &[IpRange] {
        &self.trusted_proxies.ranges
    }

    /// Logs the listening addresses.
    pub fn announce(&self) {
        if let Some((file, _)) = &self.local {
            info!(file = %file.display(), "API listening");
        }
        for bound in &self.bound {
            if let Some(address) = bound.local_addr() {
                let transport = if bound.declared.is_udp { "UDP" } else { "TCP" };
                info!(%address, transport, "{} listening", bound.declared.name);
            }
        }
    }

    /// Takes the sockets for the next worker.
    pub fn take_listeners(&mut self, generation: &Generation) -> Listeners {
        let sockets = self.bound.iter_mut().filter_map(BoundListener::take_copy);
        let tls = self.certificate.as_ref().map(Certificate::acceptor);
        Listeners::new(sockets.collect(), tls, self.trusted_proxies.clone(), self.write_timeout, generation)
    }

    /// The listener that `next` continues: the one with its key, and with its port if the key has several.
    fn find(&self, next: &Listener) -> Option<&BoundListener> {
        let same_key = self.bound.iter().filter(|bound| bound.declared.key == next.key);
        same_key.min_by_key(|bound| bound.declared.address.port != next.address.port)
    }

    /// The inner error is for an optional listener, and has been logged.
    fn open(
        &self,
        declared: Listener,
        config: &Config,
        workers: usize,
    ) -> Result<Result<BoundListener, TakenPort>, ServerError> {
        let Listener { key, name, is_optional, .. } = declared;
        if !is_optional {
            return self.keep_or_bind(declared, config, workers).map(Ok);
        }
        // The node's other listeners may not be bound yet, but they have priority.
        let holder = match config.listeners().iter().find(|other| declared.clashes_with(other)) {
            Some(other) => format!("`{}` uses port {}", other.key, other.address.port),
            None => match self.keep_or_bind(declared.clone(), config, workers) {
                Err(ServerError::Bind(BindError::Taken { holder, .. })) => holder,
                bound => return bound.map(Ok),
            },
        };
        warn!("{name} is off because its port is taken: {holder}; set `{key}` to a free port");
        Ok(Err(TakenPort { declared, holder }))
    }

    fn keep_or_bind_local(&self, file: &Path) -> Result<(PathBuf, Arc<LocalListener>), ServerError> {
        let failed = |error| ServerError::Socket { file: file.to_owned(), error };
        let whole = absolute(file).map_err(failed)?;
        let listener = match &self.local {
            Some((old, listener)) if *old == whole => listener.clone(),
            _ => Arc::new(LocalListener::bind_for_group(whole.clone()).map_err(failed)?),
        };
        Ok((whole, listener))
    }

    fn keep_or_bind(&self, declared: Listener, config: &Config, workers: usize) -> Result<BoundListener, ServerError> {
        let (what, address) = (declared.name, &declared.address);
        let bind = |at, holders| -> Result<Arc<[Socket]>, ServerError> {
            Ok(if declared.is_udp {
                bind::udp(what, at, workers, config.udp_read_buffer_size, holders)?
                    .into_iter()
                    .map(Socket::from)
                    .collect()
            } else {
                bind::tcp(what, at, workers, holders)?.into_iter().map(Socket::from).collect()
            })
        };
        let sockets = match self.find(&declared) {
            Some(old) if old.declared.address == *address => old.sockets.clone(),
            old => {
                let resolved = resolve(what, address)?;
                match old.and_then(|old| Some((old, old.local_addr()?))) {
                    // The same address, spelled differently.
                    Some((old, local)) if local == resolved => old.sockets.clone(),
                    // Bind the new sockets before closing the old ones, so that the port never stops accepting.
                    Some((_, local)) if local.port() == resolved.port() => bind(resolved, PortSharing::SameProcess)?,
                    _ => bind(resolved, PortSharing::Exclusive)?,
                }
            }
        };
        let copies = sockets.iter().map(bind::duplicate).collect::<io::Result<_>>();
        let copies = copies.map_err(|error| ServerError::Address { what, address: address.clone(), error })?;
        Ok(BoundListener { declared, sockets, copies })
    }
}

impl BoundListener {
    fn take_copy(&mut self) -> Option<WorkerSocket> {
        let socket = self.copies.pop()?;
        Some(WorkerSocket { declared: self.declared.clone(), socket, bound: Arc::downgrade(&self.sockets) })
    }

    fn local_addr(&self) -> Option<SocketAddr> {
        self.sockets.first()?.local_addr().ok()?.as_socket()
    }
}

/// Resolves the address to bind. On a machine without IPv6, the wildcard address falls back to IPv4.
pub fn resolve(what: &'static str, address: &Address) -> Result<SocketAddr, ServerError> {
    let resolved = address.resolve().map_err(|error| ServerError::Address { what, address: address.clone(), error })?;
    let all = resolved.ip().is_unspecified() && resolved.is_ipv6();
    if all && TcpListener::bind("[::]:0").is_err() {
        return Ok(SocketAddr::from(([0, 0, 0, 0], resolved.port())));
    }
    Ok(resolved)
}
