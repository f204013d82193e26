//! Feeds a source's packets into the fabric through the [`Publisher`] that RTSP publishers use.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use tokio::net::TcpStream;
use weft_proto::sdp::MediaDescription;
use weft_proto::time::Now;
use weft_serve::io::worker::read_batch::ReadBatcher;
use weft_serve::pull::{PullContext, SourceEnd, publication_end};
use weft_serve::session::registry::SessionCounters;

use super::super::publish::{Publisher, announced};
use super::super::send::CNAME;
use super::super::session::REPORT_INTERVAL;
use super::codec_check::check_codecs;
use super::{AttemptError, RtpTransport};

/// A packet of a media section.
pub(super) struct InboundPacket {
    pub(super) section: usize,
    pub(super) is_rtcp: bool,
    pub(super) bytes: Bytes,
}

/// Where packets come from.
pub(super) trait PacketSource {
    /// Waits for packets and appends all available ones, including those before an error. Must be cancel-safe.
    async fn receive(&mut self, inbound: &mut Vec<InboundPacket>) -> Result<(), SourceEnd>;

    /// Sends receiver reports: media section and packet. Returns the size of each one that was sent.
    fn report(&mut self, reports: Vec<(usize, Bytes)>) -> Vec<usize>;

    /// The connection that carries the packets, if there is an accessible one.
    fn socket(&self) -> Option<&TcpStream> {
        None
    }

    /// Ends the session at the server.
    async fn teardown(&mut self);
}

/// How often the read timeout is checked.
const TICK: Duration = Duration::from_secs(1);

/// The tracks of a session.
pub(super) struct SessionTracks<'a> {
    pub(super) media: &'a [MediaDescription],
    pub(super) sections: &'a [usize],
    pub(super) transport: RtpTransport,
    /// The server's address, for the API.
    pub(super) server: String,
}

/// Publishes incoming media and returns the reason it ended.
pub(super) async fn receive(
    pull: &PullContext,
    tracks: SessionTracks<'_>,
    feed: &mut impl PacketSource,
) -> AttemptError {
    let SessionTracks { media, sections, transport, server } = tracks;
    let ordered = transport == RtpTransport::Connection;
    let clock = pull.fabric.clock();
    let counters = Arc::new(SessionCounters::default());
    let shown = counters.clone();
    pull.record.describe_connection(move || crate::api::source(&server, transport.name(), &shown.snapshot()));
    let media = &mut media.to_vec()[..];
    let mut first_packets = match check_codecs(media, sections, feed).await {
        Ok(packets) => packets,
        Err(end) => return end.into(),
    };
    let keys = &pull.config.protocol_keys;
    let demuxing = Publisher::demuxing(&pull.path, keys, (media, sections), ordered, counters.clone(), clock.now());
    let mut recording = match (demuxing, announced(media, sections)) {
        (Some(demuxing), _) => demuxing,
        (None, None) => return SourceEnd::Server("the server's SDP has too many tracks".into()).into(),
        (None, Some(tracks)) => match pull.claim(tracks).await {
            Ok(publication) => Publisher::new(publication, media, sections, ordered, counters.clone(), clock.now()),
            Err(end) => return end.into(),
        },
    };
    take_packets(&mut recording, &mut first_packets, &counters, clock.now());
    let end = match recording.flush(clock.now()) {
        Ok(()) => run(pull, &mut recording, feed, &counters).await,
        Err(replaced) => replaced.into(),
    };
    if !matches!(end, SourceEnd::Broken(_) | SourceEnd::Closed) {
        let _ = tokio::time::timeout(TEARDOWN_TIMEOUT, feed.teardown()).await;
    }
    AttemptError { has_played: counters.inbound_packets.load(Ordering::Relaxed) > 0, ..end.into() }
}

fn take_packets(recording: &mut Publisher, packets: &mut Vec<InboundPacket>, counters: &SessionCounters, now: Now) {
    SessionCounters::add(&counters.inbound_bytes, packets.iter().map(|packet| packet.bytes.len()).sum());
    for InboundPacket { section, is_rtcp, bytes } in packets.drain(..) {
        recording.packet(section, is_rtcp, bytes, now);
    }
}

/// The time allowed for sending TEARDOWN.
const TEARDOWN_TIMEOUT: Duration = Duration::from_millis(300);

async fn run(
    pull: &PullContext,
    recording: &mut Publisher,
    feed: &mut impl PacketSource,
    counters: &SessionCounters,
) -> SourceEnd {
    let clock = pull.fabric.clock();
    let mut inbound = Vec::new();
    let mut report_at = clock.now().after(REPORT_INTERVAL);
    let mut tick_at = clock.now().after(TICK);
    let mut timer = pin!(tokio::time::sleep(Duration::ZERO));
    let mut timer_at = Now::from_micros(0);
    let mut batcher = ReadBatcher::new(clock);
    loop {
        if let Some((_, tracks)) = recording.take_claim() {
            match pull.claim(tracks).await {
                Ok(publication) => recording.begin(publication),
                Err(end) => return end,
            }
        }
        let due = [tick_at, report_at].into_iter().chain(recording.next_timeout()).min().unwrap_or(tick_at);
        if due != timer_at {
            timer.as_mut().reset(tokio::time::Instant::now() + due.since(clock.now()));
            timer_at = due;
        }
        tokio::select! {
            biased;
            () = pull.stop.cancelled() => return SourceEnd::Stopped,
            end = publication_end(recording.publication()) => return end,
            () = poll_fn(|cx| batcher.poll_due(cx)) => {
                if let Some(Err(error)) = feed.socket().map(|socket| batcher.release(socket)) {
                    return error.into();
                }
            }
            got = feed.receive(&mut inbound) => {
                let now = clock.now();
                if let Some((socket, publication)) = feed.socket().zip(recording.publication()) {
                    batcher.note_read(socket, publication, now);
                }
                take_packets(recording, &mut inbound, counters, now);
                if let Err(end) = got.and(recording.flush(now).map_err(SourceEnd::from)) {
                    return end;
                }
                if let Some(publication) = recording.publication() {
                    publication.set_arrival_window(None);
                }
            }
            () = &mut timer => {
                let now = clock.now();
                timer_at = Now::from_micros(0);
                if let Err(error) = recording.handle_timeout(now) {
                    return error.into();
                }
                if now >= report_at {
                    let sent = feed.report(recording.reports(now, CNAME));
                    SessionCounters::add(&counters.outbound_rtcp, sent.len());
                    SessionCounters::add(&counters.outbound_bytes, sent.iter().sum());
                    report_at = now.after(REPORT_INTERVAL);
                }
                if now >= tick_at {
                    tick_at = now.after(TICK);
                    if now.since(recording.last_media()) > pull.read_timeout {
                        return SourceEnd::TimedOut("no media");
                    }
                }
            }
        }
    }
}
