//! The publishing half of a session: packets in, units into the fabric.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use weft_cluster::Publication;
use weft_config::KeySet;
use weft_media::ingress::rtp::{REORDER_WAIT, RtpIngress, TrackSpec};
use weft_media::ingress::ts::{TsIngress, TsIngressError};
use weft_media::ingress::ts_over_rtp::TsOverRtp;
use weft_proto::id::PathName;
use weft_proto::limits::REORDER_PACKETS_MAX;
use weft_proto::media::{Track, TrackId, Tracks};
use weft_proto::rtp::{PacketOutcome, rtcp};
use weft_proto::sdp::MediaDescription;
use weft_proto::time::Now;
use weft_serve::session::registry::SessionCounters;

/// A session that publishes.
pub(super) struct Publisher {
    ingress: Ingress,
    /// The media section of each track.
    sections: Vec<usize>,
    counters: Arc<SessionCounters>,
}

enum Ingress {
    /// Each media section is a track.
    Tracks(Box<RtpIngress>),
    /// The only section is MPEG-TS, whose tracks are known later.
    Demuxed(Box<Demuxing>),
}

struct Demuxing {
    stream: TsOverRtp,
    path: PathName,
    /// The tracks with which the path must be claimed.
    claim: Option<Tracks>,
    report_ssrc: u32,
}

/// The announced tracks that were set up, in the order of the description.
pub(super) fn tracks_of(media: &[MediaDescription], sections: &[usize]) -> Vec<Track> {
    sections.iter().filter_map(|section| media.get(*section)).map(|media| media.track.clone()).collect()
}

impl Publisher {
    /// Creates a publisher. `sections` lists the media sections that were set up, in ascending order.
    pub(super) fn new(
        publication: Publication,
        media: &[MediaDescription],
        sections: &[usize],
        ordered: bool,
        counters: Arc<SessionCounters>,
        now: Now,
    ) -> Self {
        let wait = if ordered { Duration::ZERO } else { REORDER_WAIT };
        let known: Vec<usize> = sections.iter().copied().filter(|section| *section < media.len()).collect();
        let expected: Vec<TrackSpec> = known.iter().map(|section| TrackSpec::from(&media[*section])).collect();
        let ingress = RtpIngress::new(publication, &expected, (wait, REORDER_PACKETS_MAX), now)
            .with_separate_rtcp()
            .accepting_undeclared(known.iter().map(|section| &media[*section].formats[..]));
        Self { ingress: Ingress::Tracks(Box::new(ingress)), sections: known, counters }
    }

    /// Creates a publisher without a publication, if `rtspDemuxMpegts` is set and the only section is MPEG-TS.
    pub(super) fn demuxing(
        path: &PathName,
        keys: &KeySet,
        (media, sections): (&[MediaDescription], &[usize]),
        ordered: bool,
        counters: Arc<SessionCounters>,
        now: Now,
    ) -> Option<Self> {
        let &[section] = sections else { return None };
        let media =
            media.get(section).filter(|media| TsOverRtp::suits(&media.track) && keys.bool("rtspDemuxMpegts"))?;
        let wait = if ordered { Duration::ZERO } else { REORDER_WAIT };
        let stream = TsOverRtp::new(&media.into(), wait, TsIngress::new(path.clone(), keys, now));
        let demuxing = Demuxing { stream, path: path.clone(), claim: None, report_ssrc: super::session::random_u32() };
        Some(Self { ingress: Ingress::Demuxed(Box::new(demuxing)), sections: vec![section], counters })
    }

    /// The path and tracks to claim, if MPEG-TS has revealed or changed them. Pass the result to [`Self::begin`].
    pub(super) fn take_claim(&mut self) -> Option<(PathName, Tracks)> {
        let Ingress::Demuxed(demuxing) = &mut self.ingress else { return None };
        demuxing.claim.take().map(|tracks| (demuxing.path.clone(), tracks))
    }

    /// Continues after a claim.
    pub(super) fn begin(&mut self, publication: Publication) {
        if let Ingress::Demuxed(demuxing) = &mut self.ingress {
            demuxing.stream.ingress.begin(publication);
        }
    }

    /// The handle into the fabric, while the path is claimed.
    pub(super) fn publication(&mut self) -> Option<&mut Publication> {
        match &mut self.ingress {
            Ingress::Tracks(ingress) => Some(ingress.publication()),
            Ingress::Demuxed(demuxing) => demuxing.stream.ingress.publication(),
        }
    }

    /// The bytes buffered for incomplete units.
    pub(super) fn partial_unit_bytes(&self) -> usize {
        match &self.ingress {
            Ingress::Tracks(ingress) => ingress.partial_unit_bytes(),
            Ingress::Demuxed(demuxing) => {
                demuxing.stream.ingress.partial_unit_bytes() + demuxing.stream.ingress.buffered_bytes()
            }
        }
    }

    /// When the last media arrived.
    pub(super) fn last_media(&self) -> Now {
        match &self.ingress {
            Ingress::Tracks(ingress) => ingress.last_media(),
            Ingress::Demuxed(demuxing) => demuxing.stream.ingress.last_media(),
        }
    }

    /// Handles a packet for a media section. Complete units are held until [`Self::flush`].
    pub(super) fn packet(&mut self, section: usize, is_rtcp: bool, bytes: Bytes, now: Now) {
        let Some(index) = self.sections.iter().position(|known| *known == section) else { return };
        let (track, counters) = (TrackId(index as u8), &self.counters);
        if is_rtcp {
            counters.saw_rtcp(rtcp::parse(&bytes).count());
            match &mut self.ingress {
                Ingress::Tracks(ingress) => ingress.rtcp(track, &bytes, now),
                Ingress::Demuxed(demuxing) => demuxing.stream.receiver.rtcp(&bytes, now),
            };
            return;
        }
        let verdict = match &mut self.ingress {
            Ingress::Tracks(ingress) => ingress.rtp(track, bytes, now),
            Ingress::Demuxed(demuxing) => {
                if demuxing.stream.ingress.publication().is_some_and(|publication| publication.has_arrival_window()) {
                    demuxing.stream.receiver.skip_jitter();
                }
                demuxing.stream.rtp(bytes, now)
            }
        };
        let counter =
            if verdict == PacketOutcome::Taken { &counters.inbound_packets } else { &counters.inbound_in_error };
        SessionCounters::add(counter, 1);
    }

    /// Publishes the units that are ready.
    pub(super) fn flush(&mut self, now: Now) -> Result<(), TsIngressError> {
        match &mut self.ingress {
            Ingress::Tracks(ingress) => ingress.flush(now)?,
            Ingress::Demuxed(demuxing) => {
                demuxing.claim = demuxing.stream.ingress.advance(now)?.or(demuxing.claim.take());
            }
        }
        Ok(())
    }

    /// When [`Self::handle_timeout`] is due.
    pub(super) fn next_timeout(&self) -> Option<Now> {
        match &self.ingress {
            Ingress::Tracks(ingress) => ingress.next_timeout(),
            Ingress::Demuxed(demuxing) => demuxing.stream.next_timeout(),
        }
    }

    /// Stops waiting for missing packets.
    pub(super) fn handle_timeout(&mut self, now: Now) -> Result<(), TsIngressError> {
        match &mut self.ingress {
            Ingress::Tracks(ingress) => Ok(ingress.handle_timeout(now)?),
            Ingress::Demuxed(demuxing) => {
                demuxing.stream.handle_timeout(now);
                self.flush(now)
            }
        }
    }

    /// Receiver reports for the publisher: `(media section, packet)`.
    pub(super) fn reports(&mut self, now: Now, cname: &str) -> Vec<(usize, Bytes)> {
        let reports = match &mut self.ingress {
            Ingress::Tracks(ingress) => ingress.reports(now, cname),
            Ingress::Demuxed(demuxing) => {
                let (mut packet, block) = (Vec::new(), demuxing.stream.receiver.report(now));
                rtcp::write_receiver_report(&mut packet, demuxing.report_ssrc, block.as_slice(), cname);
                vec![(TrackId(0), packet.into())]
            }
        };
        reports.into_iter().map(|(track, packet)| (self.sections[usize::from(track.0)], packet)).collect()
    }

    /// RTCP `BYE` for each media section.
    pub(super) fn byes(&self) -> Vec<(usize, Bytes)> {
        match &self.ingress {
            Ingress::Tracks(ingress) => self.sections.iter().copied().zip(ingress.byes()).collect(),
            Ingress::Demuxed(demuxing) => {
                let mut packet = Vec::new();
                rtcp::write_bye(&mut packet, demuxing.report_ssrc);
                vec![(self.sections[0], packet.into())]
            }
        }
    }

    /// Updates the reception statistics shown by the API.
    pub(super) fn count(&self) {
        let (jitter, lost) = match &self.ingress {
            Ingress::Tracks(ingress) => (ingress.jitter(), ingress.lost()),
            Ingress::Demuxed(demuxing) => {
                let stats = demuxing.stream.receiver.stats();
                (stats.jitter().into(), stats.lost().max(0) as u64)
            }
        };
        self.counters.inbound_jitter.store(jitter.to_bits(), Ordering::Relaxed);
        self.counters.inbound_lost.store(lost, Ordering::Relaxed);
    }
}

/// Converts the announced tracks for the fabric.
pub(super) fn announced(media: &[MediaDescription], sections: &[usize]) -> Option<Tracks> {
    Tracks::new(tracks_of(media, sections)).ok()
}
