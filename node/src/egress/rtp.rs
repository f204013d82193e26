//! RTP packets, packed once per stream and shared by all its RTP readers.
//!
//! A unit becomes one contiguous buffer with each packet behind its interleaved frame header, as RTSP over TCP sends it.
//! A reader whose channels, payload types, sequence numbers and times are the shared ones sends that buffer as it is;
//! any other copies it and patches its own in. Sequence numbers are given in the order of the log to the units that are
//! packed first; a unit packed again later (for a reader that joins) gets the same numbers.

use std::collections::{HashMap, VecDeque};
use std::hash::{BuildHasher, RandomState};
use std::sync::{Arc, OnceLock, Weak};

use bytes::Bytes;
use parking_lot::Mutex;
use weft_cluster::map_tracks;
use weft_cluster::stream::{Entry, Stream, StreamKey};
use weft_proto::id::Position;
use weft_proto::media::{Track, TrackId, Tracks};
use weft_proto::rtp::pack::{PacketSink, pack};
use weft_proto::rtp::{HEADER_BYTES, Header};
use weft_proto::sdp::payload_type;

/// Bytes before a packet inside an RTSP connection (RFC 2326 section 10.12).
pub const FRAME_BYTES: usize = 4;

/// Units whose numbers are remembered, beyond which the oldest are forgotten: the largest group (20 s) at 60 fps with
/// 47 Hz audio, and what the log keeps before it. 24 bytes each, 60 KB a stream that is read.
const REMEMBERED_MAX: usize = 2560;

/// Units whose packets are found again while a reader still sends them: about a second. Each keeps the 120 bytes of its
/// record allocated, 10 KB a stream.
const RECENT_MAX: usize = 64;

/// Bytes of packed units that are kept for the other workers, who come a moment later.
pub const WARM_BYTES: usize = 64 << 10;

/// The same where readers may ask for packets again: a second of 16 Mbit/s.
pub const HISTORY_BYTES: usize = 2 << 20;

/// The packets of one unit.
#[derive(Debug)]
pub struct PackedUnit {
    framed: Bytes,
    /// End of each packet in `framed`.
    ends: Box<[u32]>,
    /// Which RTP stream it belongs to.
    pub rtp_stream: TrackId,
    /// What the packets bear beside their numbers and times.
    pub shared: RtpStream,
    /// Sequence number of the first packet.
    pub first_sequence: u16,
    plain: OnceLock<Bytes>,
}

impl PackedUnit {
    /// All packets, each behind `$`, channel and length.
    pub const fn framed(&self) -> &Bytes {
        &self.framed
    }

    /// All packets one behind the other, as GSO wants them.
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
    pub const fn payload_bytes(&self) -> usize {
        self.framed.len() - (FRAME_BYTES + HEADER_BYTES) * self.ends.len()
    }
}

#[cfg(test)]
impl PackedUnit {
    /// These packets, for tests of what is made of them.
    pub(crate) fn of(packets: &[Vec<u8>]) -> Arc<Self> {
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

/// What readers of a track share beside the packets.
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
    packet_bytes_max: usize,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    rtp_streams: Vec<RtpStreamState>,
    tracks: Tracks,
    generation: u32,
    /// RTP stream of each track of the current generation.
    map: Vec<TrackId>,
    remembered: VecDeque<SequenceRecord>,
    recent: VecDeque<(Position, Weak<PackedUnit>)>,
    warm: VecDeque<Arc<PackedUnit>>,
    warm_bytes: usize,
    warm_bytes_max: usize,
}

#[derive(Debug)]
struct RtpStreamState {
    rtp_stream: RtpStream,
    track: Track,
    next_sequence: u16,
}

#[derive(Debug)]
struct SequenceRecord {
    position: Position,
    first_sequence: u16,
}

impl RtpEgress {
    /// For a stream whose tracks are `tracks` now. `packet_bytes_max`: RTP packet with header.
    /// `warm_bytes_max`: how much of what was sent is kept.
    pub fn new(tracks: &Tracks, packet_bytes_max: usize, warm_bytes_max: usize) -> Self {
        let mut state = State {
            rtp_streams: Vec::new(),
            tracks: tracks.clone(),
            generation: 0,
            map: Vec::new(),
            remembered: VecDeque::new(),
            recent: VecDeque::new(),
            warm: VecDeque::new(),
            warm_bytes: 0,
            warm_bytes_max,
        };
        tracks.iter().for_each(|(id, track)| state.add_rtp_stream(id, track));
        state.map = tracks.iter().map(|(id, _)| id).collect();
        Self { packet_bytes_max, state: Mutex::new(state) }
    }

    /// RTP streams of the tracks a reader joined with.
    pub fn rtp_streams_of(&self, tracks: &Tracks) -> Vec<Option<RtpStream>> {
        let state = self.state.lock();
        let rtp_streams = state.rtp_stream_tracks();
        map_tracks(&rtp_streams, tracks)
            .into_iter()
            .map(|id| Some(state.rtp_streams[usize::from(id?.0)].rtp_stream))
            .collect()
    }

    /// The sequence number that the next packet of an RTP stream will bear.
    pub fn next_sequence(&self, id: TrackId) -> u16 {
        self.state.lock().rtp_streams.get(usize::from(id.0)).map_or(0, |rtp_stream| rtp_stream.next_sequence)
    }

    /// The packets of an entry of the stream's log.
    pub fn pack(&self, entry: &Entry) -> Arc<PackedUnit> {
        let mut state = self.state.lock();
        if entry.generation > state.generation {
            state.follow(entry);
        }
        let rtp_stream = state.rtp_stream_for(entry);
        let sequence = match state.known(entry.position) {
            CacheLookup::Packed(packed) => return packed,
            CacheLookup::Numbered(sequence) => Some(sequence),
            CacheLookup::Next => None,
            // Was passed over when the others were packed: its numbers are its reader's own affair.
            CacheLookup::Never => {
                let sequence = state.rtp_streams[usize::from(rtp_stream.0)].next_sequence;
                return Arc::new(state.make(self.packet_bytes_max, entry, rtp_stream, sequence));
            }
        };
        let first = sequence.unwrap_or(state.rtp_streams[usize::from(rtp_stream.0)].next_sequence);
        let packed = Arc::new(state.make(self.packet_bytes_max, entry, rtp_stream, first));
        // What is made once more is old: it would push out what many readers want now.
        if sequence.is_none() {
            state.remember(entry.position, &packed);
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
    fn add_rtp_stream(&mut self, id: TrackId, track: &Track) {
        let mut random = RandomState::new().hash_one(id);
        // Two sources with one number under one key would be an end of SRTP. The last bit is for the source of repairs.
        while self.rtp_streams.iter().any(|other| other.rtp_stream.ssrc | 1 == random as u32 | 1) {
            random = RandomState::new().hash_one(id);
        }
        let rtp_stream =
            RtpStream { ssrc: random as u32, payload_type: payload_type(id, track), offset: (random >> 32) as u32 };
        let next_sequence = RandomState::new().hash_one(rtp_stream.ssrc) as u16;
        self.rtp_streams.push(RtpStreamState { rtp_stream, track: track.clone(), next_sequence });
    }

    fn rtp_stream_tracks(&self) -> Tracks {
        let tracks = self.rtp_streams.iter().map(|rtp_stream| rtp_stream.track.clone()).collect();
        Tracks::new(tracks).unwrap_or_else(|_| self.tracks.clone())
    }

    /// Another publisher: its tracks go on in the RTP streams they continue, new ones get RTP streams of their own.
    fn follow(&mut self, entry: &Entry) {
        self.generation = entry.generation;
        self.tracks = entry.tracks.clone();
        let continued = map_tracks(&self.rtp_stream_tracks(), &entry.tracks);
        self.map = continued
            .into_iter()
            .zip(entry.tracks.iter())
            .map(|(rtp_stream, (_, track))| {
                rtp_stream.unwrap_or_else(|| {
                    let id = TrackId(self.rtp_streams.len() as u8);
                    self.add_rtp_stream(id, track);
                    id
                })
            })
            .collect();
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
        match self.remembered.binary_search_by(|known| known.position.cmp(&position)) {
            Ok(at) => CacheLookup::Numbered(self.remembered[at].first_sequence),
            Err(_) => CacheLookup::Never,
        }
    }

    fn make(&self, packet_bytes_max: usize, entry: &Entry, rtp_stream: TrackId, first_sequence: u16) -> PackedUnit {
        let RtpStream { ssrc, payload_type, offset } = self.rtp_streams[usize::from(rtp_stream.0)].rtp_stream;
        let timestamp = (entry.unit.pts as u32).wrapping_add(offset);
        let header = Header { marker: false, payload_type, sequence: first_sequence, timestamp, ssrc };
        let packets = entry.unit.payload.len() / (packet_bytes_max - HEADER_BYTES) + 2;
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
            pack(&track.codec, &entry.unit, packet_bytes_max - HEADER_BYTES, &mut sink);
        }
        let (framed, ends) = (sink.buffer.into(), sink.ends.into());
        let shared = self.rtp_streams[usize::from(rtp_stream.0)].rtp_stream;
        PackedUnit { framed, ends, rtp_stream, shared, first_sequence, plain: OnceLock::new() }
    }

    fn remember(&mut self, position: Position, packed: &Arc<PackedUnit>) {
        let rtp_stream = &mut self.rtp_streams[usize::from(packed.rtp_stream.0)];
        rtp_stream.next_sequence = packed.first_sequence.wrapping_add(packed.count());
        let first_sequence = packed.first_sequence;
        self.remembered.push_back(SequenceRecord { position, first_sequence });
        if self.remembered.len() > REMEMBERED_MAX {
            self.remembered.pop_front();
        }
        self.keep_warm(packed);
        self.recent.push_back((position, Arc::downgrade(packed)));
        if self.recent.len() > RECENT_MAX {
            self.recent.pop_front();
        }
    }

    fn keep_warm(&mut self, packed: &Arc<PackedUnit>) {
        self.warm_bytes += packed.framed.len();
        self.warm.push_back(packed.clone());
        while self.warm_bytes > self.warm_bytes_max && self.warm.len() > 1 {
            if let Some(cold) = self.warm.pop_front() {
                self.warm_bytes -= cold.framed.len();
            }
        }
    }
}

/// Lays packets out behind each other.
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

/// The egresses of a node's streams. One lives as long as a reader holds it.
#[derive(Debug)]
pub struct RtpEgresses {
    streams: Mutex<HashMap<StreamKey, Weak<RtpEgress>>>,
    warm_bytes: usize,
}

impl RtpEgresses {
    /// None yet. `warm_bytes`: how much of what was sent is kept of each, [`WARM_BYTES`] or [`HISTORY_BYTES`].
    pub fn new(warm_bytes: usize) -> Self {
        Self { streams: Mutex::default(), warm_bytes }
    }

    /// The egress of a stream, made with its first reader.
    pub fn of(&self, stream: &Stream, tracks: &Tracks, packet_bytes_max: usize) -> Arc<RtpEgress> {
        let mut streams = self.streams.lock();
        if let Some(egress) = streams.get(&stream.key()).and_then(Weak::upgrade) {
            return egress;
        }
        streams.retain(|_, egress| egress.strong_count() > 0);
        let egress = Arc::new(RtpEgress::new(tracks, packet_bytes_max, self.warm_bytes));
        streams.insert(stream.key(), Arc::downgrade(&egress));
        egress
    }
}
