//! Forwards a stream as MPEG-TS to another server, which this node calls.

use std::convert::Infallible;
use std::future::poll_fn;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use weft_cluster::{Subscription, TrackTolerance};
use weft_media::egress::ts::TsReader;
use weft_proto::media::Codec;
use weft_proto::srt::{SrtConnection, SrtDirection, SrtStats, SrtUrlOptions};
use weft_proto::time::Now;
use weft_proto::ts::carries;
use weft_serve::forward::{ForwardClient, ForwardContext, ForwardEnd, LinkReport};
use weft_serve::io::worker::udp::{Datagram, UdpInbox};
use weft_serve::session::reading::Reading;

use super::config;
use super::dial::{AcceptedCall, CallRequest, receive_from};
use super::outlet::Outlet;
use super::server::SrtServer;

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
        muxed: forward.ts_reader(&server.egresses, &subscription),
        reading: Reading::new(subscription, &forward.worker),
    };
    let request =
        CallRequest { url: &url, link, dialer: forward.dialer(), clock: forward.clock, read_buffer_bytes: None };
    let AcceptedCall { port, server, mut link } = request.dial().await?;
    link.set_bandwidth(config::bandwidth(keys, url.bandwidth));
    let inbox = UdpInbox::default();
    let mut socket =
        CallSocket { outlet: Outlet::new(port.clone(), None, server), inbox: &inbox, received: Vec::new() };
    let ended = tokio::select! {
        ended = sender.send(&mut socket, &mut link) => ended,
        never = receive_from(&port, server, &inbox) => never,
    };
    socket.outlet.close(&mut link, forward.clock.now());
    ended
}

struct SrtSender<'a> {
    forward: &'a ForwardContext,
    idle_timeout: Duration,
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
