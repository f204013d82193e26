//! RTMP messages, chunked once per stream and shared by all its RTMP readers.
//!
//! Each unit becomes one buffer: a full chunk header (format 0), the tag header and the media. A reader sends its own
//! copy of the two headers, with its timestamps, and shares the rest. Every message has a full header, so no message
//! depends on the previous one and a reader can skip any of them.

use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Weak};

use bytes::{Bytes, BytesMut};
use parking_lot::Mutex;
use rml_rtmp::chunk_io::ChunkSerializer;
use rml_rtmp::messages::MessagePayload;
use rml_rtmp::time::RtmpTimestamp;
use weft_cluster::stream::{Entry, Stream, StreamKey};
use weft_media::egress::worker_cache::{EgressId, WorkerCache};
use weft_proto::id::Position;
use weft_proto::media::Kind;
use weft_proto::rtmp::OutboundMessage;
use weft_proto::rtmp::message::kind;
use weft_proto::rtmp::tag::{TagFormat, write_unit};
use weft_serve::io::worker::tcp::WriteQueue;

thread_local!(static CHUNKED: WorkerCache<(Position, TagFormat), Weak<ChunkedMessage>> = const { WorkerCache::new() });

/// Outbound chunk size, the same for all clients. Most frames fit in one chunk, and other servers use this size too.
pub(crate) const CHUNK_BYTES: u32 = 60_000;

/// Size of a full chunk header for chunk stream ids below 64, without extended timestamp (RTMP 1.0 section 5.3.1.2.1).
pub(crate) const HEADER_BYTES: usize = 12;

/// Timestamps at or above this value use the extended timestamp field (RTMP 1.0 section 5.3.1.3).
const EXTENDED_TIMESTAMP: u32 = 0xff_ffff;

/// Maximum message size: the length field has 24 bits.
const MESSAGE_BYTES_MAX: usize = 0xff_ffff;

/// Number of units in the cache. Readers that lag further behind chunk the unit again.
const CACHED_MAX: usize = 1024;

/// Bytes of chunked units kept alive for other workers, which need them a moment later.
const WARM_BYTES: usize = 64 << 10;

/// Each reader adds this much. A large audience has its writes merged, so it needs each unit for up to half a second.
const WARM_BYTES_PER_READER: usize = 1 << 10;

/// A unit as a chunked message, with timestamp 0 and message stream 1.
#[derive(Debug)]
pub(crate) struct ChunkedMessage {
    bytes: Bytes,
    /// Length of the chunk header and tag header, which each reader writes itself.
    own_bytes: usize,
    /// Offset of the composition time in the tag header.
    composition_at: Option<usize>,
}

impl ChunkedMessage {
    /// Queues the message with the reader's own headers. Returns the bytes sent.
    pub(crate) fn send(
        &self,
        timestamp: u32,
        stream_id: u32,
        composition_millis: i32,
        queue: &mut WriteQueue,
    ) -> usize {
        let long = timestamp.to_be_bytes();
        // An extended timestamp follows every chunk header.
        let extended: &[u8] = if timestamp < EXTENDED_TIMESTAMP { &[] } else { &long };
        let mut header = *self.bytes.first_chunk::<HEADER_BYTES>().expect("a message begins with a full header");
        header[1..4].copy_from_slice(&timestamp.min(EXTENDED_TIMESTAMP).to_be_bytes()[1..]);
        header[8..].copy_from_slice(&stream_id.to_le_bytes());
        queue.push_copy(&header);
        if !extended.is_empty() {
            queue.push_copy(extended);
        }
        let tag_header = queue.push_copy(&self.bytes[HEADER_BYTES..self.own_bytes]);
        if let Some(at) = self.composition_at {
            tag_header[at..at + 3].copy_from_slice(&composition_millis.to_be_bytes()[1..]);
        }
        let mut start = self.own_bytes;
        let mut sent = self.bytes.len() + extended.len();
        if !extended.is_empty() {
            // Each further chunk has a header of one byte.
            for end in (HEADER_BYTES..self.bytes.len()).step_by(CHUNK_BYTES as usize + 1).skip(1) {
                queue.push_shared(&self.bytes, start..end);
                queue.push_copy(extended);
                start = end;
                sent += extended.len();
            }
        }
        queue.push_shared(&self.bytes, start..self.bytes.len());
        sent
    }
}

/// The chunked messages of one stream.
pub(crate) struct ChunkEgress {
    id: EgressId,
    state: Mutex<State>,
}

struct State {
    serializer: ChunkSerializer,
    cached: VecDeque<CachedMessage>,
    warm: VecDeque<Arc<ChunkedMessage>>,
    warm_bytes: usize,
}

struct CachedMessage {
    place: (Position, TagFormat),
    packed: Weak<ChunkedMessage>,
}

impl std::fmt::Debug for ChunkEgress {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ChunkEgress").finish_non_exhaustive()
    }
}

impl Default for ChunkEgress {
    fn default() -> Self {
        let state = State {
            serializer: serializer(CHUNK_BYTES),
            cached: VecDeque::new(),
            warm: VecDeque::new(),
            warm_bytes: 0,
        };
        Self { id: EgressId::default(), state: Mutex::new(state) }
    }
}

impl ChunkEgress {
    /// Returns the message for a log entry, or `None` if RTMP cannot carry it.
    pub(crate) fn pack(self: &Arc<Self>, entry: &Entry, form: TagFormat) -> Option<Arc<ChunkedMessage>> {
        CHUNKED.with(|cache| {
            cache.get(self.id, &(entry.position, form), Weak::upgrade).flatten().or_else(|| {
                let packed = self.pack_locked(entry, form)?;
                cache.insert(self.id, (entry.position, form), Arc::downgrade(&packed));
                Some(packed)
            })
        })
    }

    fn pack_locked(self: &Arc<Self>, entry: &Entry, form: TagFormat) -> Option<Arc<ChunkedMessage>> {
        let mut state = self.state.lock();
        let place = (entry.position, form);
        let found = state.cached.binary_search_by(|known| known.place.cmp(&place));
        if let Ok(at) = found
            && let Some(packed) = state.cached[at].packed.upgrade()
        {
            return Some(packed);
        }
        let packed = Arc::new(state.make(entry, form)?);
        let cached = CachedMessage { place, packed: Arc::downgrade(&packed) };
        match found {
            Ok(at) => state.cached[at] = cached,
            // Older than anything in the cache, so no other reader is likely to need it.
            Err(0) if state.cached.len() == CACHED_MAX => return Some(packed),
            Err(at) => state.cached.insert(at, cached),
        }
        if state.cached.len() > CACHED_MAX {
            state.cached.pop_front();
        }
        state.keep_warm(&packed, WARM_BYTES + WARM_BYTES_PER_READER * Arc::strong_count(self));
        Some(packed)
    }
}

impl State {
    fn make(&mut self, entry: &Entry, form: TagFormat) -> Option<ChunkedMessage> {
        let unit = &entry.unit;
        let track = entry.tracks.get(unit.track)?;
        let mut body = BytesMut::with_capacity(unit.payload.len() + 64);
        // Each reader fills in its own composition time.
        let written = write_unit(&track.codec, form, unit, 0, &mut body)?;
        if body.len() > MESSAGE_BYTES_MAX || body.len() == written.head_bytes {
            return None;
        }
        let type_id = if track.kind() == Kind::Video { kind::VIDEO } else { kind::AUDIO };
        let message =
            MessagePayload { timestamp: RtmpTimestamp::new(0), type_id, message_stream_id: 1, data: body.freeze() };
        // Marking the message as droppable makes the serializer give the next one a full header.
        let bytes: Bytes = self.serializer.serialize(&message, false, true).ok()?.bytes.into();
        Some(ChunkedMessage {
            bytes,
            own_bytes: HEADER_BYTES + written.head_bytes,
            composition_at: written.composition_at,
        })
    }

    fn keep_warm(&mut self, packed: &Arc<ChunkedMessage>, bytes_max: usize) {
        self.warm_bytes += packed.bytes.len();
        self.warm.push_back(packed.clone());
        while self.warm_bytes > bytes_max && self.warm.len() > 1 {
            if let Some(cold) = self.warm.pop_front() {
                self.warm_bytes -= cold.bytes.len();
            }
        }
    }
}

/// Chunks a message that is not shared between readers.
pub(crate) fn chunked(message: OutboundMessage, timestamp: u32, chunk_bytes: u32) -> Bytes {
    let OutboundMessage { kind, stream_id, payload } = message;
    let timestamp = RtmpTimestamp::new(timestamp);
    let payload = MessagePayload { timestamp, type_id: kind, message_stream_id: stream_id, data: payload };
    // Forcing full headers also affects continuation chunks, so it is only done for single-chunk messages. Longer ones
    // get a full header anyway because the serializer is new. No caller exceeds the 24-bit length limit.
    let full = payload.data.len() <= chunk_bytes as usize;
    serializer(chunk_bytes).serialize(&payload, full, true).map_or_else(|_| Bytes::new(), |packet| packet.bytes.into())
}

fn serializer(chunk_bytes: u32) -> ChunkSerializer {
    let mut serializer = ChunkSerializer::new();
    // The session sends the Set Chunk Size message itself. The size is valid, so this cannot fail.
    let _ = serializer.set_max_chunk_size(chunk_bytes, RtmpTimestamp::new(0));
    serializer
}

/// A node's chunk egresses, one per stream. Each lives as long as a reader holds it.
#[derive(Debug, Default)]
pub(crate) struct ChunkEgresses {
    streams: Mutex<HashMap<StreamKey, Weak<ChunkEgress>>>,
}

impl ChunkEgresses {
    /// Returns the stream's egress, creating it for the first reader.
    pub(crate) fn of(&self, stream: &Stream) -> Arc<ChunkEgress> {
        let mut streams = self.streams.lock();
        if let Some(egress) = streams.get(&stream.key()).and_then(Weak::upgrade) {
            return egress;
        }
        streams.retain(|_, egress| egress.strong_count() > 0);
        let egress = Arc::new(ChunkEgress::default());
        streams.insert(stream.key(), Arc::downgrade(&egress));
        egress
    }
}
