//! Limits on the memory and time that media from the network can take.

#[cfg(feature = "snapshot-jpeg")]
use std::time::Duration;

/// Units buffered while a publisher's tracks are being aligned. 3.5 s of 60 fps video with audio is 400 units.
pub(crate) const ALIGN_UNITS_MAX: usize = 512;

/// Media held back while a transport stream's other tracks are awaited. Beyond it, the known tracks are published.
pub(crate) const TS_WAITING_BYTES_MAX: usize = 4 << 20;

/// MPEG-TS media buffered while its path is being claimed: 5 s at 50 Mbit/s. More ends the publisher.
pub(crate) const TS_QUEUE_BYTES_MAX: usize = 32 << 20;

/// Size of an `alwaysAvailableFile`, which is held in memory: two minutes at 4 Mbit/s.
pub(crate) const FILLER_FILE_BYTES_MAX: u64 = 64 << 20;

/// Coded pixels in a frame that is decoded for a snapshot. The decoder then needs up to 200 MB.
pub(crate) const SNAPSHOT_PIXELS_MAX: usize = 4096 * 4096;

/// Width and height of such a frame, and of a snapshot.
pub(crate) const SNAPSHOT_SIDE_MAX: usize = 8192;

/// The frames that a decoder holds on its way from a keyframe to a later frame: 16 of 1080p, or 7 of 4K in H.265.
#[cfg(feature = "snapshot-jpeg")]
pub(crate) const SNAPSHOT_REFERENCE_BYTES_MAX: usize = 200 << 20;

/// Time after which no further slice is decoded for a snapshot. A crafted frame can repeat its slices a thousand times.
#[cfg(feature = "snapshot-jpeg")]
pub(crate) const SNAPSHOT_DECODE_TIMEOUT: Duration = Duration::from_secs(5);

/// Snapshots that are made at once, one thread each, and on no more than half of the cores. Further ones are queued.
pub(crate) const SNAPSHOT_THREADS_MAX: usize = 4;

/// Threads whose decoder has stalled, and which no longer count among those. Further ones keep their place.
pub(crate) const SNAPSHOT_STALLED_THREADS_MAX: usize = 4;

/// Concurrent requests to owners that have a `maxAge`, and may wait there for a keyframe. Further ones are queued.
pub(crate) const SNAPSHOT_WAITING_QUERIES_MAX: usize = 64;

/// Concurrent requests for snapshots from their paths' owners, with a response of up to 4 MB each. Further ones are
/// queued.
pub(crate) const SNAPSHOT_QUERIES_MAX: usize = 16;

/// Queued requests for snapshots; more get 503.
pub(crate) const SNAPSHOT_WAITING_MAX: usize = 1024;

/// Decoded keyframes and finished snapshots that are kept: 20 frames of 1080p. The least recently used are dropped.
pub(crate) const SNAPSHOT_CACHE_BYTES_MAX: usize = 64 << 20;

/// The largest frame that ffmpeg may decode, which bounds its memory: 8K.
pub(crate) const TRANSCODE_PIXELS_MAX: u32 = 8192 * 4352;
