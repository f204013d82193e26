//! What a session does with media: it reads, is to publish, or publishes.

use tracing::info;
use weft_cluster::path::EndReason;
use weft_proto::media::{Track, Tracks};
use weft_proto::rtp::header::is_rtcp;
use weft_proto::time::Now;

use super::dtls::DtlsTransport;
use super::end::CloseReason;
use super::offer::PendingPublish;
use super::play::Player;
use super::publish::Publisher;
use super::server::WebrtcServer;
use super::track_gatherer::TrackGatherer;
use super::transmit::Transmitter;
use crate::session::record::{SessionCounters, SessionRecord};

/// See the module.
pub(super) enum Activity {
    /// Reads, once there is a candidate pair.
    Playing(Box<Player>),
    /// Will publish, once there is a candidate pair and something has come on it.
    Waiting(Box<PendingPublish>, Option<TrackGatherer>),
    /// Publishes.
    Publishing(Box<Publisher>),
}

impl Activity {
    /// Takes a protected packet. Whether the client has written it, as far as was looked.
    pub(super) fn handle_input(
        &mut self,
        bytes: &[u8],
        (dtls, out): (&mut DtlsTransport, &mut Transmitter),
        counters: &SessionCounters,
        now: Now,
    ) -> bool {
        if is_rtcp(bytes) {
            let Some(plain) = dtls.open_rtcp(bytes) else { return false };
            match self {
                Self::Playing(player) => player.handle_input(&plain, dtls, out, counters, now),
                Self::Publishing(publishing) => {
                    publishing.rtcp(&plain, now);
                }
                Self::Waiting(_, Some(gathering)) => gathering.take(plain, now),
                Self::Waiting(_, None) => {}
            }
            SessionCounters::add(&counters.inbound_rtcp, 1);
            return true;
        }
        if matches!(self, Self::Playing(_) | Self::Waiting(_, None)) {
            return false;
        }
        let Some(plain) = dtls.open_rtp(bytes) else { return false };
        match self {
            Self::Publishing(publishing) => publishing.rtp(plain, now, counters),
            Self::Waiting(_, Some(gathering)) => gathering.take(plain, now),
            Self::Playing(_) | Self::Waiting(_, None) => {}
        }
        true
    }

    /// Hands on what was heard.
    pub(super) fn flush(&mut self, now: Now) -> Result<(), CloseReason> {
        match self {
            Self::Publishing(publishing) => publishing.flush(now).map_err(|_| CloseReason::Fabric(EndReason::Replaced)),
            Self::Playing(_) | Self::Waiting(..) => Ok(()),
        }
    }

    /// Publishes when something of all tracks has come, or of those that will come.
    pub(super) async fn publish_gathered(
        &mut self,
        server: &WebrtcServer,
        record: &SessionRecord,
        now: Now,
    ) -> Result<(), CloseReason> {
        let Self::Waiting(pending, gathering) = self else { return Ok(()) };
        let Some(gathering) = gathering.take_if(|gathering| gathering.is_over(now)) else { return Ok(()) };
        let (heard, silent, held) = gathering.finish();
        if !silent.is_empty() {
            let tracks = labels(silent.iter().map(|mapping| &mapping.track));
            info!(path = record.status().path, session = %record.id, peer = %record.peer, protocol = "WebRTC", tracks, "skipping tracks that sent no media");
        }
        pending.negotiated = heard;
        let within = server.settings.load().handshake_timeout;
        let published = tokio::time::timeout(within, pending.publish(&server.services.fabric, record)).await;
        let published = published.map_err(|_| CloseReason::TimedOut("waiting to publish to the path"))?;
        let publication = published.map_err(|error| CloseReason::Refused(error.to_string()))?;
        let waits = !publication.is_active();
        let negotiated = core::mem::take(&mut pending.negotiated);
        let tracks = labels(negotiated.iter().map(|mapping| &mapping.track));
        info!(path = record.status().path, session = %record.id, peer = %record.peer, protocol = "WebRTC", tracks, "{} joined", if waits { "standby" } else { "publisher" });
        let mut publishing = Box::new(Publisher::new(publication, negotiated, now));
        publishing.take_held(held, &record.counters).map_err(|_| CloseReason::Fabric(EndReason::Replaced))?;
        *self = Self::Publishing(publishing);
        Ok(())
    }

    /// When [`Self::handle_timeout`] is due.
    pub(super) fn next_timeout(&self) -> Option<Now> {
        match self {
            Self::Playing(player) => player.reading.resume_at,
            Self::Publishing(publishing) => publishing.next_timeout(),
            Self::Waiting(_, gathering) => gathering.as_ref().and_then(TrackGatherer::until),
        }
    }

    /// Time has passed.
    pub(super) fn handle_timeout(
        &mut self,
        (dtls, out): (&mut DtlsTransport, &mut Transmitter),
        counters: &SessionCounters,
        now: Now,
    ) -> Result<(), CloseReason> {
        match self {
            Self::Publishing(publishing) => publishing
                .handle_timeout(now, &mut |packet| out.push_rtcp(packet, dtls, counters))
                .map_err(|_| CloseReason::Fabric(EndReason::Replaced))?,
            Self::Playing(player) => player.reading.resume(now),
            Self::Waiting(..) => {}
        }
        Ok(())
    }

    /// Sends sender or receiver reports.
    pub(super) fn send_reports(
        &mut self,
        (dtls, out): (&mut DtlsTransport, &mut Transmitter),
        counters: &SessionCounters,
        now: Now,
    ) {
        match self {
            Self::Playing(player) => player.send_reports(dtls, out, counters),
            Self::Publishing(publishing) => {
                publishing.send_reports(now, &mut |packet| out.push_rtcp(packet, dtls, counters));
                publishing.count(counters);
            }
            Self::Waiting(..) => {}
        }
    }

    /// Why a reader's stream is over, if it is.
    pub(super) fn ended(&self) -> Option<EndReason> {
        match self {
            Self::Playing(player) => player.reading.subscription.ended(),
            Self::Waiting(..) | Self::Publishing(_) => None,
        }
    }

    /// When a publisher was heard last, or since when it is waited for.
    pub(super) fn received_at(&self) -> Option<Now> {
        match self {
            Self::Publishing(publishing) => Some(publishing.last_media()),
            Self::Waiting(_, Some(gathering)) if gathering.until().is_none() => Some(gathering.began_at()),
            Self::Playing(_) | Self::Waiting(..) => None,
        }
    }
}

/// Names of tracks, for people.
pub(super) fn labels<'a>(tracks: impl Iterator<Item = &'a Track>) -> String {
    tracks.map(|track| track.codec.label()).collect::<Vec<_>>().join(", ")
}

/// What is published, as the fabric takes it.
pub(super) fn tracks_of<'a>(tracks: impl Iterator<Item = &'a Track>) -> Option<Tracks> {
    Tracks::new(tracks.cloned().collect()).ok()
}
