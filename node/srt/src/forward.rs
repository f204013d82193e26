//! Forwards a stream as MPEG-TS to another server, which this node calls.

use std::convert::Infallible;
use std::future::{pending, poll_fn};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use weft_cluster::{Subscription, TrackTolerance};
use weft_media::egress::ts::TsReader;
use weft_proto::media::Codec;
use weft_proto::srt::{BandwidthOptions, Caller, CallerOptions, SrtConnection, SrtDirection, SrtStats, SrtUrlOptions};
use weft_proto::time::Now;
use weft_proto::ts::carries;
use weft_serve::forward::{ForwardClient, ForwardContext, ForwardEnd, LinkReport};
use weft_serve::io::worker::udp::{Datagram, UdpInbox, canonical};
use weft_serve::session::reading::Reading;

use super::config;
use super::crypto::AwsLcCrypto;
use super::outlet::Outlet;
use super::server::SrtServer;
use super::source::{ADDRESS_TIMEOUT, open, resolve};

const NO_HANDSHAKE: &str = "no response to the SRT handshake";

/// How often the statistics reach the API.
const REPORT_INTERVAL: Duration = Duration::from_millis(500);

impl ForwardClient for SrtServer {
    fn accepts_audio(&self, codec: &Codec) -> bool {
        carries(codec)
    }

    fn accepts_other(&self, codec: &Codec) -> bool {
        carries(codec)
    }

    fn tolerance(&self) -> TrackTolerance {
        TrackTolerance::Codec
    }

    fn is_multitrack(&self) -> bool {
        true
    }

    fn forward<'a>(
        &'a self,
        forward: &'a ForwardContext,
        subscription: Subscription,
    ) -> LocalBoxFuture<'a, ForwardEnd> {
        Box::pin(run(self, forward, subscription).map(|Err(end)| end))
    }
}

async fn run(
    server: &SrtServer,
    forward: &ForwardContext,
    subscription: Subscription,
) -> Result<Infallible, ForwardEnd> {
    let url = SrtUrlOptions::parse(&forward.url).map_err(|error| ForwardEnd::Server(error.to_string()))?;
    if url.is_listener {
        return Err(ForwardEnd::Server("a forward cannot listen: remove `mode`, or use `srtPathPorts`".into()));
    }
    let keys = &forward.config.path(&forward.path).ok_or(ForwardEnd::Stopped)?.1.protocol_keys;
    let mut link = config::link_options(keys, SrtDirection::Send, forward.config.udp_max_payload_size);
    // The path's passphrase is for its own readers.
    link.passphrase.clone_from(&url.passphrase);
    link.latency = url.latency.unwrap_or(link.latency);
    let mut sender = SrtSender {
        forward,
        idle_timeout: config::idle_timeout(keys, forward.config.read_timeout),
        bandwidth: config::bandwidth(keys, url.bandwidth),
        muxed: forward.ts_reader(&server.egresses, &subscription),
        reading: Reading::new(subscription, &forward.worker),
    };
    let mut addresses = forward.dialer().step("resolving the host", resolve(&url)).await?.into_iter().peekable();
    while let Some(address) = addresses.next() {
        let options = CallerOptions { link: link.clone(), stream_id: url.stream_id.clone(), key_bytes: url.key_bytes };
        let limit = if addresses.peek().is_some() { ADDRESS_TIMEOUT } else { forward.config.read_timeout };
        match sender.send_to(canonical(address), options, limit).await {
            Err(ForwardEnd::TimedOut(NO_HANDSHAKE)) => {}
            ended => return ended,
        }
    }
    Err(ForwardEnd::TimedOut(NO_HANDSHAKE))
}

struct SrtSender<'a> {
    forward: &'a ForwardContext,
    idle_timeout: Duration,
    bandwidth: BandwidthOptions,
    muxed: TsReader,
    reading: Reading,
}

/// The socket of one call.
struct CallSocket<'a> {
    outlet: Outlet,
    inbox: &'a UdpInbox<()>,
    received: Vec<Datagram<()>>,
}

impl SrtSender<'_> {
    /// Calls one address, which has `limit` to answer, and sends the stream.
    async fn send_to(
        &mut self,
        server: SocketAddr,
        options: CallerOptions,
        limit: Duration,
    ) -> Result<Infallible, ForwardEnd> {
        let any = if server.is_ipv4() { IpAddr::from(Ipv4Addr::UNSPECIFIED) } else { Ipv6Addr::UNSPECIFIED.into() };
        let port =
            open("SRT forward", (any, 0).into(), None).await.map_err(|error| ForwardEnd::Server(error.to_string()))?;
        let inbox = UdpInbox::default();
        let receiving = async {
            let route = |peer, _, datagram: &[u8]| {
                if peer == server {
                    inbox.deliver((), datagram);
                }
            };
            port.receive(route).await;
            pending().await
        };
        let mut socket =
            CallSocket { outlet: Outlet::new(port.clone(), None, server), inbox: &inbox, received: Vec::new() };
        let sending = async {
            let mut dialer = self.forward.dialer();
            dialer.timeout = limit;
            let mut link = dialer.step(NO_HANDSHAKE, self.call(&mut socket, options)).await?;
            link.set_bandwidth(self.bandwidth);
            let ended = self.send(&mut socket, &mut link).await;
            socket.outlet.close(&mut link, self.forward.clock.now());
            ended
        };
        tokio::select! {
            ended = sending => ended,
            never = receiving => never,
        }
    }

    async fn call(&self, socket: &mut CallSocket<'_>, options: CallerOptions) -> Result<SrtConnection, ForwardEnd> {
        let clock = self.forward.clock;
        let mut caller = Caller::new(options, socket.outlet.peer.ip(), &AwsLcCrypto, clock.now());
        let refused = |rejection| ForwardEnd::Server(format!("the server refused the call: {rejection}"));
        loop {
            if let Some(handshake) = caller.poll_transmit(clock.now()) {
                socket.outlet.send(&handshake);
            }
            socket.receive(self.forward, caller.next_timeout()).await;
            for datagram in socket.received.drain(..) {
                if let Some(link) = caller.handle_datagram(&datagram.bytes, clock.now()).map_err(refused)? {
                    return Ok(link);
                }
            }
        }
    }

    async fn send(&mut self, socket: &mut CallSocket<'_>, link: &mut SrtConnection) -> Result<Infallible, ForwardEnd> {
        let (forward, clock) = (self.forward, self.forward.clock);
        let mut report_at = clock.now();
        loop {
            if clock.now() >= report_at {
                let SrtStats { lost, dropped, queued_span, .. } = link.stats();
                forward.report_link(LinkReport {
                    packets_lost: lost.packets,
                    packets_dropped: dropped.packets,
                    queued: queued_span,
                });
                report_at = clock.now().after(REPORT_INTERVAL);
            }
            socket.received.drain(..).for_each(|datagram| link.handle_datagram(&datagram.bytes, clock.now()));
            if link.is_closed() {
                return Err(ForwardEnd::Closed);
            }
            if clock.now().since(link.heard_at()) > self.idle_timeout {
                return Err(ForwardEnd::TimedOut("no packets from the server"));
            }
            let transmit = poll_fn(|cx| socket.outlet.poll_send(link, clock.now(), cx).map_err(ForwardEnd::from));
            forward.dialer().step("the socket takes no packets", transmit).await?;
            forward.count_sent(std::mem::take(&mut socket.outlet.sent_bytes));
            tokio::select! {
                () = socket.receive(forward, link.next_timeout()) => {}
                batch = forward.next_batch(&mut self.reading), if !link.is_backlogged() => {
                    for delivery in &batch? {
                        let Some(packets) = self.muxed.packets(delivery) else { continue };
                        link.send(&packets, delivery.entry.dts_micros, clock.now());
                        self.reading.subscription.count_sent(packets.len());
                    }
                }
            }
        }
    }
}

impl CallSocket<'_> {
    /// Waits for datagrams, at most until `deadline`. Cancel safe.
    async fn receive(&mut self, forward: &ForwardContext, deadline: Now) {
        let received = poll_fn(|cx| self.inbox.poll(cx, &mut self.received));
        let _ = tokio::time::timeout_at(forward.clock.instant(deadline).into(), received).await;
    }
}
