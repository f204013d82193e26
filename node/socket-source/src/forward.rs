//! Forwards a stream as MPEG-TS in UDP datagrams, to one address or to a multicast group.

use std::convert::Infallible;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs};

use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use socket2::{Domain, Socket, Type};
use tokio::net::UdpSocket;
use tokio::time::sleep_until;
use url::Url;
use weft_cluster::task::spawn_blocking;
use weft_cluster::{Subscription, TrackTolerance};
use weft_config::protocols::socket_source::UdpDestination;
use weft_media::egress::ts::{TsEgresses, TsReader};
use weft_proto::media::Codec;
use weft_proto::ts::carries;
use weft_serve::forward::{ForwardClient, ForwardContext, ForwardEnd};
use weft_serve::session::reading::Reading;

use super::pacer::DatagramPacer;
use super::socket::find_interface;

/// The TTL of multicast, as in ffmpeg. The system's default of 1 would cross no router.
const MULTICAST_TTL: u8 = 16;

/// The client for `udp://` destinations.
#[derive(Default)]
pub(super) struct UdpForwarder(TsEgresses);

impl ForwardClient for UdpForwarder {
    fn accepts_audio(&self, codec: &Codec) -> bool {
        carries(codec)
    }

    fn accepts_other(&self, codec: &Codec) -> bool {
        carries(codec)
    }

    fn tolerance(&self) -> TrackTolerance {
        TrackTolerance::Codec
    }

    fn sends_transport_stream(&self) -> bool {
        true
    }

    fn is_multitrack(&self) -> bool {
        true
    }

    fn forward<'a>(
        &'a self,
        forward: &'a ForwardContext,
        subscription: Subscription,
    ) -> LocalBoxFuture<'a, ForwardEnd> {
        let muxed = forward.ts_reader(&self.0, &subscription);
        Box::pin(run(forward, Reading::new(subscription, &forward.worker), muxed).map(|Err(end)| end))
    }
}

async fn run(forward: &ForwardContext, mut reading: Reading, mut muxed: TsReader) -> Result<Infallible, ForwardEnd> {
    let url = Url::parse(&forward.url).map_err(|error| error.to_string());
    let destination = url.and_then(|url| UdpDestination::of(&url)).map_err(ForwardEnd::Server)?;
    let host = format!("{}:{}", destination.host, destination.port);
    let opened = async {
        // Resolving a name and listing the interfaces may block.
        let opened = spawn_blocking(move || open(&destination)).await.map_err(io::Error::from)?;
        opened.map_err(|error| ForwardEnd::Connect { host, error })
    };
    let (socket, target) = forward.dialer().step("resolving the host", opened).await?;
    let (socket, clock, mut pacer) = (UdpSocket::from_std(socket)?, forward.clock, DatagramPacer::default());
    loop {
        while let Some(datagram) = pacer.pop(clock.now()) {
            forward.count_sent(socket.send_to(&datagram, target).await?);
        }
        let due = pacer.next_timeout();
        tokio::select! {
            () = sleep_until(clock.instant(due.unwrap_or_default()).into()), if due.is_some() => {}
            batch = forward.next_batch(&mut reading) => {
                for packets in batch?.iter().filter_map(|delivery| muxed.packets(delivery)) {
                    reading.subscription.count_sent(packets.len());
                    pacer.push(&packets, clock.now());
                }
            }
        }
    }
}

/// The socket is not connected, because a receiver that is not listening yet is no error.
fn open(destination: &UdpDestination) -> io::Result<(std::net::UdpSocket, SocketAddr)> {
    let target = (destination.host.as_str(), destination.port).to_socket_addrs()?.min_by_key(SocketAddr::is_ipv6);
    let target = target.ok_or_else(|| io::Error::other("the name has no address"))?;
    let interface = destination.interface.as_deref().map(|name| find_interface(name, target.ip())).transpose()?;
    let socket = Socket::new(Domain::for_address(target), Type::DGRAM, None)?;
    socket.set_nonblocking(true)?;
    let any = if target.is_ipv4() { IpAddr::from(Ipv4Addr::UNSPECIFIED) } else { Ipv6Addr::UNSPECIFIED.into() };
    let local = interface.map(|(address, _)| address).filter(IpAddr::is_ipv4).unwrap_or(any);
    socket.bind(&SocketAddr::new(local, 0).into())?;
    let multicast_ttl = destination.ttl.unwrap_or(MULTICAST_TTL).into();
    match (local, target.ip().is_multicast(), destination.ttl) {
        (IpAddr::V4(local), true, _) => {
            socket.set_multicast_ttl_v4(multicast_ttl).and(socket.set_multicast_if_v4(&local))?;
        }
        (IpAddr::V6(_), true, _) => {
            socket.set_multicast_hops_v6(multicast_ttl)?;
            socket.set_multicast_if_v6(interface.map_or(0, |(_, index)| index))?;
        }
        (IpAddr::V4(_), false, Some(ttl)) => socket.set_ttl_v4(ttl.into())?,
        (IpAddr::V6(_), false, Some(ttl)) => socket.set_unicast_hops_v6(ttl.into())?,
        (_, false, None) => {}
    }
    Ok((socket.into(), target))
}
