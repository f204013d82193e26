//! Limits on the resources that clients can use on a node, and their totals.
//!
//! Before authentication, [`HALF_OPEN_NODE_MAX`] connections with up to 16 KB of buffered head each take 64 MB. An
//! established connection buffers one incomplete message or frame (64 KB at most) and one shared batch of units. A
//! publisher also holds up to [`PARTIAL_UNIT_BYTES`] of an incomplete unit, and all publishers share another
//! [`PARTIAL_UNIT_SHARED_BYTES_MAX`].

use std::time::Duration;

/// Connections from one address that have not completed their handshake and authentication.
pub const HALF_OPEN_ADDRESS_MAX: u32 = 256;

/// The same for the API, where one backend may send many changes at once. Each counts until it has its response.
pub const HALF_OPEN_API_ADDRESS_MAX: u32 = 2048;

/// Half-open connections on the whole node.
pub const HALF_OPEN_NODE_MAX: u32 = 4096;

/// Connections on the whole node. Each established one costs about 10 KB, plus its share of media.
pub const CONNECTIONS_MAX: u32 = 65_536;

/// Time limit for a connection's TLS handshake and first accepted request.
pub const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// Time limit for an authentication decision.
pub const PERMIT_TIMEOUT: Duration = Duration::from_secs(10);

/// Timeout for an authentication endpoint or JWKS server. It leaves time to respond to the client.
pub const AUTH_SERVER_TIMEOUT: Duration = Duration::from_secs(8);

/// Size of such a server's response. A JWKS with certificates takes tens of kilobytes.
pub const AUTH_RESPONSE_BYTES_MAX: usize = 128 << 10;

/// Clients waiting for an endpoint, a JWKS or argon2, in addition to the half-open ones. Each holds 40 KB, including
/// its connection to the endpoint.
pub const AUTH_WAITING_NODE_MAX: u32 = 1024;

/// Clients from one address that are waiting for authentication.
pub const AUTH_WAITING_ADDRESS_MAX: u32 = 256;

/// Sessions being rechecked with the endpoint at once. Further ones are queued.
pub const AUTH_RECHECKS_MAX: usize = 64;

/// Minimum capacity of each cache of decisions, failures and nonces. It fills a hash table of 2^14 slots; all caches
/// together take 8 MB at most.
pub const AUTH_RECENT_MAX: usize = 14_336;

/// Memory of one argon2 hash, in KiB; each core may compute one.
pub const ARGON2_KIB_MAX: u32 = 256 << 10;

/// Passes of one argon2 hash.
pub const ARGON2_PASSES_MAX: u32 = 64;

/// Unparsed bytes read ahead while a request is pending, so that a disconnect is noticed. Enough for a few requests.
pub const READ_AHEAD_BYTES_MAX: usize = 4 << 10;

/// How long an RTSP session over UDP lives without a request or a receiver report (RFC 2326 section 12.37).
pub const RTSP_SESSION_TIMEOUT: Duration = Duration::from_secs(60);

/// POST connections of one HTTP tunnel. Some clients open a new one for each request, before the last has closed.
pub const RTSP_TUNNEL_POSTS_MAX: usize = 4;

/// Reads from POST connections that wait for their tunnel's session. Further input stays in the socket.
pub const RTSP_TUNNEL_READS_MAX: usize = 8;

/// Units buffered while a publisher's tracks are being aligned. 3.5 s of 60 fps video with audio is 400 units.
pub const ALIGN_UNITS_MAX: usize = 512;

/// Media held back while a container's other tracks are awaited. Beyond it, the known tracks are published.
pub const TRACK_GATE_BYTES_MAX: usize = 4 << 20;

/// MPEG-TS media buffered while its path is being claimed: 5 s at 50 Mbit/s. More ends the publisher.
pub const TS_QUEUE_BYTES_MAX: usize = 32 << 20;

/// Packets of an RTP source buffered while its path is being claimed. Further ones are dropped.
pub const RTP_SOURCE_EARLY_BYTES_MAX: usize = 4 << 20;

/// Bytes of incomplete messages and units per publisher: one keyframe at 2 Mbit/s. Any excess comes from the shared
/// budget.
pub const PARTIAL_UNIT_BYTES: usize = 64 << 10;

/// The shared budget for incomplete units: one unit of the maximum size, or twenty 4K keyframes in flight. When it is
/// exhausted, reading from a publisher pauses until another unit completes. The chunks that hold these bytes can take
/// twice as much memory.
pub const PARTIAL_UNIT_SHARED_BYTES_MAX: usize = 16 << 20;

/// Delay before reading resumes from a publisher that found the shared budget exhausted.
pub const THROTTLE_RETRY_INTERVAL: Duration = Duration::from_millis(20);

/// How long a publisher may hold part of the shared budget without completing a unit. 16 MB takes 20 s at 6 Mbit/s.
pub const PARTIAL_UNIT_TIMEOUT: Duration = Duration::from_secs(20);

/// Size of each buffer that a publisher's packets are read into.
pub const PUBLISHER_CHUNK_BYTES: usize = 64 << 10;

/// Size of the buffer that requests are read into.
pub const REQUEST_CHUNK_BYTES: usize = 1024;

/// Maximum size of a PROXY header beyond the addresses, such as certificate names.
pub const PROXY_HEADER_BYTES_MAX: usize = 2048;

/// Time for a stopping node to hand over leadership and promote remote standbys: a few round trips and an election.
pub const HANDOVER_TIMEOUT: Duration = Duration::from_millis(700);

/// How long shutdown waits for sessions to end.
pub const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(4);

/// HLS requests that wait for a part of one path. Each is a task of about 2 KB beside its connection.
pub const HLS_WAITING_MAX: usize = 20_000;

/// Minimum timeout of a waiting HLS request. It covers the first segment of a stream with a keyframe every 10 s.
pub const HLS_WAIT_MIN: Duration = Duration::from_secs(12);

/// Maximum wait of a blocking playlist reload.
pub const HLS_RELOAD_WAIT_MAX: Duration = Duration::from_secs(8);

/// HLS viewers on this node. Each takes about 500 bytes.
pub const HLS_SESSIONS_MAX: usize = 100_000;

/// HLS viewers from one address that have not fetched media yet. It allows for a crowd behind one NAT, but keeps one
/// machine from taking every slot.
pub const HLS_NEW_VIEWERS_MAX: u32 = 1000;

/// Concurrent `runOnConnect` and `runOnDisconnect` commands. Unauthenticated clients can trigger them.
pub const CONNECTION_COMMANDS_MAX: usize = 256;

/// Concurrent `runOnRead` and `runOnUnread` commands.
pub const READER_COMMANDS_MAX: usize = 1024;

/// Concurrent commands of all other hooks.
pub const PATH_COMMANDS_MAX: usize = 2048;

/// Commands that wait behind each of these three limits. More are dropped and counted.
pub const COMMANDS_WAITING_MAX: usize = 4096;

/// Size of an `alwaysAvailableFile`, which is held in memory: two minutes at 4 Mbit/s.
pub const FILLER_FILE_BYTES_MAX: u64 = 64 << 20;

/// Maximum number of destinations in a path's `forward`. Each takes a connection and a copy of the stream's bandwidth.
pub const FORWARDS_PER_PATH_MAX: usize = 64;

/// Maximum number of `webhooks`.
pub const WEBHOOKS_MAX: usize = 16;

/// Events that wait for one webhook, usually 400 bytes each. More are dropped and counted.
pub const WEBHOOK_QUEUE_MAX: usize = 4096;

/// Maximum size of a webhook's response, which is read only to keep the connection.
pub const WEBHOOK_RESPONSE_BYTES_MAX: usize = 1 << 20;

/// Characters kept of a client's user agent.
pub const USER_AGENT_CHARS_MAX: usize = 128;

/// Characters kept of a URL's query.
pub const QUERY_CHARS_MAX: usize = 1024;

/// An HLS viewer that sends no request for this long is no longer listed.
pub const HLS_SESSION_IDLE: Duration = Duration::from_secs(30);

/// Size of an HLS source's playlist. A day of 2 s segments with long names takes 6 MB.
pub const HLS_PLAYLIST_BYTES_MAX: usize = 8 << 20;

/// Size of an initialization segment, which normally holds a few kilobytes of headers.
pub const HLS_MAP_BYTES_MAX: usize = 1 << 20;

/// Size of a part that is buffered until its playlist lists it: one second at 64 Mbit/s.
pub const HLS_PART_BYTES_MAX: usize = 8 << 20;

/// How far an HLS source is read ahead: three 10 s segments, which is how a live stream starts.
pub const HLS_AHEAD_MAX: Duration = Duration::from_secs(30);

/// Bytes read ahead across all renditions: 30 s at 8 Mbit/s. Higher bitrates get a shorter read-ahead.
pub const HLS_AHEAD_BYTES_MAX: usize = 32 << 20;

/// Maximum size of an HTTP request head.
pub const HTTP_HEAD_BYTES_MAX: usize = 16 << 10;

/// An HTTP connection is closed after this long without a request.
pub const HTTP_IDLE: Duration = Duration::from_secs(30);

/// Size of an API request's body, enough to import a configuration file. It holds about 100,000 paths.
pub const HTTP_BODY_BYTES_MAX: usize = 10 << 20;

/// Bodies up to this size are limited only by the number of connections.
pub const HTTP_BODY_SMALL_BYTES: u64 = 64 << 10;

/// Larger bodies being read at once. Further ones are queued.
pub const HTTP_LARGE_BODIES_MAX: usize = 3;

/// Metrics pages being written at once. Each holds a copy of the figures of all paths and sessions. Further scrapes
/// wait, and are then refused.
pub const METRICS_PAGES_MAX: usize = 4;

/// Concurrent searches and reads of recordings, one thread each. Further ones are queued.
pub const RECORDING_READS_MAX: usize = 16;

/// Maximum size of one read from a recording, and of the fragment headers that are fetched together.
pub const RECORDING_READ_BYTES_MAX: u64 = 1 << 20;

/// Files kept open for running downloads. Beyond that, the one that was read longest ago is closed.
pub const RECORDING_HELD_FILES_MAX: usize = 128;

/// Size of a peer's response about its recordings: the start times of 1.8 million segments.
pub const RECORDING_ANSWER_BYTES_MAX: usize = 16 << 20;

/// Items in one page of a node's recordings: segments with details, and bare start times. Each page is about 1 MB.
pub const RECORDING_PAGE_SEGMENTS_MAX: usize = 5000;
/// See [`RECORDING_PAGE_SEGMENTS_MAX`].
pub const RECORDING_PAGE_STARTS_MAX: usize = 100_000;

/// Size of all pages of one node's list: about 2 million segments with details. Beyond it the node counts as missing.
pub const RECORDING_LIST_BYTES_MAX: usize = 256 << 20;

/// Folders in the index of recordings, of about 1 KB each. Further ones are read for each query.
pub const RECORDING_INDEX_FOLDERS_MAX: usize = 200_000;

/// Remembered segment headers, of about 350 bytes each. The least recently used half is dropped.
pub const RECORDING_SUMMARIES_MAX: usize = 100_000;

/// The pre-roll of one path: 60 s at 8 Mbit/s. Beyond it, or beyond `logBudget` for all paths, the oldest groups are
/// dropped.
pub const RECORDING_PRE_ROLL_BYTES_MAX: usize = 64 << 20;

/// The longest time that an event reaches back or ahead.
pub const RECORDING_EVENT_MAX: Duration = Duration::from_secs(86_400);

/// Publishers of one path whose copies a node records at a time. Further ones are refused.
pub const RECORDING_COPIES_PER_PATH_MAX: usize = 8;

/// Segments that a node uploads at a time. Each holds up to three parts of 8 MB.
pub const RECORDING_UPLOADS_MAX: usize = 4;

/// Size of a stored segment's outline: about a day in parts of 1 s. Without one, playback scans the object.
pub const RECORDING_OUTLINE_BYTES_MAX: usize = 64 << 20;

/// Paths with a running event. Further events are refused.
pub const RECORDING_EVENTS_MAX: usize = 100_000;

/// Folder entries visited by one search for recordings. It stops a search whose `recordPath` starts at the root of a
/// file system.
pub const RECORDING_SEARCH_ENTRIES_MAX: usize = 10_000_000;

/// Concurrent downloads from the playback server; more get 503. Each holds five reads, and a plain MP4 also holds
/// its header of up to 20 MB.
pub const PLAYBACK_DOWNLOADS_MAX: usize = 64;

/// Gaps named in the header `Weft-Gaps`. They take 2.9 KB, and proxies commonly allow 4 KB for all headers.
pub const PLAYBACK_HEADER_GAPS_MAX: usize = 50;

/// Samples in a plain MP4 download: 3.6 hours at 30 fps with AAC. They take 56 MB until the header is built.
pub const PLAYBACK_MP4_SAMPLES_MAX: usize = 1_000_000;

/// Layouts of plain MP4 files that are kept for further range requests. Beyond that, the oldest is dropped.
pub const PLAYBACK_PLANS_BYTES_MAX: usize = 64 << 20;

/// Size of a playlist of recordings: about a day in chunks of 2 s. A longer one is refused.
pub const PLAYBACK_PLAYLIST_BYTES_MAX: usize = 16 << 20;

/// The remembered chunks of recorded files: 12 to 24 days of one path. Beyond that, files are scanned again.
pub const PLAYBACK_SCANS_BYTES_MAX: usize = 32 << 20;

/// Playlist sessions that the authentication endpoint is rechecking or has revoked; more get 503.
pub const PLAYBACK_RECHECKED_SESSIONS_MAX: usize = 10_000;

/// Plain MP4 headers being built at once. Further ones are queued.
pub const PLAYBACK_MP4_HEADERS_MAX: usize = 2;

/// Coded pixels in a frame that is decoded for a snapshot. The decoder then needs up to 200 MB.
pub const SNAPSHOT_PIXELS_MAX: usize = 4096 * 4096;

/// Width and height of such a frame, and of a snapshot.
pub const SNAPSHOT_SIDE_MAX: usize = 8192;

/// Time after which no further slice of a keyframe is decoded. A crafted frame can repeat its slices a thousand times.
#[cfg(feature = "snapshot-jpeg")]
pub const SNAPSHOT_DECODE_TIMEOUT: Duration = Duration::from_secs(5);

/// Snapshots that are made at once, one thread each, and on no more than half of the cores. Further ones are queued.
pub const SNAPSHOT_THREADS_MAX: usize = 4;

/// Concurrent requests for snapshots from their paths' owners, with a response of up to 4 MB each. Further ones are
/// queued.
pub const SNAPSHOT_QUERIES_MAX: usize = 16;

/// Queued requests for snapshots; more get 503.
pub const SNAPSHOT_WAITING_MAX: usize = 1024;

/// Decoded keyframes and finished snapshots that are kept: 20 frames of 1080p. The least recently used are dropped.
pub const SNAPSHOT_CACHE_BYTES_MAX: usize = 64 << 20;

/// Open event streams of the console on one node; more get 503. Each holds one frame.
pub const CONSOLE_VIEWERS_MAX: usize = 32;

/// Maximum rows per list in a console update.
pub const CONSOLE_ROWS_MAX: usize = 200;

/// Size of a console viewer's search and path as JSON. Two copies for every viewer fit into a 64 KB peer query.
pub const CONSOLE_SEARCH_BYTES_MAX: usize = 900;

/// Size of the path list, and of the session list, in a node's report to the console: about 6,000 items each. Both
/// fit into one query response.
pub const CONSOLE_LIST_BYTES_MAX: usize = 1900 << 10;

/// Time limit for receiving a request's body.
pub const HTTP_BODY_TIMEOUT: Duration = Duration::from_secs(10);

/// Concurrent requests on one HTTP/2 connection.
pub const HTTP2_STREAMS_MAX: u32 = 64;

/// Bytes that all SRT publishers hold for their latency or until their tracks are known: 400 streams of 10 Mbit/s with
/// one second each. Beyond that, publishers that hold more than [`SRT_BUFFERED_BYTES_FREE`] are disconnected.
pub const SRT_BUFFERED_BYTES_MAX: usize = 512 << 20;

/// Bytes that an SRT publisher may always hold: 200 ms at 10 Mbit/s.
pub const SRT_BUFFERED_BYTES_FREE: usize = 256 << 10;

/// WebRTC sessions of this node.
pub const WEBRTC_SESSIONS_MAX: usize = 20_000;

/// WebRTC sessions from one address that have no candidate pair yet. Each holds a few kilobytes for ten seconds.
pub const WEBRTC_PENDING_MAX: usize = 256;

/// Requests for sessions of other nodes that are being passed on at once, 22 KB each. Further ones wait, and then get 503.
pub const WEBRTC_FORWARDS_MAX: usize = 16;
