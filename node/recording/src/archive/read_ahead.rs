//! Pipelines the reads from another node, so that a download does not wait one round trip for each part.
//!
//! Media is fetched in blocks. While a reader proceeds in order, the following blocks and the headers of the following
//! segments are requested before it needs them. The window grows with the amount that has been read, so a short read
//! wastes little, and shrinks on a slow link. Whatever is not found here, the caller requests directly.

use std::collections::VecDeque;
use std::fmt;
use std::ops::{Deref, Range};
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, Shared, try_join};
use parking_lot::Mutex;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::Instant;
use weft_cluster::task::spawn;
use weft_proto::wire::recording::{BLOCK_BYTES, SegmentFile, StoredFragment};

use crate::holder::Holder;

/// The most blocks and the most segment headers that are requested ahead.
const BLOCKS_AHEAD_MAX: usize = 5;
const OUTLINES_AHEAD_MAX: usize = 4;

/// The blocks that stay available behind the reader, for interleaved tracks.
const BLOCKS_BEHIND_MAX: usize = 2;

/// The most blocks that are kept, which is enough for three reads at once. Beyond it the oldest is dropped.
const BLOCKS_KEPT_MAX: usize = 24;

/// A block that takes longer than this halves the window, so that little is fetched in vain.
const SLOW_BLOCK: Duration = Duration::from_secs(1);

/// The blocks in transit at once. On a slow link, more of them only delay the first.
const IN_TRANSIT_MIN: usize = 2;
const IN_TRANSIT_MAX: usize = 12;

/// A segment with more fragments takes long enough to read that one more round trip does not matter.
const SHORT_SEGMENT_FRAGMENTS_MAX: usize = 256;

/// The holder that is read from.
type SharedHolder = Arc<dyn Deref<Target = dyn Holder> + Send + Sync>;

/// The result of a task.
type Fetch<T> = Shared<BoxFuture<'static, Option<Arc<T>>>>;

/// Reads consecutive segments of one node.
pub(super) struct ReadAhead {
    holder: SharedHolder,
    files: Vec<SegmentFile>,
    window: Mutex<ReadWindow>,
    transit: Arc<TransitLimit>,
}

/// Admits requests for blocks in order, and as many as the link carries in time.
struct TransitLimit {
    places: Semaphore,
    size: Mutex<usize>,
}

#[derive(Default)]
struct ReadWindow {
    /// In the order of their requests.
    blocks: VecDeque<(BlockId, Fetch<FetchedBlock>)>,
    outlines: VecDeque<(usize, Fetch<SegmentOutline>)>,
    /// The furthest block that has been read.
    furthest: Option<BlockId>,
    /// Grows with each block that arrived in time.
    credit: usize,
    opened_segments: usize,
    /// Set when a block fails. The reader then requests exact ranges, which report the error.
    is_off: bool,
}

/// The index of a segment, and of a block in it.
type BlockId = (usize, u64);

struct FetchedBlock {
    bytes: Vec<u8>,
    file_length: u64,
    is_slow: bool,
}

/// The header of a segment, and the first responses about its fragments by offset.
struct SegmentOutline {
    header: Vec<u8>,
    fragments: Vec<(u64, Vec<StoredFragment>)>,
}

impl ReadAhead {
    pub(super) fn new(holder: SharedHolder, files: Vec<SegmentFile>) -> Self {
        let transit = TransitLimit { places: Semaphore::new(IN_TRANSIT_MIN), size: Mutex::new(IN_TRANSIT_MIN) };
        Self { holder, files, window: Mutex::default(), transit: Arc::new(transit) }
    }

    /// Returns a segment's header if it was requested ahead, and requests those of the next segments.
    pub(super) async fn header(&self, segment: usize) -> Option<Vec<u8>> {
        {
            let mut window = self.window.lock();
            let end = self.files.len().min(segment + 1 + window.opened_segments.min(OUTLINES_AHEAD_MAX));
            window.opened_segments += 1;
            window.outlines.retain(|(index, _)| (segment..end).contains(index));
            for next in segment + 1..end {
                if !window.outlines.iter().any(|(index, _)| *index == next) {
                    window
                        .outlines
                        .push_back((next, start_fetch(outline(self.holder.clone(), self.files[next].clone()))));
                }
            }
        }
        Some(self.outline(segment)?.await?.header.clone())
    }

    /// Returns a segment's fragments from `offset` if they were requested ahead.
    pub(super) async fn fragments(&self, segment: usize, offset: u64) -> Option<Vec<StoredFragment>> {
        let outline = self.outline(segment)?.await?;
        let (_, fragments) = outline.fragments.iter().find(|(from, _)| *from == offset)?;
        if fragments.is_empty() {
            // The file may grow, so its end is reported only once.
            self.window.lock().outlines.retain(|(index, _)| *index != segment);
        }
        Some(fragments.clone())
    }

    /// Returns exactly this range of a segment, and requests the blocks after it.
    pub(super) async fn read(&self, segment: usize, range: &Range<u64>) -> Option<Vec<u8>> {
        let numbers = range.start / BLOCK_BYTES..range.end.div_ceil(BLOCK_BYTES);
        let blocks: Vec<_> = {
            let mut window = Some(self.window.lock()).filter(|window| !window.is_off)?;
            numbers.map(|number| (number, self.block(&mut window, (segment, number)))).collect()
        };
        let mut bytes = Vec::with_capacity(range.end.saturating_sub(range.start) as usize);
        for (number, block) in blocks {
            let Some(block) = block.await else {
                self.window.lock().is_off = true;
                return None;
            };
            self.advance((segment, number), &block);
            let base = number * BLOCK_BYTES;
            let (from, to) = (range.start.saturating_sub(base), (range.end - base).min(BLOCK_BYTES));
            // The file may have grown since the block was fetched.
            bytes.extend_from_slice(block.bytes.get(from as usize..to as usize)?);
        }
        Some(bytes)
    }

    fn outline(&self, segment: usize) -> Option<Fetch<SegmentOutline>> {
        self.window.lock().outlines.iter().find(|(index, _)| *index == segment).map(|(_, outline)| outline.clone())
    }

    /// Adapts the window to a block that is being read, and fills it.
    fn advance(&self, id: BlockId, block: &FetchedBlock) {
        let mut window = self.window.lock();
        if window.furthest.is_some_and(|furthest| id <= furthest) {
            return;
        }
        window.furthest = Some(id);
        let behind = window.blocks.iter().take_while(|(known, _)| *known < id).count();
        window.blocks.drain(..behind.saturating_sub(BLOCKS_BEHIND_MAX));
        window.credit =
            if block.is_slow { window.credit / 2 } else { (window.credit + 1).min(2 * BLOCKS_AHEAD_MAX + 2) };
        // The next files are assumed to be as long as this one.
        let per_file = block.file_length.div_ceil(BLOCK_BYTES);
        let next = |&(segment, number): &BlockId| {
            let next = if number + 1 < per_file { (segment, number + 1) } else { (segment + 1, 0) };
            (next.0 < self.files.len()).then_some(next)
        };
        for id in std::iter::successors(next(&id), next).take((window.credit / 2).saturating_sub(1)) {
            drop(self.block(&mut window, id));
        }
    }

    /// Returns a block, after requesting it if necessary.
    fn block(&self, window: &mut ReadWindow, id: BlockId) -> Fetch<FetchedBlock> {
        if let Some((_, block)) = window.blocks.iter().find(|(known, _)| *known == id) {
            return block.clone();
        }
        let holder = self.holder.clone();
        let file = self.files[id.0].clone();
        let transit = self.transit.clone();
        let block = start_fetch(async move {
            let place = transit.places.acquire().await.ok()?;
            let begun = Instant::now();
            let (bytes, file_length) = holder.block(file, id.1 * BLOCK_BYTES).await.ok()?;
            let is_slow = begun.elapsed() > SLOW_BLOCK;
            transit.adapt(place, is_slow);
            (bytes.len() as u64 <= BLOCK_BYTES).then_some(FetchedBlock { bytes, file_length, is_slow })
        });
        if window.blocks.len() >= BLOCKS_KEPT_MAX {
            window.blocks.pop_front();
        }
        window.blocks.push_back((id, block.clone()));
        block
    }
}

impl TransitLimit {
    fn adapt(&self, place: SemaphorePermit<'_>, is_slow: bool) {
        let mut size = self.size.lock();
        if is_slow && *size > IN_TRANSIT_MIN {
            *size -= 1;
            place.forget();
        } else if !is_slow && *size < IN_TRANSIT_MAX {
            *size += 1;
            self.places.add_permits(1);
        }
    }
}

impl Drop for ReadAhead {
    fn drop(&mut self) {
        self.transit.places.close();
    }
}

impl fmt::Debug for ReadAhead {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ReadAhead").finish_non_exhaustive()
    }
}

async fn outline(holder: SharedHolder, file: SegmentFile) -> Option<SegmentOutline> {
    let (header, first) = try_join(holder.header(file.clone()), holder.fragments(file.clone(), 0)).await.ok()?;
    let end = first.last().map(|last| last.data.end).filter(|_| first.len() <= SHORT_SEGMENT_FRAGMENTS_MAX);
    let mut fragments = vec![(0, first)];
    if let Some(offset) = end
        && let Ok(rest) = holder.fragments(file, offset).await
    {
        fragments.push((offset, rest));
    }
    Some(SegmentOutline { header, fragments })
}

fn start_fetch<T: Send + Sync + 'static>(fetch: impl Future<Output = Option<T>> + Send + 'static) -> Fetch<T> {
    spawn(fetch).map(|fetched| fetched.ok().flatten().map(Arc::new)).boxed().shared()
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};

    use weft_media::testing::cam;
    use weft_proto::wire::recording::{RecordingRequest, RecordingResponse};

    use super::*;
    use crate::remote::RemoteNode;

    const ROUND_TRIP: Duration = Duration::from_millis(50);

    fn content(segment: usize, range: Range<u64>) -> Vec<u8> {
        range.map(|offset| (offset % 251) as u8 ^ segment as u8).collect()
    }

    /// A node with `count` files of one fragment. Also returns the number of blocks that it was asked for.
    fn node(count: usize, length: u64, delay: Duration) -> (ReadAhead, Arc<AtomicU64>) {
        let blocks = Arc::new(AtomicU64::new(0));
        let counter = blocks.clone();
        let node = RemoteNode::over(move |request, _| {
            let response = match request {
                RecordingRequest::Block((SegmentFile { name, .. }, offset)) => {
                    counter.fetch_add(1, Ordering::Relaxed);
                    let bytes = content(name.parse().unwrap(), offset..length.min(offset + BLOCK_BYTES));
                    RecordingResponse::Block((bytes, length))
                }
                RecordingRequest::Header(file) => RecordingResponse::Bytes(file.name.into_bytes()),
                RecordingRequest::Fragments((_, 0)) => {
                    RecordingResponse::Fragments(vec![StoredFragment { offset: 0, moof: Vec::new(), data: 0..length }])
                }
                _ => RecordingResponse::Fragments(Vec::new()),
            };
            tokio::time::sleep(delay).map(|()| Some(response)).boxed()
        });
        let files = (0..count).map(|index| SegmentFile { path: cam(), name: index.to_string() }).collect();
        (ReadAhead::new(shared(node), files), blocks)
    }

    fn shared(node: RemoteNode) -> SharedHolder {
        Arc::new(Box::new(node) as Box<dyn Holder>)
    }

    fn round_trips(since: Instant) -> u128 {
        since.elapsed().as_millis() / ROUND_TRIP.as_millis()
    }

    #[tokio::test(start_paused = true)]
    async fn parts_do_not_wait_for_round_trips() {
        let ((reader, blocks), begun) = (node(2, 10_000_000, ROUND_TRIP), Instant::now());
        for (segment, part) in (0..2).flat_map(|segment| (0..100).map(move |part| (segment, part * 100_000))) {
            let range = part + 500..part + 100_000;
            assert!(reader.read(segment, &range).await == Some(content(segment, range)));
        }
        assert!(round_trips(begun) <= 25, "{}", round_trips(begun));
        assert_eq!(blocks.load(Ordering::Relaxed), 2 * 10_000_000_u64.div_ceil(BLOCK_BYTES));
    }

    #[tokio::test(start_paused = true)]
    async fn short_segments_are_requested_ahead() {
        let ((reader, _), begun) = (node(100, 1000, ROUND_TRIP), Instant::now());
        assert_eq!([reader.header(0).await, reader.header(1).await], [None, None]);
        for segment in 2..100 {
            assert_eq!(reader.header(segment).await, Some(segment.to_string().into_bytes()));
            assert_eq!(reader.fragments(segment, 0).await.map(|fragments| fragments.len()), Some(1));
            assert_eq!(reader.read(segment, &(0..1000)).await, Some(content(segment, 0..1000)));
            assert_eq!(reader.fragments(segment, 1000).await, Some(Vec::new()));
            assert_eq!(reader.fragments(segment, 1000).await, None);
        }
        // Four requests for each segment would take 400.
        assert!(round_trips(begun) <= 70, "{}", round_trips(begun));
    }

    #[tokio::test(start_paused = true)]
    async fn short_read_or_slow_link_fetches_nothing_ahead() {
        for (delay, count) in [(ROUND_TRIP, 3), (2 * SLOW_BLOCK, 12)] {
            let (reader, blocks) = node(1, 100 * BLOCK_BYTES, delay);
            for offset in (0..count).map(|number| number * BLOCK_BYTES) {
                reader.read(0, &(offset..offset + 1)).await.unwrap();
            }
            assert_eq!(blocks.load(Ordering::Relaxed), count);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn missing_bytes_are_left_to_the_caller() {
        assert_eq!(node(1, 1000, ROUND_TRIP).0.read(0, &(900..1001)).await, None);
        let files = vec![SegmentFile { path: cam(), name: String::new() }];
        let silent = ReadAhead::new(shared(RemoteNode::over(|_, _| async { None }.boxed())), files);
        assert_eq!(silent.read(0, &(0..1)).await, None);
        assert!(silent.window.lock().is_off);
    }
}
