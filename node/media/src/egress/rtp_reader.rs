//! Adapts the shared packets to one reader's channels, payload types, sequence numbers and timestamps.

use std::hash::{BuildHasher as _, RandomState};
use std::sync::Arc;

use bytes::Bytes;
use weft_cluster::stream::Delivery;
use weft_proto::media::dates::slew;
use weft_proto::media::{Track, TrackId, Tracks};
use weft_proto::rtp::rtcp::SenderInfo;
use weft_proto::rtp::{HEADER_BYTES, Header};
use weft_proto::time::{ClockRate, NtpTime, WallClock};

use super::rtp::{FRAME_BYTES, PackedUnit, RtpEgress, RtpStream};

/// How far the dates in steady sender reports may be off before they are corrected.
pub const STEADY_ERROR_MICROS_MAX: u64 = 500_000;

/// A track that the reader has set up.
#[derive(Clone, Debug)]
pub struct ReaderTrack {
    /// Interleaved channel for RTP; RTCP uses the next one. Unused over UDP.
    pub channel: u8,
    /// Payload type announced to the reader.
    pub payload_type: u8,
    /// RTP clock rate.
    pub rate: ClockRate,
    /// Shared RTP parameters, set when the reader starts.
    pub rtp_stream: RtpStream,
    /// Next sequence number, initialized from the first packet.
    pub next_sequence: Option<u16>,
    /// Packets sent.
    pub packets: u32,
    /// Payload bytes sent.
    pub octets: u32,
}

/// The packets of one unit as sent to this reader.
#[derive(Debug)]
pub enum ReaderPackets {
    /// The shared packets, unchanged.
    Shared(Arc<PackedUnit>),
    /// A patched copy of the framed bytes, and the original for its packet boundaries.
    Own(Bytes, Arc<PackedUnit>),
}

/// A unit's packets with one reader's numbering.
#[derive(Debug)]
pub struct SequencedUnit {
    /// The reader's id for the track.
    pub track: TrackId,
    /// The shared packets.
    pub packed: Arc<PackedUnit>,
    /// Sequence number of the first packet.
    pub sequence: u16,
    /// Offset added to the RTP timestamps.
    pub shift: u32,
}

/// A reader of a stream's packets.
#[derive(Debug)]
pub struct RtpReader {
    egress: Arc<RtpEgress>,
    /// By joined track; `None` for those not set up.
    tracks: Vec<Option<ReaderTrack>>,
    joined: Tracks,
    current: Option<Tracks>,
    /// Maps each current track to the joined track that it continues.
    map: Vec<Option<TrackId>>,
    /// Path time of the last unit sent.
    latest_micros: Option<i64>,
    /// The wall clock at path time zero. All tracks share it, which preserves lip sync.
    zero: Option<WallClock>,
    /// The estimate so far, while a publisher's first burst is being dated back.
    provisional_zero: WallClock,
    /// Whether sender reports are due, because there have been none or their date has changed.
    is_report_due: bool,
    /// Whether the reader moves its timestamps with each report, so that corrections must be spread.
    needs_steady_reports: bool,
    /// The path time up to which corrections have been spread.
    slewed_until: Option<i64>,
    /// The time of the last document, in ticks.
    document_ticks: i64,
}

impl ReaderTrack {
    fn count_sent(&mut self, first_sequence: u16, packed: &PackedUnit) {
        self.next_sequence = Some(first_sequence.wrapping_add(packed.count()));
        self.packets = self.packets.wrapping_add(u32::from(packed.count()));
        self.octets = self.octets.wrapping_add(packed.payload_bytes() as u32);
    }
}

impl RtpReader {
    /// Creates a reader that joined with the tracks `joined` and set up `tracks`.
    pub fn new(
        egress: Arc<RtpEgress>,
        joined: Tracks,
        mut tracks: Vec<Option<ReaderTrack>>,
        zero: Option<WallClock>,
    ) -> Self {
        for (track, rtp_stream) in tracks.iter_mut().zip(egress.rtp_streams_of(&joined)) {
            if let (Some(track), Some(rtp_stream)) = (track, rtp_stream) {
                track.rtp_stream = rtp_stream;
            }
        }
        Self {
            egress,
            tracks,
            joined,
            current: None,
            map: Vec::new(),
            latest_micros: None,
            zero,
            provisional_zero: WallClock::default(),
            is_report_due: true,
            needs_steady_reports: false,
            slewed_until: None,
            document_ticks: i64::MIN,
        }
    }

    /// Creates a reader for the tracks to which `setup` gives a channel and a payload type.
    pub fn with_setup(
        egress: Arc<RtpEgress>,
        joined: &Tracks,
        zero: Option<WallClock>,
        setup: impl Fn(TrackId, &Track) -> Option<(u8, u8)>,
    ) -> Self {
        let tracks = joined.iter().zip(egress.rtp_streams_of(joined)).map(|((id, track), rtp_stream)| {
            let (channel, payload_type) = setup(id, track)?;
            // The egress may not have seen this publisher's tracks yet. Packets are patched if the guess is wrong.
            let rtp_stream = rtp_stream.unwrap_or(RtpStream { ssrc: u32::from(id.0) + 1, payload_type, offset: 0 });
            let rate = track.clock_rate;
            Some(ReaderTrack { channel, payload_type, rate, rtp_stream, next_sequence: None, packets: 0, octets: 0 })
        });
        let tracks = tracks.collect();
        Self::new(egress, joined.clone(), tracks, zero)
    }

    /// Adds a track after those that it joined with, for [documents](Self::pack_document) that only this reader gets.
    pub fn add_own_track(&mut self, channel: u8, payload_type: u8) {
        let ssrc = RandomState::new().hash_one(channel) as u32;
        self.tracks.push(Some(ReaderTrack {
            channel,
            payload_type,
            rate: ClockRate::VIDEO,
            rtp_stream: RtpStream { ssrc, payload_type, offset: 0 },
            next_sequence: None,
            packets: 0,
            octets: 0,
        }));
    }

    /// Whether it has such a track.
    pub fn has_own_track(&self) -> bool {
        self.tracks.len() > self.joined.len()
    }

    /// The packets of a document on that track, for a time of the reader's stream in microseconds.
    pub fn pack_document(&mut self, document: &[u8], micros: i64) -> Option<(TrackId, ReaderPackets)> {
        let index = self.joined.len();
        let track = self.tracks.get_mut(index)?.as_mut()?;
        // ffmpeg stops copying a stream whose timestamps do not increase.
        self.document_ticks = track.rate.from_micros(micros).max(self.document_ticks.saturating_add(1));
        let header = Header {
            marker: false,
            payload_type: track.payload_type,
            sequence: track.next_sequence.unwrap_or_default(),
            timestamp: self.document_ticks as u32,
            ssrc: track.rtp_stream.ssrc,
        };
        let packed = PackedUnit::of_document(document, header, track.channel, self.egress.packet_bytes_max);
        track.count_sent(header.sequence, &packed);
        Some((TrackId(index as u8), ReaderPackets::Shared(Arc::new(packed))))
    }

    /// The tracks that were set up.
    pub fn tracks(&self) -> impl Iterator<Item = (TrackId, &ReaderTrack)> {
        self.tracks.iter().enumerate().filter_map(|(i, track)| Some((TrackId(i as u8), track.as_ref()?)))
    }

    /// The packets of a delivered unit; `None` when its track is not set up.
    pub fn rewrite(&mut self, delivery: &Delivery) -> Option<(TrackId, ReaderPackets)> {
        let SequencedUnit { track: id, packed, sequence, shift } = self.number(delivery)?;
        let track = self.tracks.get(usize::from(id.0))?.as_ref()?;
        let same = sequence == packed.first_sequence
            && shift == 0
            && track.channel == packed.rtp_stream.0.wrapping_mul(2)
            && packed.shared.ssrc == track.rtp_stream.ssrc
            && packed.shared.payload_type == track.payload_type;
        if same {
            return Some((id, ReaderPackets::Shared(packed)));
        }
        let own = patch(&packed, track, sequence, shift);
        Some((id, ReaderPackets::Own(own, packed)))
    }

    /// Like [`Self::rewrite`], for callers that write the RTP headers themselves.
    pub fn number(&mut self, delivery: &Delivery) -> Option<SequencedUnit> {
        let entry = &delivery.entry;
        if !self.current.as_ref().is_some_and(|current| current.is_same_list(&entry.tracks)) {
            self.current = Some(entry.tracks.clone());
            self.map = weft_cluster::map_tracks(&self.joined, &entry.tracks);
        }
        self.provisional_zero = entry.date.zero;
        if let Some(zero) = entry.date.after_burst() {
            self.follow(zero, entry.dts_micros);
        }
        // RTP receivers tolerate a pause, whereas late silence would lengthen their jitter buffers.
        if entry.unit.is_filled_silence(&entry.tracks) {
            return None;
        }
        let id = (*self.map.get(usize::from(entry.unit.track.0))?)?;
        let track = self.tracks.get_mut(usize::from(id.0))?.as_mut()?;
        let is_alone = Arc::strong_count(&self.egress) == 1;
        let packed = if is_alone { self.egress.pack_unshared(entry) } else { self.egress.pack(entry) };
        if packed.count() == 0 {
            return None;
        }
        // The offset was a guess if the egress did not know the track when the reader joined.
        track.rtp_stream.offset = packed.shared.offset;
        let sequence = track.next_sequence.unwrap_or(packed.first_sequence);
        let shift = delivery.pts(track.rate).wrapping_sub(entry.unit.pts) as u32;
        track.count_sent(sequence, &packed);
        self.latest_micros = Some(track.rate.to_micros(entry.unit.pts));
        Some(SequencedUnit { track: id, packed, sequence, shift })
    }

    /// Gives the reader no provisional reports, and spreads corrections of the date. libavformat would otherwise take its
    /// timestamps back.
    pub const fn keep_reports_steady(&mut self) {
        self.needs_steady_reports = true;
    }

    fn follow(&mut self, zero: WallClock, dts_micros: i64) {
        let slewed_until = self.slewed_until.unwrap_or(dts_micros);
        self.slewed_until = Some(slewed_until.max(dts_micros));
        match &mut self.zero {
            Some(known) if self.needs_steady_reports => {
                // Even a slow correction makes frame durations uneven, which a small error is not worth.
                if known.unix_micros().abs_diff(zero.unix_micros()) <= STEADY_ERROR_MICROS_MAX {
                    return;
                }
                *known = slew(*known, zero, dts_micros.saturating_sub(slewed_until));
            }
            known => self.is_report_due |= known.replace(zero) != Some(zero),
        }
    }

    /// Whether sender reports must precede the last unit: it is the first, or its date has changed. Players need them for
    /// lip sync.
    pub const fn take_report_due(&mut self) -> bool {
        std::mem::replace(&mut self.is_report_due, false)
    }

    /// Returns the sender report fields for a track, or `None` before the first unit.
    pub fn sender_info(&self, track: &ReaderTrack) -> Option<SenderInfo> {
        let path_micros = self.latest_micros?;
        let zero = self.zero.or((!self.needs_steady_reports).then_some(self.provisional_zero))?;
        let wall_micros = zero.unix_micros().saturating_add(path_micros);
        Some(SenderInfo {
            ssrc: track.rtp_stream.ssrc,
            ntp: NtpTime::from_wall(WallClock::from_unix_micros(wall_micros)),
            rtp_timestamp: (track.rate.from_micros(path_micros) as u32).wrapping_add(track.rtp_stream.offset),
            packets: track.packets,
            octets: track.octets,
        })
    }
}

/// Copies the packets and writes the reader's own fields over the shared ones.
fn patch(packed: &PackedUnit, track: &ReaderTrack, sequence: u16, shift: u32) -> Bytes {
    let mut own = packed.framed().to_vec();
    let mut at = 0;
    for i in 0..packed.count() {
        let length = usize::from(u16::from_be_bytes([own[at + 2], own[at + 3]]));
        own[at + 1] = track.channel;
        let header = &mut own[at + FRAME_BYTES..at + FRAME_BYTES + HEADER_BYTES];
        header[1] = header[1] & 0x80 | track.payload_type;
        header[2..4].copy_from_slice(&sequence.wrapping_add(i).to_be_bytes());
        let timestamp = u32::from_be_bytes([header[4], header[5], header[6], header[7]]).wrapping_add(shift);
        header[4..8].copy_from_slice(&timestamp.to_be_bytes());
        header[8..12].copy_from_slice(&track.rtp_stream.ssrc.to_be_bytes());
        at += FRAME_BYTES + length;
    }
    own.into()
}
