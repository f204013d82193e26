//! Limits on recording, uploads and playback.

use std::time::Duration;

/// Concurrent searches and reads of recordings, one thread each. Further ones are queued.
pub(crate) const RECORDING_READS_MAX: usize = 16;

/// Maximum size of one read from a recording, and of the fragment headers that are fetched together.
pub(crate) const RECORDING_READ_BYTES_MAX: u64 = 1 << 20;

/// Blocks of messages in one read: half an hour in parts of 1 s. Their list must fit into a query of 64 KB.
pub(crate) const RECORDING_READ_RANGES_MAX: usize = 2048;

/// Size of the object that joins a stored segment's messages. A segment with more has none, and is read block by block.
pub(crate) const RECORDING_JOINED_MESSAGES_BYTES_MAX: u64 = 64 << 20;

/// The longest possible segment: twice the highest `recordSegmentDuration`, and the wait for a keyframe.
pub(crate) const SEGMENT_MICROS_MAX: i64 = 49 * 3_600_000_000;

/// Files kept open for running downloads. Beyond that, the one that was read longest ago is closed.
pub(crate) const RECORDING_HELD_FILES_MAX: usize = 128;

/// They also take at most one in this many of the process's descriptors, which is one share of the reserve that clients
/// leave free.
pub(crate) const RECORDING_HELD_FILES_DIVISOR: u64 = 32;

/// Size of a peer's response about its recordings: the start times of 1.8 million segments.
pub(crate) const RECORDING_ANSWER_BYTES_MAX: usize = 16 << 20;

/// Items in one page of a node's recordings: segments with details, and bare start times. Each page is about 1 MB.
pub const RECORDING_PAGE_SEGMENTS_MAX: usize = 5000;
/// See [`RECORDING_PAGE_SEGMENTS_MAX`].
pub(crate) const RECORDING_PAGE_STARTS_MAX: usize = 100_000;

/// Size of all pages of one node's list: about 2 million segments with details. Beyond it the node counts as missing.
pub(crate) const RECORDING_LIST_BYTES_MAX: usize = 256 << 20;

/// Folders in the index of recordings, of about 1 KB each. Further ones are read for each query.
pub(crate) const RECORDING_INDEX_FOLDERS_MAX: usize = 200_000;

/// Remembered segment headers, of about 350 bytes each. The least recently used half is dropped.
pub(crate) const RECORDING_SUMMARIES_MAX: usize = 100_000;

/// The pre-roll of one path: 60 s at 8 Mbit/s. Beyond it, or beyond `logBudget` for all paths, the oldest groups are
/// dropped.
pub(crate) const RECORDING_PRE_ROLL_BYTES_MAX: usize = 64 << 20;

/// The longest time that an event reaches back or ahead.
pub const RECORDING_EVENT_MAX: Duration = Duration::from_secs(86_400);

/// Publishers of one path whose copies a node records at a time. Further ones are refused.
pub(crate) const RECORDING_COPIES_PER_PATH_MAX: usize = 8;

/// Segments that a node uploads at a time, in all and to one storage. Each holds up to three parts of 8 MB.
pub(crate) const RECORDING_UPLOADS_MAX: usize = 8;
/// See [`RECORDING_UPLOADS_MAX`].
pub(crate) const RECORDING_UPLOADS_PER_STORAGE_MAX: usize = 4;

/// How long a listing of a second storage is reused. Other nodes see an upload or a deletion that much later.
pub const RECORDING_LISTING_LIFETIME: Duration = Duration::from_secs(3);

/// Size of a stored segment's outline: about a day in parts of 1 s. Without one, playback scans the object.
pub(crate) const RECORDING_OUTLINE_BYTES_MAX: usize = 64 << 20;

/// Objects and folders in one folder of a second storage. A larger folder counts as unreadable.
pub(crate) const RECORDING_LISTING_ENTRIES_MAX: usize = 1_000_000;

/// Problems of one kind that a node shows. Further ones are left out.
pub(crate) const RECORDING_PROBLEMS_PER_KIND_MAX: usize = 1000;

/// Damaged files that playback remembers. Beyond that, it forgets all of them.
pub(crate) const RECORDING_DAMAGED_FILES_MAX: usize = 10_000;

/// Size of a file about recordings, such as the retention that they remember: about 200,000 paths.
pub(crate) const RECORDING_NOTES_BYTES_MAX: u64 = weft_base::json::FILE_BYTES_MAX;

/// Paths that a node remembers for each edge. With more, the edge may have footage of any path that clients publish.
pub(crate) const RECORDING_EDGE_PATHS_MAX: usize = 10_000;

/// Paths with a running event. Further events are refused.
pub(crate) const RECORDING_EVENTS_MAX: usize = 100_000;

/// Folder entries visited by one search for recordings. It stops a search whose `recordPath` starts at the root of a
/// file system.
pub(crate) const RECORDING_SEARCH_ENTRIES_MAX: usize = 10_000_000;

/// Concurrent downloads from the playback server; more get 503. Each holds five reads, and a plain MP4 also holds
/// its header of up to 20 MB.
pub(crate) const PLAYBACK_DOWNLOADS_MAX: usize = 64;

/// Concurrent downloads of readers who rewind, besides those; more get 503. Each is one chunk or playlist.
pub(crate) const REWIND_DOWNLOADS_MAX: usize = 128;

/// Gaps named in the header `Weft-Gaps`. They take 2.9 KB, and proxies commonly allow 4 KB for all headers.
pub(crate) const PLAYBACK_HEADER_GAPS_MAX: usize = 50;

/// Samples in a plain MP4 download: 3.6 hours at 30 fps with AAC. They take 56 MB until the header is built.
pub(crate) const PLAYBACK_MP4_SAMPLES_MAX: usize = 1_000_000;

/// Layouts of plain MP4 files that are kept for further range requests. Beyond that, the oldest is dropped.
pub(crate) const PLAYBACK_PLANS_BYTES_MAX: usize = 64 << 20;

/// Size of a playlist of recordings: about a day in chunks of 2 s. A longer one is refused.
pub(crate) const PLAYBACK_PLAYLIST_BYTES_MAX: usize = 16 << 20;

/// The remembered chunks of recorded files: 12 to 24 days of one path. Beyond that, files are scanned again.
pub(crate) const PLAYBACK_SCANS_BYTES_MAX: usize = 32 << 20;

/// Playlist sessions that the authentication endpoint is rechecking or has revoked; more get 503.
pub(crate) const PLAYBACK_RECHECKED_SESSIONS_MAX: usize = 10_000;

/// Plain MP4 headers being built at once. Further ones are queued.
pub(crate) const PLAYBACK_MP4_HEADERS_MAX: usize = 2;

/// The uploads that a core node passes on for edges take at most one in this many bytes of its memory.
pub(crate) const RECORDING_EDGE_UPLOADS_MEMORY_SHARE: u64 = 8;

/// Days with events that are kept for a path whose footage never expires.
pub(crate) const EVENT_LOG_DAYS_MAX: usize = 3660;

/// Size of a path's log of one day's events, which is about one request for each three seconds.
pub(crate) const EVENT_LOG_DAY_BYTES_MAX: u64 = 1 << 20;

/// The events that are stored for one path and day in UTC. Further ones with a label are refused.
pub const EVENTS_PER_DAY_MAX: usize = 10_000;

/// Size of all their versions, which is several for each even with the largest `data`.
pub(crate) const EVENT_STORE_DAY_BYTES_MAX: u64 = 64 << 20;

/// Size of an event's label, and of its `data`.
pub(crate) const EVENT_LABEL_BYTES_MAX: usize = 64;
/// See [`EVENT_LABEL_BYTES_MAX`].
pub(crate) const EVENT_DATA_BYTES_MAX: usize = 1024;

/// Events in one page of a search, which then has up to 1.5 MB.
pub(crate) const EVENT_PAGE_MAX: usize = 1000;

/// Labels in one search.
pub(crate) const EVENT_SEARCH_LABELS_MAX: usize = 32;

/// A page ends with the day in which its search has read this many indexes, or this many records in them.
pub(crate) const EVENT_SEARCH_FILES_MAX: usize = 3000;
/// See [`EVENT_SEARCH_FILES_MAX`].
pub(crate) const EVENT_SEARCH_RECORDS_MAX: usize = 1_000_000;

/// The gaps that a node lists for one path, and the paths for which it does. The oldest are dropped.
pub(crate) const RECORDING_GAPS_PER_PATH_MAX: usize = 100;
/// See [`RECORDING_GAPS_PER_PATH_MAX`].
pub(crate) const RECORDING_GAP_PATHS_MAX: usize = 2000;
