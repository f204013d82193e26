//! MPEG-TS, muxed once per stream and shared by all its readers.
//!
//! The first reader to reach a unit muxes it. A reader that joins gets older units, or other timestamps, from a muxer
//! of its own. That one takes its continuity counters from the shared muxer's record, so the reader later continues
//! with the shared bytes unchanged. Each reader writes its own packets of timed data, which have their own PIDs.

use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Weak};

use bytes::Bytes;
use parking_lot::Mutex;
use weft_cluster::stream::{Delivery, Entry, Stream, StreamKey};
use weft_proto::id::Position;
use weft_proto::id3;
use weft_proto::media::{Kind, TimedMessage, Tracks, Unit};
use weft_proto::ts::{MessageStreams, MessageWriter, PACKET_BYTES, TsContinuity, TsMuxer, TsRenumberer};

use super::worker_cache::{EgressId, WorkerCache};

thread_local!(static MUXED: WorkerCache<Position, (MuxedUnit, Weak<Bytes>)> = const { WorkerCache::new() });

/// Number of units whose counters are remembered: the longest GOP, as for RTP.
const REMEMBERED_MAX: usize = 2560;

/// Bytes of muxed units that are kept for readers that come later.
const WARM_BYTES_MAX: usize = 256 << 10;

/// Number of previous programs that are kept.
const EARLIER_MAX: usize = 4;

/// The interval of the tables, in microseconds.
const TABLES_INTERVAL: u64 = 100_000;

/// The description of the ID3 frames that have a message as JSON.
const JSON_DESCRIPTION: &str = "weft";

/// The timed data that a reader gets.
#[derive(Clone, Copy, Debug, Default)]
pub struct TsMessages {
    /// The program's streams for it.
    pub streams: MessageStreams,
    /// If set, every message also becomes an ID3 tag with this text.
    pub to_json: Option<fn(&TimedMessage) -> String>,
}

/// A node's transport streams, one per stream and set of message streams. Each lives as long as a reader holds it.
#[derive(Debug, Default)]
pub struct TsEgresses {
    streams: Mutex<HashMap<ProgramKey, Weak<Mutex<SharedTs>>>>,
}

type ProgramKey = (StreamKey, MessageStreams);

/// One reader's transport stream.
#[derive(Debug)]
pub struct TsReader {
    egress: EgressId,
    shared: Arc<Mutex<SharedTs>>,
    own: TsProgram,
    renumberer: TsRenumberer,
    has_tables: bool,
    messages: MessageWriter,
    to_json: Option<fn(&TimedMessage) -> String>,
}

#[derive(Debug, Default)]
struct SharedTs {
    id: EgressId,
    program: TsProgram,
    /// The previous programs, whose PIDs a reader of older units must use too.
    earlier: VecDeque<TsProgram>,
    remembered: VecDeque<MuxedUnit>,
    /// The packets of the last units in `remembered`.
    warm: VecDeque<Arc<Bytes>>,
    warm_bytes: usize,
    tables_at: Option<i64>,
}

#[derive(Clone, Copy, Debug)]
struct MuxedUnit {
    position: Position,
    before: TsContinuity,
    has_tables: bool,
}

/// A muxer that follows the changes of a stream's tracks.
#[derive(Clone, Debug, Default)]
struct TsProgram {
    tracks: Option<Tracks>,
    muxer: Option<TsMuxer>,
    /// The position of the only audio track to carry.
    audio_index: Option<usize>,
    message_streams: MessageStreams,
}

impl TsEgresses {
    /// Adds a reader to a stream.
    pub fn reader(&self, stream: &Stream, messages: TsMessages) -> TsReader {
        let key = (stream.key(), messages.streams);
        let mut streams = self.streams.lock();
        let shared = streams.get(&key).and_then(Weak::upgrade).unwrap_or_else(|| {
            streams.retain(|_, shared| shared.strong_count() > 0);
            let shared = SharedTs::new(None, messages.streams);
            streams.insert(key, Arc::downgrade(&shared));
            shared
        });
        TsReader::new(shared, messages)
    }
}

impl TsReader {
    fn new(shared: Arc<Mutex<SharedTs>>, TsMessages { streams, to_json }: TsMessages) -> Self {
        let egress = shared.lock().id;
        Self {
            egress,
            shared,
            own: TsProgram::default(),
            renumberer: TsRenumberer::default(),
            has_tables: false,
            messages: MessageWriter::new(streams),
            to_json,
        }
    }

    /// Creates a reader with a muxer of its own, for a program that has only the audio track at this position.
    pub fn with_one_audio_track(index: usize, messages: TsMessages) -> Self {
        Self::new(SharedTs::new(Some(index), messages.streams), messages)
    }

    /// The packets of a unit; `None` if MPEG-TS cannot carry its track.
    pub fn packets(&mut self, delivery: &Delivery) -> Option<Bytes> {
        if delivery.entry.unit.is_message() {
            return self.message_packets(delivery);
        }
        let (muxed, shared) = self.find_or_mux(&delivery.entry);
        let has_tables = muxed.is_some_and(|muxed| muxed.has_tables);
        let is_retimed = delivery.squeeze.is_some();
        let packets = match shared.filter(|_| !is_retimed && (has_tables || self.has_tables)) {
            Some(shared) => {
                self.own = TsProgram::default();
                Bytes::clone(&shared)
            }
            None => self.mux(delivery, muxed)?,
        };
        self.has_tables = true;
        Some(self.renumberer.pass(packets))
    }

    fn message_packets(&mut self, delivery: &Delivery) -> Option<Bytes> {
        // A demuxer would not know their PIDs yet.
        if !self.has_tables {
            return None;
        }
        let placed = delivery.message()?;
        let mut out = Vec::new();
        self.messages.write(&placed.message.content, placed.micros, &mut out);
        if let Some(to_json) = self.to_json {
            let tag = id3::text_tag(JSON_DESCRIPTION, &to_json(&placed.message));
            self.messages.write_tag(&tag, delivery.document_micros(&placed), &mut out);
        }
        (!out.is_empty()).then(|| out.into())
    }

    /// Asks this worker's cache, and then the shared muxer.
    fn find_or_mux(&self, entry: &Entry) -> (Option<MuxedUnit>, Option<Arc<Bytes>>) {
        MUXED.with(|cache| {
            if let Some((muxed, packets)) = cache.get(self.egress, &entry.position, Clone::clone) {
                return (Some(muxed), packets.upgrade());
            }
            let (muxed, packets) = self.shared.lock().find_or_mux(entry);
            if let Some((muxed, packets)) = muxed.zip(packets.as_ref()) {
                cache.insert(self.egress, entry.position, (muxed, Arc::downgrade(packets)));
            }
            (muxed, packets)
        })
    }

    fn mux(&mut self, delivery: &Delivery, muxed: Option<MuxedUnit>) -> Option<Bytes> {
        let Entry { unit, tracks, .. } = &*delivery.entry;
        if !self.own.has(tracks) {
            self.own = self.shared.lock().program_like(tracks);
        }
        let (muxer, rate) = (self.own.follow(tracks)?, tracks.get(unit.track)?.clock_rate);
        muxer.continuity(unit.track)?;
        let mut has_tables = !self.has_tables;
        if let Some(muxed) = muxed {
            let is_extra = has_tables && !muxed.has_tables;
            muxer.set_continuity(unit.track, if is_extra { muxed.before.before_tables() } else { muxed.before });
            has_tables |= muxed.has_tables;
        }
        Some(mux_unit(muxer, has_tables, &Unit { pts: delivery.pts(rate), dts: delivery.dts(rate), ..unit.clone() }))
    }
}

impl SharedTs {
    fn new(audio_index: Option<usize>, message_streams: MessageStreams) -> Arc<Mutex<Self>> {
        let program = TsProgram { audio_index, message_streams, ..TsProgram::default() };
        Arc::new(Mutex::new(Self { program, ..Self::default() }))
    }

    /// Returns the record of a unit, unless it was passed over, and its packets if they are still there.
    fn find_or_mux(&mut self, entry: &Entry) -> (Option<MuxedUnit>, Option<Arc<Bytes>>) {
        if self.remembered.back().is_none_or(|last| last.position < entry.position) {
            self.mux(entry);
        }
        let Ok(at) = self.remembered.binary_search_by_key(&entry.position, |muxed| muxed.position) else {
            return (None, None);
        };
        let warm_at = (at + self.warm.len()).checked_sub(self.remembered.len());
        (Some(self.remembered[at]), warm_at.map(|at| self.warm[at].clone()))
    }

    /// Returns a copy of the program for these tracks, or else of the current one, for a reader's own timestamps.
    fn program_like(&self, tracks: &Tracks) -> TsProgram {
        let mut program = self.earlier.iter().find(|program| program.has(tracks)).unwrap_or(&self.program).clone();
        program.muxer.iter_mut().for_each(TsMuxer::restart);
        program
    }

    fn mux(&mut self, entry: &Entry) {
        let Entry { unit, tracks, position, dts_micros, .. } = entry;
        let is_new_program = !self.program.has(tracks);
        if is_new_program {
            self.earlier.truncate(EARLIER_MAX - 1);
            self.earlier.push_front(self.program.clone());
        }
        let Some(muxer) = self.program.follow(tracks) else { return };
        let Some(before) = muxer.continuity(unit.track) else { return };
        // The leading track sets the pace: other tracks may be far ahead of it or behind.
        let is_due = tracks.leading().is_none_or(|leading| leading == unit.track)
            && (self.tables_at.is_none_or(|at| dts_micros.abs_diff(at) >= TABLES_INTERVAL)
                || unit.random_access && tracks.leading().is_some());
        let has_tables = is_new_program || is_due;
        if is_due {
            self.tables_at = Some(*dts_micros);
        }
        let packets = mux_unit(muxer, has_tables, unit);
        self.warm_bytes += packets.len();
        self.warm.push_back(Arc::new(packets));
        self.remembered.push_back(MuxedUnit { position: *position, before, has_tables });
        if self.remembered.len() > REMEMBERED_MAX {
            self.remembered.pop_front();
        }
        // A large keyframe does not count against the units that follow it.
        while self.warm.front().is_some_and(|oldest| self.warm_bytes - oldest.len() > WARM_BYTES_MAX)
            || self.warm.len() > self.remembered.len()
        {
            self.warm_bytes -= self.warm.pop_front().map_or(0, |cold| cold.len());
        }
    }
}

impl TsProgram {
    fn has(&self, tracks: &Tracks) -> bool {
        self.tracks.as_ref().is_some_and(|own| own.is_same_list(tracks))
    }

    fn follow(&mut self, tracks: &Tracks) -> Option<&mut TsMuxer> {
        if !self.has(tracks) {
            // Sorted by kind, so that a publisher with another order of tracks keeps the PIDs.
            let mut sorted: Vec<_> = tracks.iter().collect();
            if let Some(index) = self.audio_index {
                let mut positions = 0..;
                sorted.retain(|(_, track)| track.kind() != Kind::Audio || positions.next() == Some(index));
            }
            sorted.sort_by_key(|(_, track)| (track.kind() != Kind::Video, track.kind() != Kind::Audio));
            let mut next =
                TsMuxer::tagged(sorted, |id| tracks.tags(id)).map(|muxer| muxer.with_messages(self.message_streams));
            if let Some((next, old)) = next.as_mut().zip(self.muxer.as_ref()) {
                next.continue_from(old);
            }
            (self.tracks, self.muxer) = (Some(tracks.clone()), next);
        }
        self.muxer.as_mut()
    }
}

fn mux_unit(muxer: &mut TsMuxer, has_tables: bool, unit: &Unit) -> Bytes {
    let packets = unit.payload.len() / (PACKET_BYTES - 4) + if has_tables { 4 } else { 2 };
    let mut out = Vec::with_capacity(packets * PACKET_BYTES);
    if has_tables {
        muxer.tables(&mut out);
    }
    muxer.unit(unit, &mut out);
    out.into()
}
