//! RTP packets, packetized once per stream and shared by all its RTP readers.
//!
//! Each unit becomes one contiguous buffer in which every packet follows its interleaved frame header, as in RTSP over
//! TCP. A reader whose channels, payload types, sequence numbers and timestamps match the shared ones sends the buffer
//! unchanged; other readers patch a copy. Sequence numbers are assigned in log order when a unit is first packetized. A
//! unit that is packetized again for a joining reader keeps its numbers.

use std::collections::{HashMap, VecDeque};
use std::hash::{BuildHasher, RandomState};
use std::sync::{Arc, OnceLock, Weak};

use bytes::Bytes;
use parking_lot::Mutex;
use weft_cluster::map_tracks;
use weft_cluster::stream::{Entry, Stream, StreamKey};
use weft_proto::id::Position;
use weft_proto::limits::TRACKS_MAX;
use weft_proto::media::{Track, TrackId, TrackTags, Tracks};
use weft_proto::rtp::pack::{PacketSink, even_payload_bytes, pack};
use weft_proto::rtp::{HEADER_BYTES, Header};
use weft_proto::sdp::payload_type;

use super::worker_cache::{EgressId, WorkerCache};

thread_local!(static PACKED: WorkerCache<Position, Weak<PackedUnit>> = const { WorkerCache::new() });

/// Size of the interleaved frame header (RFC 2326 section 10.12).
pub const FRAME_BYTES: usize = 4;

/// The sequence numbers of the two newest groups are remembered, within these numbers of units. The maximum covers the
/// longest GOP (20 s) at 60 fps with 47 Hz audio, and the minimum the backlog of a slow reader.
const REMEMBERED_MIN: usize = 256;
const REMEMBERED_MAX: usize = 2560;

/// Number of units whose packets can be reused while a reader still holds them: about one second. Each entry keeps a
/// 120-byte allocation alive, 10 KB per stream.
const RECENT_MAX: usize = 64;

/// Which sent packets a stream keeps.
#[derive(Clone, Copy, Debug)]
pub struct PacketRetention {
    /// The most bytes to keep.
    pub bytes_max: usize,
    /// Whether readers can request packets again. If not, a stream with one reader keeps none.
    pub retransmits: bool,
}

impl PacketRetention {
    /// For readers on other workers, which need the same packets a moment later.
    pub const SHARING: Self = Self { bytes_max: 64 << 10, retransmits: false };
    /// One second at 16 Mbit/s.
    pub const RETRANSMISSION: Self = Self { bytes_max: 2 << 20, retransmits: true };
}

/// The packets of one unit.
#[derive(Debug)]
pub struct PackedUnit {
    framed: Bytes,
    /// End of each packet in `framed`.
    ends: Box<[u32]>,
    /// The RTP stream that the packets belong to.
    pub rtp_stream: TrackId,
    /// The SSRC, payload type and timestamp offset of the packets.
    pub shared: RtpStream,
    /// Sequence number of the first packet.
    pub first_sequence: u16,
    plain: OnceLock<Bytes>,
}

impl PackedUnit {
    /// Splits a document that only one reader gets into packets like `header`. The last one has the marker bit.
    pub(super) fn of_document(document: &[u8], header: Header, channel: u8, packet_bytes_max: usize) -> Self {
        let base = header.timestamp;
        let mut sink = PacketWriter { header, base, channel, buffer: Vec::new(), ends: Vec::new(), start: 0 };
        let mut payloads = document.chunks(packet_bytes_max - HEADER_BYTES).peekable();
        while let Some(payload) = payloads.next() {
            sink.begin(0);
            sink.put(payload);
            sink.end(payloads.peek().is_none());
        }
        Self {
            framed: sink.buffer.into(),
            ends: sink.ends.into(),
            rtp_stream: TrackId::MESSAGES,
            shared: RtpStream { ssrc: header.ssrc, payload_type: header.payload_type, offset: 0 },
            first_sequence: header.sequence,
            plain: OnceLock::new(),
        }
    }

    /// All packets, each prefixed with `$`, channel and length.
    pub const fn framed(&self) -> &Bytes {
        &self.framed
    }

    /// All packets back to back, as GSO requires.
    pub fn plain(&self) -> &Bytes {
        self.plain.get_or_init(|| {
            let mut plain = Vec::with_capacity(self.framed.len() - FRAME_BYTES * self.ends.len());
            self.packets().for_each(|packet| plain.extend_from_slice(packet));
            plain.into()
        })
    }

    /// Each packet, without frame header.
    pub fn packets(&self) -> impl ExactSizeIterator<Item = &[u8]> {
        let mut start = 0;
        self.ends.iter().map(move |end| {
            let packet = &self.framed[start + FRAME_BYTES..*end as usize];
            start = *end as usize;
            packet
        })
    }

    /// Number of packets.
    pub const fn count(&self) -> u16 {
        self.ends.len() as u16
    }

    /// Payload bytes of all packets, without RTP headers.
    pub(crate) const fn payload_bytes(&self) -> usize {
        self.framed.len() - (FRAME_BYTES + HEADER_BYTES) * self.ends.len()
    }
}

#[cfg(any(test, feature = "testing"))]
impl PackedUnit {
    /// Wraps raw packets for tests.
    pub fn of(packets: &[Vec<u8>]) -> Arc<Self> {
        let (mut framed, mut ends) = (Vec::new(), Vec::new());
        for packet in packets {
            framed.extend_from_slice(&[0; FRAME_BYTES]);
            framed.extend_from_slice(packet);
            ends.push(framed.len() as u32);
        }
        let shared = RtpStream { ssrc: 0, payload_type: 0, offset: 0 };
        let (framed, ends) = (framed.into(), ends.into());
        Arc::new(Self { framed, ends, rtp_stream: TrackId(0), shared, first_sequence: 0, plain: OnceLock::new() })
    }
}

/// RTP parameters shared by all readers of a track.
#[derive(Clone, Copy, Debug)]
pub struct RtpStream {
    /// Synchronisation source.
    pub ssrc: u32,
    /// Payload type.
    pub payload_type: u8,
    /// RTP timestamp minus path time, in ticks modulo 2^32.
    pub offset: u32,
}

/// A stream's RTP packets.
#[derive(Debug)]
pub struct RtpEgress {
    id: EgressId,
    pub(super) packet_bytes_max: usize,
    /// Whether a frame's fragments have nearly equal sizes, instead of the largest.
    is_even: bool,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    rtp_streams: Vec<RtpStreamState>,
    tracks: Tracks,
    /// The RTP stream for each of `tracks`.
    map: Vec<TrackId>,
    remembered: VecDeque<SequenceRecord>,
    newest_group: Option<Position>,
    recent: VecDeque<(Position, Weak<PackedUnit>)>,
    /// The newest units, in log order.
    warm: VecDeque<(Position, Arc<PackedUnit>)>,
    warm_bytes: usize,
    retention: PacketRetention,
}

#[derive(Debug)]
struct RtpStreamState {
    rtp_stream: RtpStream,
    track: Track,
    tags: TrackTags,
    next_sequence: u16,
}

#[derive(Debug)]
struct SequenceRecord {
    position: Position,
    first_sequence: u16,
}

impl RtpEgress {
    /// Creates the egress for a stream's current `tracks`. `packet_bytes_max` includes the RTP header.
    pub fn new(tracks: &Tracks, packet_bytes_max: usize, retention: PacketRetention) -> Self {
        let mut state = State {
            rtp_streams: Vec::new(),
            tracks: tracks.clone(),
            map: Vec::new(),
            remembered: VecDeque::new(),
            newest_group: None,
            recent: VecDeque::new(),
            warm: VecDeque::new(),
            warm_bytes: 0,
            retention,
        };
        tracks.iter().for_each(|(id, track)| state.set_rtp_stream(id, track, tracks.tags(id)));
        state.map = tracks.iter().map(|(id, _)| id).collect();
        Self { id: EgressId::default(), packet_bytes_max, is_even: false, state: Mutex::new(state) }
    }

    /// Returns the RTP stream for each track that a reader joined with.
    pub fn rtp_streams_of(&self, tracks: &Tracks) -> Vec<Option<RtpStream>> {
        let state = self.state.lock();
        let rtp_streams = state.rtp_stream_tracks();
        map_tracks(&rtp_streams, tracks)
            .into_iter()
            .map(|id| Some(state.rtp_streams[usize::from(id?.0)].rtp_stream))
            .collect()
    }

    /// Returns the packets for a log entry.
    pub fn pack(&self, entry: &Entry) -> Arc<PackedUnit> {
        PACKED.with(|cache| {
            cache.get(self.id, &entry.position, Weak::upgrade).flatten().unwrap_or_else(|| {
                let packed = self.pack_locked(entry);
                cache.insert(self.id, entry.position, Arc::downgrade(&packed));
                packed
            })
        })
    }

    /// Like [`Self::pack`], but always takes the lock that all workers share.
    pub fn pack_locked(&self, entry: &Entry) -> Arc<PackedUnit> {
        self.pack_with(entry, true)
    }

    /// Like [`Self::pack`], for a stream's only reader. The packets are kept only if it can request them again.
    pub(super) fn pack_unshared(&self, entry: &Entry) -> Arc<PackedUnit> {
        self.pack_with(entry, false)
    }

    fn payload_bytes_max(&self, entry: &Entry) -> usize {
        let max = self.packet_bytes_max - HEADER_BYTES;
        let track = entry.tracks.get(entry.unit.track).filter(|_| self.is_even);
        track.map_or(max, |track| even_payload_bytes(&track.codec, &entry.unit, max))
    }

    fn pack_with(&self, entry: &Entry, is_shared: bool) -> Arc<PackedUnit> {
        let mut state = self.state.lock();
        if !entry.tracks.is_same_list(&state.tracks) {
            state.follow(&entry.tracks);
        }
        let rtp_stream = state.rtp_stream_for(entry);
        let next_sequence = state.rtp_streams[usize::from(rtp_stream.0)].next_sequence;
        let (first_sequence, is_newest) = match state.known(entry.position) {
            CacheLookup::Packed(packed) => return packed,
            CacheLookup::Numbered(sequence) => (sequence, false),
            CacheLookup::Next => (next_sequence, true),
            // This unit was skipped when the numbers were assigned, so its reader renumbers the packets.
            CacheLookup::Never => (next_sequence, false),
        };
        let packed = Arc::new(state.make(self.payload_bytes_max(entry), entry, rtp_stream, first_sequence));
        if is_newest {
            state.remember(entry, &packed);
        }
        if is_shared || state.retention.retransmits {
            state.keep_warm(entry.position, &packed, is_newest);
        } else {
            (state.recent, state.warm, state.warm_bytes) = Default::default();
        }
        packed
    }
}

enum CacheLookup {
    Packed(Arc<PackedUnit>),
    Numbered(u16),
    Next,
    Never,
}

impl State {
    fn set_rtp_stream(&mut self, id: TrackId, track: &Track, tags: TrackTags) {
        let mut random = RandomState::new().hash_one(id);
        // Reusing an SSRC under one key would break SRTP. The lowest bit is reserved for the retransmission SSRC.
        while self.rtp_streams.iter().any(|other| other.rtp_stream.ssrc | 1 == random as u32 | 1) {
            random = RandomState::new().hash_one(id);
        }
        let rtp_stream =
            RtpStream { ssrc: random as u32, payload_type: payload_type(id, track), offset: (random >> 32) as u32 };
        let next_sequence = RandomState::new().hash_one(rtp_stream.ssrc) as u16;
        let state = RtpStreamState { rtp_stream, track: track.clone(), tags, next_sequence };
        match self.rtp_streams.get_mut(usize::from(id.0)) {
            Some(old) => *old = state,
            None => self.rtp_streams.push(state),
        }
    }

    fn rtp_stream_tracks(&self) -> Tracks {
        let tracks = self.rtp_streams.iter().map(|rtp_stream| (rtp_stream.track.clone(), rtp_stream.tags));
        Tracks::tagged(tracks).unwrap_or_else(|_| self.tracks.clone())
    }

    /// Handles another track list: matching tracks keep their RTP streams, and new tracks get new ones.
    fn follow(&mut self, tracks: &Tracks) {
        self.tracks = tracks.clone();
        let mut continued = map_tracks(&self.rtp_stream_tracks(), tracks);
        for (id, track) in tracks {
            if continued[usize::from(id.0)].is_none() {
                // An old stream is kept for a track that returns, as long as there is space.
                let ids = (self.rtp_streams.len()..TRACKS_MAX).chain((0..TRACKS_MAX).rev());
                let unused = ids.map(|index| TrackId(index as u8)).find(|id| !continued.contains(&Some(*id)));
                let rtp_stream = unused.unwrap_or_default();
                self.set_rtp_stream(rtp_stream, track, tracks.tags(id));
                continued[usize::from(id.0)] = Some(rtp_stream);
            }
        }
        self.map = continued.into_iter().flatten().collect();
    }

    fn rtp_stream_for(&self, entry: &Entry) -> TrackId {
        self.map.get(usize::from(entry.unit.track.0)).copied().unwrap_or_default()
    }

    fn known(&self, position: Position) -> CacheLookup {
        if self.remembered.back().is_none_or(|last| last.position < position) {
            return CacheLookup::Next;
        }
        let recent = self.recent.iter().rev().find(|(known, _)| *known == position);
        if let Some(packed) = recent.and_then(|(_, packed)| packed.upgrade()) {
            return CacheLookup::Packed(packed);
        }
        if let Ok(at) = self.warm.binary_search_by_key(&position, |(known, _)| *known) {
            return CacheLookup::Packed(self.warm[at].1.clone());
        }
        match self.remembered.binary_search_by(|known| known.position.cmp(&position)) {
            Ok(at) => CacheLookup::Numbered(self.remembered[at].first_sequence),
            Err(_) => CacheLookup::Never,
        }
    }

    fn make(&self, payload_bytes_max: usize, entry: &Entry, rtp_stream: TrackId, first_sequence: u16) -> PackedUnit {
        let RtpStream { ssrc, payload_type, offset } = self.rtp_streams[usize::from(rtp_stream.0)].rtp_stream;
        let timestamp = (entry.unit.pts as u32).wrapping_add(offset);
        let header = Header { marker: false, payload_type, sequence: first_sequence, timestamp, ssrc };
        let packets = entry.unit.payload.len() / payload_bytes_max + 2;
        let buffer = Vec::with_capacity(entry.unit.payload.len() + packets * (FRAME_BYTES + HEADER_BYTES + 4));
        let mut sink = PacketWriter {
            header,
            base: timestamp,
            channel: rtp_stream.0.wrapping_mul(2),
            buffer,
            ends: Vec::new(),
            start: 0,
        };
        if let Some(track) = entry.tracks.get(entry.unit.track) {
            pack(&track.codec, &entry.unit, payload_bytes_max, &mut sink);
        }
        let (framed, ends) = (sink.buffer.into(), sink.ends.into());
        let shared = self.rtp_streams[usize::from(rtp_stream.0)].rtp_stream;
        PackedUnit { framed, ends, rtp_stream, shared, first_sequence, plain: OnceLock::new() }
    }

    fn remember(&mut self, entry: &Entry, packed: &Arc<PackedUnit>) {
        let rtp_stream = &mut self.rtp_streams[usize::from(packed.rtp_stream.0)];
        rtp_stream.next_sequence = packed.first_sequence.wrapping_add(packed.count());
        if entry.group_start
            && let Some(previous) = self.newest_group.replace(entry.position)
        {
            let older = self.remembered.partition_point(|known| known.position < previous);
            self.remembered.drain(..older.min(self.remembered.len().saturating_sub(REMEMBERED_MIN)));
        }
        self.remembered.push_back(SequenceRecord { position: entry.position, first_sequence: packed.first_sequence });
        if self.remembered.len() > REMEMBERED_MAX {
            self.remembered.pop_front();
        }
    }

    /// Units come out of order when audio overtakes video that waits for bandwidth, and that video must be available for
    /// retransmission too. Evicting in log order keeps old units from displacing those that many readers need now.
    fn keep_warm(&mut self, position: Position, packed: &Arc<PackedUnit>, is_newest: bool) {
        if is_newest {
            self.recent.push_back((position, Arc::downgrade(packed)));
            if self.recent.len() > RECENT_MAX {
                self.recent.pop_front();
            }
        }
        self.warm_bytes += packed.framed.len();
        let at = self.warm.iter().rposition(|(known, _)| *known < position).map_or(0, |before| before + 1);
        self.warm.insert(at, (position, packed.clone()));
        while self.warm_bytes > self.retention.bytes_max && self.warm.len() > 1 {
            if let Some((_, cold)) = self.warm.pop_front() {
                self.warm_bytes -= cold.framed.len();
            }
        }
    }
}

/// Writes framed packets back to back into one buffer.
struct PacketWriter {
    header: Header,
    base: u32,
    channel: u8,
    buffer: Vec<u8>,
    ends: Vec<u32>,
    start: usize,
}

impl PacketSink for PacketWriter {
    fn begin(&mut self, ticks_after: u32) {
        self.start = self.buffer.len();
        self.header.timestamp = self.base.wrapping_add(ticks_after);
        self.buffer.extend_from_slice(&[0; FRAME_BYTES + HEADER_BYTES]);
    }

    fn put(&mut self, bytes: &[u8]) {
        self.buffer.extend_from_slice(bytes);
    }

    fn end(&mut self, marker: bool) {
        self.header.marker = marker;
        let packet_bytes = (self.buffer.len() - self.start - FRAME_BYTES) as u16;
        let [high, low] = packet_bytes.to_be_bytes();
        let mut header = [0; HEADER_BYTES];
        self.header.write(&mut header);
        self.buffer[self.start..self.start + FRAME_BYTES].copy_from_slice(&[b'$', self.channel, high, low]);
        self.buffer[self.start + FRAME_BYTES..self.start + FRAME_BYTES + HEADER_BYTES].copy_from_slice(&header);
        self.header.sequence = self.header.sequence.wrapping_add(1);
        self.ends.push(self.buffer.len() as u32);
    }
}

/// A node's RTP egresses, one per stream. Each lives as long as a reader holds it.
#[derive(Debug)]
pub struct RtpEgresses {
    streams: Mutex<HashMap<StreamKey, Weak<RtpEgress>>>,
    retention: PacketRetention,
    is_even: bool,
}

impl RtpEgresses {
    /// Creates an empty set.
    pub fn new(retention: PacketRetention) -> Self {
        Self { streams: Mutex::default(), retention, is_even: false }
    }

    /// Splits frames into packets of nearly equal size, so that a further packet can join their GSO send.
    #[must_use]
    pub fn with_even_packets(self) -> Self {
        Self { is_even: true, ..self }
    }

    /// Returns the stream's egress, creating it for the first reader.
    pub fn of(&self, stream: &Stream, tracks: &Tracks, packet_bytes_max: usize) -> Arc<RtpEgress> {
        let mut streams = self.streams.lock();
        if let Some(egress) = streams.get(&stream.key()).and_then(Weak::upgrade) {
            return egress;
        }
        streams.retain(|_, egress| egress.strong_count() > 0);
        let egress =
            Arc::new(RtpEgress { is_even: self.is_even, ..RtpEgress::new(tracks, packet_bytes_max, self.retention) });
        streams.insert(stream.key(), Arc::downgrade(&egress));
        egress
    }
}
