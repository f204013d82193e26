//! Limits on the resources that clients of any protocol can use on a node, and their totals.
//!
//! Before authentication, [`HALF_OPEN_PORT_MAX`] connections with up to 16 KB of buffered head each take 32 MB per port.
//! An established connection buffers one incomplete message or frame (64 KB at most) and one shared batch of units. A
//! publisher also holds up to [`PARTIAL_UNIT_BYTES`] of an incomplete unit, and all publishers share another
//! [`PARTIAL_UNIT_SHARED_BYTES_MAX`].

use std::time::Duration;

/// Connections at one port that have not completed their handshake and authentication.
pub(crate) const HALF_OPEN_PORT_MAX: u32 = 2048;

/// Half-open connections from one address at one port.
pub(crate) const HALF_OPEN_ADDRESS_MAX: u32 = 256;

/// The same for the API and the metrics. One backend may send many changes at once, and each counts until it has its
/// response.
pub(crate) const HALF_OPEN_OPERATOR_ADDRESS_MAX: u32 = 2048;

/// Half-open connections at each of those two ports, so that one such backend leaves places for others.
pub(crate) const HALF_OPEN_OPERATOR_PORT_MAX: u32 = 2 * HALF_OPEN_OPERATOR_ADDRESS_MAX;

/// Clients leave one in this many of the process's descriptors free. With a limit of 1,024, that lets 100 cameras
/// connect and start recording on a node that is full of viewers.
pub(crate) const DESCRIPTOR_RESERVE_DIVISOR: u64 = 4;

/// The largest such reserve.
pub(crate) const DESCRIPTOR_RESERVE_MAX: u64 = 4096;

/// The reserve has this many shares. One each may go to the API, the metrics, requests to the authentication endpoint,
/// dropped connections that are still closing, and the files of downloads.
pub(crate) const DESCRIPTOR_RESERVE_SHARES: u64 = 8;

/// Connections on the whole node. Each established one costs about 10 KB, plus its share of media.
pub const CONNECTIONS_MAX: u32 = 65_536;

/// Time limit for a connection's TLS handshake and first accepted request.
pub const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// Time limit for an authentication decision.
pub(crate) const PERMIT_TIMEOUT: Duration = Duration::from_secs(10);

/// Timeout for an authentication endpoint or JWKS server. It leaves time to respond to the client.
pub(crate) const AUTH_SERVER_TIMEOUT: Duration = Duration::from_secs(8);

/// Size of such a server's response. A JWKS with certificates takes tens of kilobytes.
pub(crate) const AUTH_RESPONSE_BYTES_MAX: usize = 128 << 10;

/// Clients waiting for an endpoint, a JWKS or argon2, in addition to the half-open ones. Each holds 40 KB, including
/// its connection to the endpoint.
pub(crate) const AUTH_WAITING_NODE_MAX: u32 = 1024;

/// Clients from one address that are waiting for authentication.
pub(crate) const AUTH_WAITING_ADDRESS_MAX: u32 = 256;

/// Sessions being rechecked with the endpoint at once. Further ones are queued.
pub(crate) const AUTH_RECHECKS_MAX: usize = 64;

/// Minimum capacity of each cache of decisions, failures and nonces. It fills a hash table of 2^14 slots; all caches
/// together take 8 MB at most.
pub(crate) const AUTH_RECENT_MAX: usize = 14_336;

/// Unparsed bytes read ahead while a request is pending, so that a disconnect is noticed. Enough for a few requests.
pub const READ_AHEAD_BYTES_MAX: usize = 4 << 10;

/// Bytes of incomplete messages and units per publisher: one keyframe at 2 Mbit/s. Any excess comes from the shared
/// budget.
pub(crate) const PARTIAL_UNIT_BYTES: usize = 64 << 10;

/// The shared budget for incomplete units: one unit of the maximum size, or twenty 4K keyframes in flight. When it is
/// exhausted, reading from a publisher pauses until another unit completes. The chunks that hold these bytes can take
/// twice as much memory.
pub(crate) const PARTIAL_UNIT_SHARED_BYTES_MAX: usize = 16 << 20;

/// Delay before reading resumes from a publisher that found the shared budget exhausted.
pub(crate) const THROTTLE_RETRY_INTERVAL: Duration = Duration::from_millis(20);

/// How long a publisher may hold part of the shared budget without completing a unit. 16 MB takes 20 s at 6 Mbit/s.
pub(crate) const PARTIAL_UNIT_TIMEOUT: Duration = Duration::from_secs(20);

/// Size of each buffer that a publisher's packets are read into.
pub const PUBLISHER_CHUNK_BYTES: usize = 64 << 10;

/// Size of the buffer that requests are read into.
pub(crate) const REQUEST_CHUNK_BYTES: usize = 1024;

/// Maximum size of a PROXY header beyond the addresses, such as certificate names.
pub(crate) const PROXY_HEADER_BYTES_MAX: usize = 2048;

/// Concurrent `runOnConnect` and `runOnDisconnect` commands. Unauthenticated clients can trigger them.
pub(crate) const CONNECTION_COMMANDS_MAX: usize = 256;

/// Concurrent `runOnRead` and `runOnUnread` commands.
pub(crate) const READER_COMMANDS_MAX: usize = 1024;

/// Concurrent commands of all other hooks.
pub(crate) const PATH_COMMANDS_MAX: usize = 2048;

/// Commands that wait behind each of these three limits. More are dropped and counted.
pub(crate) const COMMANDS_WAITING_MAX: usize = 4096;

/// Events that wait for one webhook, usually 400 bytes each. More are dropped and counted.
pub(crate) const WEBHOOK_QUEUE_MAX: usize = 4096;

/// Paths whose usage is remembered after their end, about 200 bytes each. Older ones begin new totals when they return.
pub(crate) const ENDED_ACCOUNTS_MAX: usize = 100_000;

/// Maximum size of a webhook's response, which is read only to keep the connection.
pub(crate) const WEBHOOK_RESPONSE_BYTES_MAX: usize = 1 << 20;

/// Characters kept of a client's user agent.
pub(crate) const USER_AGENT_CHARS_MAX: usize = 128;

/// Characters kept of a URL's query.
pub(crate) const QUERY_CHARS_MAX: usize = 1024;

/// Maximum size of an HTTP request head.
pub(crate) const HTTP_HEAD_BYTES_MAX: usize = 16 << 10;

/// An HTTP connection is closed after this long without a further request.
pub(crate) const HTTP_IDLE: Duration = Duration::from_secs(30);

/// Concurrent requests on one HTTP/2 connection.
pub(crate) const HTTP2_STREAMS_MAX: u32 = 64;

/// Audit entries of one class that a node keeps in memory while it cannot store them.
pub(crate) const AUDIT_ENTRIES_MAX: usize = 1000;

/// The size of a file of the audit trail. Each of the five classes has two.
pub(crate) const AUDIT_FILE_BYTES_MAX: u64 = 2_000_000;

/// The counts of anonymous viewers that are open at once.
pub(crate) const AUDIT_COUNTS_MAX: usize = 500;

/// Audit entries of one class in a list.
pub const AUDIT_LISTED_MAX: usize = 100;

/// The length of each text in an audit entry.
pub(crate) const AUDIT_TEXT_BYTES_MAX: usize = 256;

/// Refusals that get an audit entry in one minute.
pub(crate) const AUDIT_REFUSALS_MAX: u32 = 600;

/// The same for one address.
pub(crate) const AUDIT_REFUSALS_ADDRESS_MAX: u32 = 30;
