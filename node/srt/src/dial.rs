//! Calls another server, for a source or a forward.

use std::future::{pending, poll_fn};
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::rc::Rc;
use std::time::Duration;

use tokio::net::lookup_host;
use weft_cluster::Clock;
use weft_cluster::task::spawn_blocking;
use weft_proto::srt::{Caller, CallerOptions, LinkOptions, SrtConnection, SrtUrlOptions};
use weft_serve::io::worker::bind::{self, PortSharing};
use weft_serve::io::worker::udp::{UdpInbox, UdpPort, canonical};
use weft_serve::pull::{Dialer, SourceEnd};

use super::crypto::AwsLcCrypto;
use super::outlet::Outlet;

/// How long each address of a server may take to answer while others are left to try.
const ADDRESS_TIMEOUT: Duration = Duration::from_secs(2);

const NO_HANDSHAKE: &str = "no response to the SRT handshake";

/// The settings of a call.
pub(super) struct CallRequest<'a> {
    pub(super) url: &'a SrtUrlOptions,
    pub(super) link: LinkOptions,
    pub(super) dialer: Dialer<'a>,
    pub(super) clock: Clock,
    pub(super) read_buffer_bytes: Option<usize>,
}

/// A call that the server has accepted. The caller must receive on `port` from now on.
pub(super) struct AcceptedCall {
    pub(super) port: Rc<UdpPort>,
    pub(super) server: SocketAddr,
    pub(super) link: SrtConnection,
}

impl CallRequest<'_> {
    /// Tries each address of the host until one responds.
    pub(super) async fn dial(self) -> Result<AcceptedCall, SourceEnd> {
        let mut addresses = self.dialer.step("resolving the host", resolve(self.url)).await?.into_iter().peekable();
        let mut failure = SourceEnd::Server("the host has no address".into());
        while let Some(server) = addresses.next().map(canonical) {
            let any = if server.is_ipv4() { IpAddr::from(Ipv4Addr::UNSPECIFIED) } else { Ipv6Addr::UNSPECIFIED.into() };
            let port = match open("SRT caller", (any, 0).into(), self.read_buffer_bytes).await {
                Ok(port) => port,
                Err(error) => {
                    failure = SourceEnd::Server(error.to_string());
                    continue;
                }
            };
            let timeout = if addresses.peek().is_some() { ADDRESS_TIMEOUT } else { self.dialer.timeout };
            match (Dialer { timeout, ..self.dialer }).step(NO_HANDSHAKE, self.handshake(&port, server)).await {
                Err(end @ SourceEnd::TimedOut(_)) => {
                    // The failure then counts as one of connecting, which another node may be able to do.
                    self.dialer.status.inspect(|status| status.connecting());
                    failure = end;
                }
                link => {
                    self.dialer.status.inspect(|status| status.connected());
                    return Ok(AcceptedCall { link: link?, port, server });
                }
            }
        }
        Err(failure)
    }

    async fn handshake(&self, port: &Rc<UdpPort>, server: SocketAddr) -> Result<SrtConnection, SourceEnd> {
        let Self { url, link, clock, .. } = self;
        let options = CallerOptions { link: link.clone(), stream_id: url.stream_id.clone(), key_bytes: url.key_bytes };
        let mut caller = Caller::new(options, server.ip(), &AwsLcCrypto, clock.now());
        let refused = |rejection| SourceEnd::Server(format!("the server refused the call: {rejection}"));
        let inbox = UdpInbox::default();
        let calling = async {
            let mut received = Vec::new();
            loop {
                if let Some(handshake) = caller.poll_transmit(clock.now()) {
                    Outlet::new(port.clone(), None, server).send(&handshake);
                }
                let arrival = poll_fn(|cx| inbox.poll(cx, &mut received));
                let _ = tokio::time::timeout_at(clock.instant(caller.next_timeout()).into(), arrival).await;
                let mut datagrams = received.drain(..);
                while let Some(datagram) = datagrams.next() {
                    if let Some(mut link) = caller.handle_datagram(&datagram.bytes, clock.now()).map_err(refused)? {
                        datagrams.for_each(|datagram| link.handle_datagram(&datagram.bytes, clock.now()));
                        return Ok(link);
                    }
                }
            }
        };
        // The inbox is emptied before the socket is read again, so nothing is left in it.
        tokio::select! {
            biased;
            link = calling => link,
            never = receive_from(port, server, &inbox) => never,
        }
    }
}

/// Passes the server's datagrams to an inbox. Never returns.
pub(super) async fn receive_from<T>(port: &UdpPort, server: SocketAddr, inbox: &UdpInbox<()>) -> T {
    let route = |peer, _, datagram: &[u8]| {
        if peer == server {
            inbox.deliver((), datagram);
        }
    };
    port.receive(route).await;
    pending().await
}

pub(super) async fn resolve(url: &SrtUrlOptions) -> Result<Vec<SocketAddr>, SourceEnd> {
    if url.host.is_empty() {
        return Ok(vec![(Ipv6Addr::UNSPECIFIED, url.port).into(), (Ipv4Addr::UNSPECIFIED, url.port).into()]);
    }
    let found = lookup_host((url.host.as_str(), url.port)).await;
    Ok(found.map_err(|error| SourceEnd::Connect { host: format!("{}:{}", url.host, url.port), error })?.collect())
}

pub(super) async fn open(
    what: &'static str,
    address: SocketAddr,
    read_buffer_bytes: Option<usize>,
) -> Result<Rc<UdpPort>, bind::BindError> {
    // Naming the holder of a taken port reads many files.
    let bound = spawn_blocking(move || bind::udp(what, address, 1, read_buffer_bytes, PortSharing::Exclusive));
    let socket = bound.await.map_err(|error| bind::BindError::Other { what, address, error: error.into() })??.pop();
    let port = socket.ok_or_else(|| io::ErrorKind::NotFound.into()).and_then(UdpPort::new);
    port.map(Rc::new).map_err(|error| bind::BindError::Other { what, address, error })
}
