//! Bounds of what clients may ask of a node's servers, in one place, with their sum.
//!
//! Not yet authenticated: [`HALF_OPEN_NODE_MAX`] connections of at most 16 KB buffered head each are 64 MB. Established:
//! each connection buffers one incomplete message or frame (64 KB at most) and one batch of units, which it shares. A publisher has
//! [`BEGUN_BYTES`] of an incomplete unit as well, and all together [`BEGUN_SHARED_BYTES_MAX`] beyond that.

use std::time::Duration;

/// Connections from one address that have not got past handshake and authentication.
pub const HALF_OPEN_ADDRESS_MAX: u32 = 256;

/// The same for the whole node.
pub const HALF_OPEN_NODE_MAX: u32 = 4096;

/// Connections of the whole node. Each established one costs about 10 KB beside its share of media.
pub const CONNECTIONS_MAX: u32 = 65_536;

/// A connection must get past TLS handshake and first accepted request in this time.
pub const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// The authenticator must decide in this time.
pub const PERMIT_TIMEOUT: Duration = Duration::from_secs(10);

/// An endpoint or the server of a JWKS must answer in this time, which leaves time to tell the client.
pub const AUTH_SERVER_TIMEOUT: Duration = Duration::from_secs(8);

/// Bytes of its response: a JWKS with certificates has some tens of kilobytes.
pub const AUTH_RESPONSE_BYTES_MAX: usize = 128 << 10;

/// Clients that wait for an endpoint, a JWKS or argon2, beside the half-open ones. With its connection to the endpoint each holds 40 KB.
pub const AUTH_WAITING_NODE_MAX: u32 = 1024;

/// The same from one address.
pub const AUTH_WAITING_ADDRESS_MAX: u32 = 256;

/// Sessions about which the endpoint is being asked again at one time; others wait their turn.
pub const AUTH_RECHECKS_MAX: usize = 64;

/// Entries that each table of answers, failures and nonces keeps at least. Fills a hash table of 2^14; all tables together take 8 MB at most.
pub const AUTH_RECENT_MAX: usize = 14_336;

/// Memory of one argon2 hash, in KiB; each core may compute one.
pub const ARGON2_KIB_MAX: u32 = 256 << 10;

/// Its passes.
pub const ARGON2_PASSES_MAX: u32 = 64;

/// Unparsed bytes up to which a connection is read while one of its requests waits, so that a hang-up is noticed: a few requests.
pub const READ_AHEAD_BYTES_MAX: usize = 4 << 10;

/// How long an RTSP session over UDP lives without a request or a receiver report (RFC 2326 section 12.37).
pub const RTSP_SESSION_TIMEOUT: Duration = Duration::from_secs(60);

/// Units held back while the tracks of a publisher are being aligned: 3.5 s of 60 fps video and audio are 400.
pub const ALIGN_UNITS_MAX: usize = 512;

/// Bytes of messages and units that a publisher has begun and not ended: a keyframe of 2 Mbit/s. Beyond that it needs room of what all share.
pub const BEGUN_BYTES: usize = 64 << 10;

/// That room: one unit of the largest size, or twenty keyframes of 4K on their way at once. Who finds none is not read from until another
/// one is complete. With the chunks that these bytes lie in it is twice as much.
pub const BEGUN_SHARED_BYTES_MAX: usize = 16 << 20;

/// How soon a publisher that found no room there is read from again.
pub const ROOM_AGAIN: Duration = Duration::from_millis(20);

/// A publisher that holds some of it for so long ends nothing at all: 16 MB take 20 s over 6 Mbit/s.
pub const BEGUN_WITHIN: Duration = Duration::from_secs(20);

/// Bytes of one chunk that a publisher's packets are read into.
pub const PUBLISHER_CHUNK_BYTES: usize = 64 << 10;

/// Bytes of the chunk that requests are read into.
pub const REQUEST_CHUNK_BYTES: usize = 1024;

/// Bytes that a proxy may say of a connection beside its addresses: certificates' names and the like.
pub const PROXY_HEADER_BYTES_MAX: usize = 2048;

/// How long a node that ends may take to let another one lead, and standbys of others go on: some round trips and an election.
pub const HAND_OVER_WITHIN: Duration = Duration::from_millis(700);

/// Time all sessions have to end at shutdown before the process goes without them.
pub const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(4);

/// HLS requests that wait for a part of one path. Each is a task of about 2 KB beside its connection.
pub const HLS_WAITING_MAX: usize = 20_000;

/// An HLS request waits at least so long for what it asks for: the first segment of a stream with a keyframe every 10 s.
pub const HLS_WAIT_MIN: Duration = Duration::from_secs(12);

/// How long a request waits at most for what a playlist does not have yet.
pub const HLS_RELOAD_WAIT_MAX: Duration = Duration::from_secs(8);

/// Viewers of HLS on this node; each is a record of about 500 bytes.
pub const HLS_SESSIONS_MAX: usize = 100_000;

/// Viewers of HLS from one address that have fetched no media yet: the people behind one NAT who come at once, and not one machine that
/// takes all places.
pub const HLS_NEW_VIEWERS_MAX: u32 = 1000;

/// Commands of `runOnConnect` and `runOnDisconnect` that run at once. Anybody can cause them, without credentials.
pub const CONNECTION_COMMANDS_MAX: usize = 256;

/// Commands of `runOnRead` and `runOnUnread` that run at once.
pub const READER_COMMANDS_MAX: usize = 1024;

/// Commands of all other hooks that run at once.
pub const PATH_COMMANDS_MAX: usize = 2048;

/// Commands that wait behind each of these three limits. More are dropped and counted.
pub const COMMANDS_WAITING_MAX: usize = 4096;

/// Bytes of an `alwaysAvailableFile`, which is held in memory: two minutes of 4 Mbit/s.
pub const FILLER_FILE_BYTES_MAX: u64 = 64 << 20;

/// Entries of `webhooks`.
pub const WEBHOOKS_MAX: usize = 16;

/// Events that wait for one webhook, usually 400 bytes each. More are dropped and counted.
pub const WEBHOOK_QUEUE_MAX: usize = 4096;

/// Bytes of a webhook's response, which is read only to keep the connection.
pub const WEBHOOK_RESPONSE_BYTES_MAX: usize = 1 << 20;

/// Characters that are kept of a client's own name.
pub const USER_AGENT_CHARS_MAX: usize = 128;

/// Characters that are kept of the query of a URL.
pub const QUERY_CHARS_MAX: usize = 1024;

/// A viewer of HLS that asks for nothing for so long is no longer listed.
pub const HLS_SESSION_IDLE: Duration = Duration::from_secs(30);

/// Bytes of another server's playlist: a day of segments of 2 s with long names has 6 MB.
pub const HLS_PLAYLIST_BYTES_MAX: usize = 8 << 20;

/// Bytes of an initialisation segment: some kilobytes of headers.
pub const HLS_MAP_BYTES_MAX: usize = 1 << 20;

/// Bytes of a part that is held until its playlist lists it: a second of 64 Mbit/s.
pub const HLS_PART_BYTES_MAX: usize = 8 << 20;

/// Media of an HLS source that is read ahead of its time: three segments of 10 s, with which a live stream begins.
pub const HLS_AHEAD_MAX: Duration = Duration::from_secs(30);

/// Bytes of that, of all renditions together: 30 s of 8 Mbit/s. What is faster is read less far ahead.
pub const HLS_AHEAD_BYTES_MAX: usize = 32 << 20;

/// Bytes of an HTTP request's head.
pub const HTTP_HEAD_BYTES_MAX: usize = 16 << 10;

/// A connection over which no request comes for so long is closed.
pub const HTTP_IDLE: Duration = Duration::from_secs(30);

/// Bytes of a request's body to the API: a configuration file that is imported. What is shared of it has 4 MB at most.
pub const HTTP_BODY_BYTES_MAX: usize = 10 << 20;

/// Bodies up to this size come as many at a time as there are connections.
pub const HTTP_BODY_SMALL_BYTES: u64 = 64 << 10;

/// Larger ones at a time; others wait.
pub const HTTP_LARGE_BODIES_MAX: usize = 3;

/// Pages of metrics that are written at once; each holds a copy of the figures of all paths and sessions. Further scrapes wait, and are then refused.
pub const METRICS_PAGES_MAX: usize = 4;

/// Searches and reads of recordings that run at once, each on a thread. More wait.
pub const RECORDING_READS_MAX: usize = 16;

/// Bytes of one read of a recording, and of the fragment headers that are fetched together.
pub const RECORDING_READ_BYTES_MAX: u64 = 1 << 20;

/// Bytes of another node's answer about its recordings: the starts of 1.8 million segments.
pub const RECORDING_ANSWER_BYTES_MAX: usize = 16 << 20;

/// Entries of folders that one search for recordings looks at. It ends a search whose `recordPath` begins at the top of a file system.
pub const RECORDING_SEARCH_ENTRIES_MAX: usize = 10_000_000;

/// Downloads from the playback server at once; more get 503. Each holds three reads, and a plain MP4 its header of up to 20 MB.
pub const PLAYBACK_DOWNLOADS_MAX: usize = 64;

/// Samples of a plain MP4 download: 3.6 hours of 30 pictures a second with AAC. They take 56 MB until its header is made.
pub const PLAYBACK_MP4_SAMPLES_MAX: usize = 1_000_000;

/// Such headers that are made at once. More wait.
pub const PLAYBACK_MP4_HEADERS_MAX: usize = 2;

/// Open event streams of the console on one node; more get 503. Each holds one frame.
pub const CONSOLE_VIEWERS_MAX: usize = 32;

/// Rows of one list in a frame of the console.
pub const CONSOLE_ROWS_MAX: usize = 200;

/// A console's search and path as JSON. Those of all viewers, twice, fit into a query to other nodes, which has 64 KB.
pub const CONSOLE_SEARCH_BYTES_MAX: usize = 900;

/// The paths, and likewise the sessions, in a node's report to the console: about 6,000. Both fit into a query's response.
pub const CONSOLE_LIST_BYTES_MAX: usize = 1900 << 10;

/// A request's body must have come in this time.
pub const HTTP_BODY_WITHIN: Duration = Duration::from_secs(10);

/// Requests at a time of one HTTP/2 connection.
pub const HTTP2_STREAMS_MAX: u32 = 64;

/// WebRTC sessions of this node.
pub const WEBRTC_SESSIONS_MAX: usize = 20_000;

/// WebRTC sessions from one address that have found no candidate pair yet. Each holds some kilobytes for ten seconds.
pub const WEBRTC_PENDING_MAX: usize = 256;
