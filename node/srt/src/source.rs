//! SRT sources: this node calls another server, or listens for one caller on a port of the source's own.

use std::convert::Infallible;
use std::future::{pending, poll_fn};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use tracing::info;
use weft_cluster::path::{EndReason, PublisherEvent};
use weft_cluster::{Publication, PublishError};
use weft_media::ingress::ts::{TsIngress, TsIngressError};
use weft_proto::srt::{
    DATAGRAM_BYTES_MAX, IncomingCall, LinkOptions, ListenerInput, Rejection, SrtConnection, SrtDirection, SrtUrlOptions,
};
use weft_proto::time::Now;
use weft_serve::io::telemetry::refusals::RefusedClient;
use weft_serve::io::worker::bind::BindError;
use weft_serve::io::worker::udp::{Datagram, UdpInbox, UdpPort};
use weft_serve::pull::{PullContext, SourceEnd, labels};
use weft_serve::session::SessionTimer;
use weft_serve::session::registry::SessionCounters;

use super::api::{self, KIND, LinkDetails};
use super::calls::CookieSecret;
use super::config;
use super::crypto::{AwsLcCrypto, random_socket_id};
use super::dial::{AcceptedCall, CallRequest, open, resolve};
use super::outlet::Outlet;

/// A listener lets a new caller replace one that has missed its keep-alives for this long.
const REPLACE_AFTER: Duration = Duration::from_secs(2);

/// The sender of a datagram, and the local address that it was sent to.
type DatagramOrigin = (SocketAddr, Option<IpAddr>);

/// Pulls the stream until it ends, and returns the reason.
pub(super) async fn pull(pull: &PullContext) -> SourceEnd {
    tokio::select! {
        biased;
        () = pull.stop.cancelled() => SourceEnd::Stopped,
        Err(end) = run(pull) => end,
    }
}

async fn run(pull: &PullContext) -> Result<Infallible, SourceEnd> {
    let read_buffer_bytes = pull.udp_read_buffer_size;
    let url = SrtUrlOptions::parse(&pull.url).map_err(|error| SourceEnd::Server(error.to_string()))?;
    let mut options = config::link_options(&pull.config.protocol_keys, SrtDirection::Receive, DATAGRAM_BYTES_MAX);
    options.latency = url.latency.unwrap_or(options.latency);
    if !url.is_listener || !url.passphrase.is_empty() {
        options.passphrase.clone_from(&url.passphrase);
    }
    let mut source = if url.is_listener {
        let addresses = pull.step("resolving the host", resolve(&url)).await?;
        let port = listen(addresses, read_buffer_bytes).await?;
        SrtSource { pull, options, port, cookies: Some(CookieSecret::default()), feed: None }
    } else {
        let clock = pull.fabric.clock();
        let request = CallRequest { url: &url, link: options.clone(), dialer: pull.dialer(), clock, read_buffer_bytes };
        let AcceptedCall { port, server, link } = request.dial().await?;
        let mut source = SrtSource { pull, options, port: port.clone(), cookies: None, feed: None };
        source.begin(link, Outlet::new(port, None, server), None, clock.now());
        source
    };
    Err(source.run().await)
}

/// Binds the first address whose family this machine has.
async fn listen(addresses: Vec<SocketAddr>, read_buffer_bytes: Option<usize>) -> Result<Rc<UdpPort>, SourceEnd> {
    let mut failure = "the host has no address".to_owned();
    for address in addresses {
        match open("SRT source", address, read_buffer_bytes).await {
            Ok(port) => return Ok(port),
            // A taken port must not move the listener to another address family.
            Err(BindError::Taken { holder, .. }) => return Err(SourceEnd::Server(holder)),
            Err(error) => failure = error.to_string(),
        }
    }
    Err(SourceEnd::Server(failure))
}

/// Listens until a datagram arrives. A caller repeats its handshake for seconds, so this one needs no response.
pub(super) async fn detect_caller(url: SrtUrlOptions) -> io::Result<()> {
    let addresses = resolve(&url).await.map_err(io::Error::other)?;
    let port = listen(addresses, None).await.map_err(|_| io::ErrorKind::AddrInUse)?;
    let heard = tokio::sync::Notify::new();
    tokio::select! {
        () = port.receive(|_, _, _| heard.notify_one()) => Err(io::ErrorKind::BrokenPipe.into()),
        () = heard.notified() => Ok(()),
    }
}

/// A source's socket and the connection on it.
struct SrtSource<'a> {
    pull: &'a PullContext,
    options: LinkOptions,
    port: Rc<UdpPort>,
    /// Set if the source listens.
    cookies: Option<CookieSecret>,
    feed: Option<Box<SrtFeed>>,
}

/// A connection that delivers the stream.
struct SrtFeed {
    link: SrtConnection,
    outlet: Outlet,
    /// The identity of the call, if this side listens.
    call: Option<(u32, u32)>,
    ingress: TsIngress,
    /// For the API.
    statistics: Arc<(LinkDetails, SessionCounters)>,
    claim: Option<LocalBoxFuture<'static, Result<Publication, PublishError>>>,
}

impl SrtSource<'_> {
    async fn run(&mut self) -> SourceEnd {
        let (port, inbox, clock) = (self.port.clone(), UdpInbox::default(), self.pull.fabric.clock());
        let (mut timer, mut datagrams) = (SessionTimer::new(clock), Vec::new());
        let receiving = async {
            port.receive(|peer, local, datagram| inbox.deliver((peer, local), datagram)).await;
            pending().await
        };
        let driving = poll_fn(|cx| {
            loop {
                let now = clock.now();
                while inbox.poll(cx, &mut datagrams).is_ready() {
                    datagrams.drain(..).for_each(|datagram| self.on_datagram(&datagram, now));
                }
                let is_tick = timer.take_tick(now);
                timer.arm(self.advance(cx, is_tick, now)?);
                if timer.poll(cx).is_pending() {
                    return Poll::<Result<Infallible, SourceEnd>>::Pending;
                }
            }
        });
        tokio::select! {
            Err(end) = driving => end,
            end = receiving => end,
        }
    }

    fn on_datagram(&mut self, datagram: &Datagram<DatagramOrigin>, now: Now) {
        let Datagram { tag: (peer, local), bytes } = datagram;
        let outlet = || Outlet::new(self.port.clone(), *local, *peer);
        match self.cookies.as_mut().and_then(|cookies| cookies.parse(bytes, *peer, now)) {
            Some(ListenerInput::Reply(reply)) => outlet().send(&reply),
            Some(ListenerInput::Call(call)) => self.answer(&call, outlet(), now),
            _ => {}
        }
        if let Some(feed) = self.feed.as_mut().filter(|feed| feed.outlet.peer == *peer) {
            SessionCounters::add(&feed.statistics.1.inbound_bytes, bytes.len());
            feed.link.handle_datagram(bytes, now);
        }
    }

    fn answer(&mut self, call: &IncomingCall, outlet: Outlet, now: Now) {
        let has_passphrase = !self.options.passphrase.is_empty();
        let is_admitted = has_passphrase || self.pull.authenticator.admits_sender(&self.pull.path, outlet.peer);
        let accepted = match &mut self.feed {
            Some(feed) if feed.outlet.peer == outlet.peer && feed.call == Some(call.identity()) => {
                return feed.link.respond(now);
            }
            _ if !is_admitted => Err(Rejection::UNAUTHORIZED),
            Some(feed) if now.since(feed.link.heard_at()) < REPLACE_AFTER => Err(Rejection::CONFLICT),
            _ => call.accept(&self.options, random_socket_id(), &AwsLcCrypto, now),
        };
        match accepted {
            Ok(mut link) => {
                link.respond(now);
                self.begin(link, outlet, Some(call.identity()), now);
            }
            Err(rejection) => {
                let (path, peer) = (self.pull.path.as_str(), outlet.peer);
                RefusedClient { who: "publisher", protocol: KIND.protocol, path, peer }.log(rejection);
                outlet.send(&call.reject(rejection));
            }
        }
    }

    fn begin(&mut self, link: SrtConnection, outlet: Outlet, call: Option<(u32, u32)>, now: Now) {
        let ingress = TsIngress::new(self.pull.path.clone(), &self.pull.config.protocol_keys, now);
        let statistics = Arc::<(LinkDetails, SessionCounters)>::default();
        let shown = statistics.clone();
        let peer = outlet.peer;
        self.pull.record.describe_connection(move || api::source(peer, &shown.0, &shown.1.snapshot()));
        self.feed = Some(Box::new(SrtFeed { link, outlet, call, ingress, statistics, claim: None }));
    }

    /// Does what is due, and returns the next deadline.
    fn advance(&mut self, cx: &mut Context<'_>, is_tick: bool, now: Now) -> Result<Option<Now>, SourceEnd> {
        let Some(feed) = &mut self.feed else { return Ok(None) };
        match feed.advance(self.pull, cx, is_tick, now) {
            // The port stays open for the next caller.
            Err(end @ (SourceEnd::Closed | SourceEnd::TimedOut(_) | SourceEnd::Server(_))) if feed.call.is_some() => {
                let why =
                    if matches!(end, SourceEnd::Closed) { "closed by the client".into() } else { end.to_string() };
                info!(path = %self.pull.path, peer = %feed.outlet.peer, protocol = KIND.protocol, "publisher left: {why}");
                feed.outlet.close(&mut feed.link, now);
                self.feed = None;
                self.pull.record.clear_connection();
                Ok(None)
            }
            advanced => advanced,
        }
    }
}

impl Drop for SrtSource<'_> {
    fn drop(&mut self) {
        if let Some(feed) = &mut self.feed {
            feed.outlet.close(&mut feed.link, self.pull.fabric.clock().now());
        }
    }
}

impl SrtFeed {
    fn advance(
        &mut self,
        pull: &PullContext,
        cx: &mut Context<'_>,
        is_tick: bool,
        now: Now,
    ) -> Result<Option<Now>, SourceEnd> {
        while let Some(payload) = self.link.poll_payload(now) {
            self.ingress.push(&payload, now);
        }
        self.publish(pull, cx, now)?;
        if self.link.is_closed() && self.claim.is_none() {
            self.ingress.finish(now);
            return Err(SourceEnd::Closed);
        }
        if is_tick {
            let (details, counters) = &*self.statistics;
            details.update(&self.link.stats(), now);
            SessionCounters::add(&counters.outbound_bytes, std::mem::take(&mut self.outlet.sent_bytes));
            let limit = config::idle_timeout(&pull.config.protocol_keys, pull.read_timeout);
            if now.since(self.link.heard_at()) > limit
                || now.since(self.ingress.last_media()) > limit + self.link.stats().latency
            {
                return Err(SourceEnd::TimedOut("no media"));
            }
        }
        let is_running = self.outlet.poll_send(&mut self.link, now, cx)?.is_ready() && !self.link.is_closed();
        Ok(is_running.then(|| self.link.next_timeout()).into_iter().chain(self.ingress.next_timeout()).min())
    }

    fn publish(&mut self, pull: &PullContext, cx: &mut Context<'_>, now: Now) -> Result<(), SourceEnd> {
        loop {
            let tracks = self.ingress.advance(now).map_err(|error| match error {
                TsIngressError::Replaced => SourceEnd::Fabric(EndReason::Replaced),
                error => SourceEnd::Server(error.to_string()),
            })?;
            if let Some(tracks) = tracks {
                let (fabric, path, info) = (pull.fabric.clone(), pull.path.clone(), pull.info());
                self.claim = Some(Box::pin(async move {
                    let (source, labels) = (info.kind, labels(&tracks));
                    let claimed = fabric.publish_source(path.clone(), info, tracks).await;
                    claimed.inspect(|_| info!(%path, source, tracks = labels, "source ready"))
                }));
            }
            let Some(Poll::Ready(claimed)) = self.claim.as_mut().map(|claim| claim.poll_unpin(cx)) else { break };
            self.claim = None;
            self.ingress.begin(claimed.map_err(SourceEnd::Refused)?);
        }
        while let Some(Poll::Ready(event)) = self.ingress.publication().map(|publication| publication.poll_event(cx)) {
            if let PublisherEvent::Ended(reason) = event {
                return Err(SourceEnd::Fabric(reason));
            }
        }
        Ok(())
    }
}
