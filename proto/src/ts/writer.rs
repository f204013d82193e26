//! Muxes tracks into a single-program transport stream.

use super::access::{self, AccessUnitWriter, StreamMapping};
use super::messages::{MessageStreams, MessageWriter};
use super::packet::{AdaptationField, PACKET_BYTES, PidWriter};
use super::pcr::{FILE_LEAD, LEAD_MIN, ProgramClock};
use super::tables::{FIRST_PID, PmtStream, PsiTables};
use crate::media::{Codec, Kind, TimedMessage, Track, TrackId, TrackTags, Tracks, Unit};
use crate::time::{ClockRate, WallClock};

/// Offset added to all timestamps, in 90 kHz ticks. The first timestamps may be slightly negative, and the PCR is
/// earlier still.
const TIMESTAMP_OFFSET: i64 = 10 * 90_000;

/// Timestamps have 33 bits.
pub(super) const TIME_MASK: i64 = (1 << 33) - 1;

/// Whether a transport stream can carry the codec.
pub fn carries(codec: &Codec) -> bool {
    access::mapping(codec, TrackTags::default()).is_some()
}

/// Writes a transport stream with one program.
#[derive(Clone, Debug)]
pub struct TsMuxer {
    tables: PsiTables,
    streams: Vec<MuxerStream>,
    /// The track whose packets carry the PCR.
    pcr_track: TrackId,
    clock: ProgramClock,
    messages: MessageWriter,
    scratch: Vec<u8>,
}

/// The state that decides the bytes of a track's next unit and of the tables. With it, another muxer of the same
/// program writes that unit identically.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TsContinuity {
    tables: [u8; 3],
    track: u8,
    pcr_lead: u32,
}

impl TsContinuity {
    /// The state from which writing the tables leads to this one, if each fits into one packet.
    #[must_use]
    pub const fn before_tables(self) -> Self {
        let [association, map, version] = self.tables;
        Self { tables: [(association + 15) & 0xf, (map + 15) & 0xf, version], ..self }
    }
}

#[derive(Clone, Debug)]
struct MuxerStream {
    id: TrackId,
    packets: PidWriter,
    track: Track,
    tags: TrackTags,
    mapping: StreamMapping,
    assembler: AccessUnitWriter,
}

impl TsMuxer {
    /// Creates a program with the supported tracks of `wanted`. Returns `None` if there are none.
    pub fn new<'a>(wanted: impl IntoIterator<Item = (TrackId, &'a Track)>) -> Option<Self> {
        Self::tagged(wanted, |_| TrackTags::default())
    }

    /// Like [`Self::new`], with each track's language and purpose.
    pub fn tagged<'a>(
        wanted: impl IntoIterator<Item = (TrackId, &'a Track)>,
        tags_of: impl Fn(TrackId) -> TrackTags,
    ) -> Option<Self> {
        let mut streams = Vec::new();
        for (id, track) in wanted {
            let tags = tags_of(id);
            let Some(mapping) = access::mapping(&track.codec, tags) else { continue };
            let (packets, assembler) =
                (PidWriter::new(FIRST_PID + streams.len() as u16), AccessUnitWriter::new(track, tags));
            streams.push(MuxerStream { id, packets, track: track.clone(), tags, mapping, assembler });
        }
        let pcr_track = streams.iter().find(|stream| stream.track.codec.has_dependent_units()).or(streams.first())?.id;
        let clock = clock_of(&streams, pcr_track, LEAD_MIN);
        let messages = MessageWriter::new(MessageStreams::default());
        let tables = tables_of(&streams, pcr_track, messages.streams);
        Some(Self { tables, streams, pcr_track, clock, messages, scratch: Vec::new() })
    }

    /// Adds streams of messages to the program. The unit of a message must have the time of its frame.
    #[must_use]
    pub fn with_messages(self, streams: MessageStreams) -> Self {
        if streams == self.messages.streams {
            return self;
        }
        Self {
            tables: tables_of(&self.streams, self.pcr_track, streams),
            messages: MessageWriter::new(streams),
            ..self
        }
    }

    /// Sets the PCR far enough back for audio that lags, since a file's player need not wait for it.
    #[must_use]
    pub fn for_file(self) -> Self {
        Self { clock: clock_of(&self.streams, self.pcr_track, FILE_LEAD), ..self }
    }

    /// Writes the PAT and PMT. Call at the start, and about every 100 ms if readers can join at any time.
    pub fn tables(&mut self, out: &mut Vec<u8>) {
        self.tables.write(false, out);
    }

    /// Writes a unit, unless its track is not in the program.
    pub fn unit(&mut self, unit: &Unit, out: &mut Vec<u8>) {
        self.put(unit, false, out);
    }

    /// The state before the next unit of `track`; `None` if the track is not in the program.
    pub fn continuity(&self, track: TrackId) -> Option<TsContinuity> {
        let stream = self.streams.iter().find(|stream| stream.id == track)?;
        Some(TsContinuity {
            tables: self.tables.state(),
            track: stream.packets.counter,
            pcr_lead: self.clock.lead as u32,
        })
    }

    /// Restores a result of [`Self::continuity`].
    pub fn set_continuity(&mut self, track: TrackId, continuity: TsContinuity) {
        self.tables.set_state(continuity.tables);
        self.clock.lead = continuity.pcr_lead.into();
        if let Some(stream) = self.streams.iter_mut().find(|stream| stream.id == track) {
            stream.packets.counter = continuity.track;
        }
    }

    /// Forgets the timestamps and partial units so far, to write the same program from another point.
    pub fn restart(&mut self) {
        self.clock = clock_of(&self.streams, self.pcr_track, LEAD_MIN);
        self.streams.iter_mut().for_each(|stream| stream.assembler = AccessUnitWriter::new(&stream.track, stream.tags));
    }

    /// Continues the output of a muxer with other tracks or parameters. A track that stays keeps its PID. Another codec
    /// gets another PID, because demuxers would pass it to the old decoder.
    pub fn continue_from(&mut self, old: &Self) {
        let listed = |muxer: &Self| Tracks::tagged(muxer.streams.iter().map(|it| (it.track.clone(), it.tags)));
        let (Ok(tracks), Ok(old_tracks)) = (listed(self), listed(old)) else { return };
        let mut free = (FIRST_PID..).filter(|pid| old.streams.iter().all(|stream| stream.packets.pid != *pid));
        for (stream, before) in self.streams.iter_mut().zip(tracks.predecessors_if(&old_tracks, Track::has_codec_of)) {
            stream.packets = match before {
                Some(before) => old.streams[usize::from(before.0)].packets,
                None => PidWriter::new(free.next().unwrap_or(FIRST_PID)),
            };
        }
        self.tables = tables_of(&self.streams, self.pcr_track, self.messages.streams);
        self.tables.continue_from(&old.tables);
        self.clock.continue_from(&old.clock);
    }

    /// Writes a unit. With `to_wrap`, it uses enough packets for the track's next counter to be 0.
    fn put(&mut self, unit: &Unit, to_wrap: bool, out: &mut Vec<u8>) {
        if let Some(message) = TimedMessage::of_unit(unit, WallClock::default()) {
            return self.messages.write(&message.content, unit.pts, out);
        }
        let Some(stream) = self.streams.iter_mut().find(|stream| stream.id == unit.track) else { return };
        let ticks = |time: i64| timestamp(stream.track.clock_rate, time);
        let (pts, dts) = (ticks(unit.pts), ticks(unit.dts));
        self.scratch.clear();
        pes_header(stream.mapping.stream_id, pts, dts, &mut self.scratch);
        if !stream.assembler.write(&stream.track.codec, unit, &mut self.scratch) {
            return;
        }
        set_length(stream.mapping.stream_id, &mut self.scratch);
        self.clock.note(unit.track, dts);
        let pcr = (unit.track == self.pcr_track).then(|| (self.clock.stamp(dts) & TIME_MASK) as u64);
        let adaptation = AdaptationField { pcr, random_access: unit.random_access, discontinuity: false };
        stream.packets.write(&self.scratch, adaptation, to_wrap, out);
    }
}

/// Writes a self-contained segment: the tables, then the units. The output depends only on the arguments.
///
/// Continuity counters start at 0, and each track's last unit is spread over enough packets to wrap its counter, so
/// that the next segment continues this one. Only the counters of tables and messages jump, and they signal that.
pub fn segment(muxer: TsMuxer, units: &[Unit]) -> Vec<u8> {
    let mut writer = muxer.for_file();
    let bytes: usize = units.iter().map(|unit| unit.payload.len()).sum();
    let mut out = Vec::with_capacity(bytes + bytes / 16 + units.len() * PACKET_BYTES + 32 * PACKET_BYTES);
    writer.tables.write(true, &mut out);
    writer.messages.begin_segment();
    let last = |id: TrackId| units.iter().rposition(|unit| unit.track == id);
    let lasts: Vec<Option<usize>> = writer.streams.iter().map(|stream| last(stream.id)).collect();
    for (index, unit) in units.iter().enumerate() {
        writer.put(unit, lasts.contains(&Some(index)), &mut out);
    }
    out
}

fn tables_of(streams: &[MuxerStream], pcr_track: TrackId, messages: MessageStreams) -> PsiTables {
    let entry = |MuxerStream { packets, mapping, .. }: &MuxerStream| PmtStream {
        pid: packets.pid,
        stream_type: mapping.stream_type,
        descriptors: mapping.descriptors.clone(),
    };
    let pcr_pid = streams.iter().find(|stream| stream.id == pcr_track).map_or(FIRST_PID, |stream| stream.packets.pid);
    let entries: Vec<_> = streams.iter().map(entry).chain(messages.entries()).collect();
    PsiTables::new(&entries, pcr_pid, &messages.program_descriptors())
}

fn clock_of(streams: &[MuxerStream], pcr_track: TrackId, lead: i64) -> ProgramClock {
    let audio = streams.iter().filter(|stream| stream.id != pcr_track && stream.track.kind() == Kind::Audio);
    ProgramClock::new(lead, audio.map(|stream| stream.id))
}

/// Converts a time of the stream to a timestamp, which may still exceed 33 bits.
pub(super) fn timestamp(rate: ClockRate, time: i64) -> i64 {
    let hertz = i128::from(rate.hertz());
    (i128::from(time) * 90_000 + hertz / 2).div_euclid(hertz) as i64 + TIMESTAMP_OFFSET
}

/// Writes a PES header (section 2.4.3.6): start code, stream ID, length placeholder, alignment flag and timestamps.
pub(super) fn pes_header(stream_id: u8, pts: i64, dts: i64, out: &mut Vec<u8>) {
    out.extend_from_slice(&[0, 0, 1, stream_id, 0, 0, 0x84]);
    if pts == dts {
        out.extend_from_slice(&[0x80, 5]);
        put_time(2, pts, out);
    } else {
        out.extend_from_slice(&[0xc0, 10]);
        put_time(3, pts, out);
        put_time(1, dts, out);
    }
}

fn put_time(prefix: u8, time: i64, out: &mut Vec<u8>) {
    let time = time & TIME_MASK;
    out.push(prefix << 4 | (time >> 29) as u8 & 0xe | 1);
    out.push((time >> 22) as u8);
    out.push((time >> 14) as u8 | 1);
    out.push((time >> 7) as u8);
    out.push((time << 1) as u8 | 1);
}

/// Fills in the PES length. Video may leave it unspecified, and all other streams fit in 16 bits.
fn set_length(stream_id: u8, pes: &mut [u8]) {
    let length = u16::try_from(pes.len() - 6).unwrap_or(0);
    if stream_id & 0xf0 != 0xe0 {
        pes[4..6].copy_from_slice(&length.to_be_bytes());
    }
}
