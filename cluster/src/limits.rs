//! The fabric's resource limits, and the memory they add up to.
//!
//! Network input can make the fabric hold at most `Budget` (by default 25 % of the machine's memory) for all stream
//! logs and the data that protocol servers derive from them. Each path adds up to [`PATH_EVENTS_MAX`] control events of
//! a few hundred bytes and [`READERS_PER_PATH_MAX`] reader records of about 300 bytes (30 MB for 100,000 readers).

use core::time::Duration;

/// Maximum queued events per publisher. Further events are coalesced or dropped, except for the final end event.
pub(crate) const PATH_EVENTS_MAX: usize = 16;

/// Maximum readers of one path on one node. Further readers are refused regardless of `maxReaders`.
pub(crate) const READERS_PER_PATH_MAX: usize = 100_000;

/// Maximum live paths on one node. Each costs at most 64 KB in addition to its media.
pub const PATHS_MAX: usize = 100_000;

/// Maximum units per read, so that a reader that is far behind cannot delay the other readers on its worker.
pub(crate) const BATCH_UNITS_MAX: usize = 256;

/// Mailbox capacity of a path actor. Callers wait when it is full, so no message is lost.
pub(crate) const PATH_MAILBOX: usize = 1024;

/// Maximum core nodes of a cluster. They are fully connected: 64 have 2,016 connections. Below protocol level 4, edges
/// count too.
pub(crate) const CORE_NODES_MAX: usize = 64;

/// Pool nodes count towards [`CORE_NODES_MAX`], but leave this many places free, so that a core node can be replaced.
pub(crate) const PLACES_KEPT_FOR_CORE: usize = 4;

/// Maximum tokens for pool nodes. Another is refused, because an autoscaler may depend on any of them.
pub(crate) const POOL_TOKENS_MAX: usize = 32;

/// Maximum edges of a cluster. Each has a connection with every voter.
pub(crate) const EDGES_MAX: usize = 1000;

/// Maximum members of a cluster, including edges.
pub(crate) const MEMBERS_MAX: usize = CORE_NODES_MAX + EDGES_MAX;

/// Maximum members at protocol level 4, where the leader may have to send every entry to each of them.
pub(crate) const LOG_FOLLOWERS_MAX: usize = 256;

/// Maximum patterns in an edge's scope.
pub(crate) const SCOPE_PATTERNS_MAX: usize = 32;

/// Maximum size of one such pattern: 8 MB for the largest cluster.
pub(crate) const SCOPE_PATTERN_BYTES_MAX: usize = 256;

/// Maximum tokens that admit several edges. The one that expires first makes room.
pub(crate) const SHARED_TOKENS_MAX: usize = 32;

/// Maximum size of the updates that a core node keeps for edges that are still fetching them. Further edges wait.
pub(crate) const VIEW_OUTBOX_BYTES_MAX: usize = 256 << 20;

/// The most changes that a core node remembers for views, at about 80 bytes each. An edge that has missed more gets a
/// whole view.
pub(crate) const VIEW_JOURNAL_MAX: usize = 64 << 10;

/// Maximum health reports in a heartbeat, which must fit one packet. There is room for all core nodes.
pub(crate) const HEALTH_REPORTS_MAX: usize = CORE_NODES_MAX;

/// Claim results remembered per node. A claim is retried for at most `claimTimeout` (3 s), and a node makes at most
/// about 3,000 claims per second. At 40 bytes each, this is 640 KB per node.
pub(crate) const CLAIMS_REMEMBERED: usize = 16 << 10;

/// The same for an edge at protocol level 4.
pub(crate) const EDGE_CLAIMS_REMEMBERED: usize = 4 << 10;

/// The same for an edge from protocol level 5. A result takes 13 bytes in a snapshot: 26 MB for the largest cluster.
pub(crate) const FLEET_CLAIMS_REMEMBERED: usize = 1 << 10;

/// Maximum standbys per path.
pub(crate) const STANDBYS_MAX: usize = 8;

/// Maximum unused join tokens. The same number of used tokens is kept, because their nodes may retry.
pub(crate) const TOKENS_MAX: usize = 256;

/// Maximum sources for which the cluster remembers the node that reached them. The oldest record is dropped first.
pub(crate) const SOURCE_FINDS_MAX: usize = 8192;

/// Maximum failed attempts in one such record, and bytes in each error: 6 MB for all records.
pub(crate) const SOURCE_FAILURES_MAX: usize = 4;
/// See [`SOURCE_FAILURES_MAX`].
pub(crate) const SOURCE_FAILURE_BYTES_MAX: usize = 160;

/// Maximum size of a configuration that is stored as one document, which is the format below protocol level 4.
pub(crate) const DOCUMENT_BYTES_MAX: usize = 4 << 20;

/// Maximum size of a configuration that is stored as items. 100,000 paths with ten keys each take 30 MB.
pub const ITEMS_BYTES_MAX: usize = 32 << 20;

/// Maximum size of one change to the items, which has to fit into a request: 100,000 paths with a camera each.
pub const AMENDMENT_BYTES_MAX: usize = CALL_BYTES_MAX - (1 << 20);

/// Number of documents kept for rollback.
pub const REVISIONS_KEPT: usize = 32;

/// Number of changes to the items that are kept, for rollback and to recognize repeated requests. It covers ten
/// seconds at the highest rate of commits.
pub(crate) const AMENDMENTS_KEPT: usize = 4096;

/// Of those, the ones that change only records. They let a node that lags a little catch up without reading all paths.
pub(crate) const MINOR_AMENDMENTS_KEPT: usize = 8;

/// Maximum total size of the kept revisions, which every snapshot includes. The last change can always be undone.
pub(crate) const REVISIONS_BYTES_MAX: usize = 16 << 20;

/// Size of the Raft log, both in memory and on disk, that triggers a snapshot: sixteen of the largest documents.
/// Entries written while the snapshot is being taken come on top of this.
pub const LOG_BYTES_MAX: usize = 64 << 20;

/// Maximum size of a snapshot of the replicated state: the owners of 100,000 paths take 15 MB, claim results
/// 26 MB, scopes 8 MB, the configuration 32 MB, and its history at most as much again.
pub(crate) const SNAPSHOT_BYTES_MAX: usize = 124 << 20;

/// Size of the snapshot chunk sent in one message.
pub(crate) const SNAPSHOT_PART_BYTES: usize = 256 << 10;

/// Minimum length of the bootstrap secret. Fewer than 128 bits could be guessed.
pub(crate) const SECRET_BYTES_MIN: usize = 16;

/// Maximum unauthenticated connections in total. Each holds less than 100 KB, so 25 MB altogether.
pub(crate) const HANDSHAKES_MAX: usize = 256;

/// Maximum unauthenticated connections from one non-member address. Few nodes ever share an address.
pub(crate) const HANDSHAKES_PER_ADDRESS_MAX: usize = 64;

/// Above this many pending handshakes, clients must validate their address first (QUIC Retry), which defeats spoofing.
pub(crate) const HANDSHAKES_UNPROVEN_MAX: usize = 32;

/// Time limit from a client's first packet until it has identified itself. Allows three attempts at each round trip
/// (TLS, certificate and hello) on a link with 50 % loss.
pub(crate) const HANDSHAKE_DEADLINE: Duration = Duration::from_secs(5);

/// Maximum concurrent requests from one peer. Further requests queue at the peer.
pub(crate) const CALLS_PER_PEER_MAX: u32 = 256;

/// Maximum size of a request or response that carries log entries or a configuration. Other kinds are limited to
/// [`SMALL_CALL_BYTES_MAX`].
pub(crate) const CALL_BYTES_MAX: usize = 16 << 20;

/// Maximum size of a request or response that carries no log entries or configuration.
pub(crate) const SMALL_CALL_BYTES_MAX: usize = 64 << 10;

/// Maximum total size of the large requests being read from all peers. Further requests wait.
pub(crate) const CALLS_BYTES_MAX: usize = 64 << 20;

/// Maximum total size of the large responses being read from all peers. Further responses wait.
pub(crate) const ANSWERS_BYTES_MAX: usize = 64 << 20;

/// Maximum queries from other nodes waiting for the application's handler. Further queries get a busy response.
pub const QUERIES_WAITING_MAX: usize = 64;

/// Maximum size of a query response: 6,000 sessions at 700 bytes. The application returns the rest in later queries.
pub const QUERY_RESPONSE_BYTES_MAX: usize = 4 << 20;

/// The most messages of timed data that a path takes in a second.
pub const MESSAGES_PER_SECOND_MAX: usize = 200;

/// The same for the bytes of their payloads.
pub const MESSAGE_BYTES_PER_SECOND_MAX: usize = 256 << 10;

/// Maximum total size of all responses to one query. A node whose response does not fit counts as missing.
pub(crate) const QUERY_BYTES_MAX: usize = 32 << 20;

/// Maximum concurrent cluster-wide queries, which bounds their responses to 256 MB. Further queries wait. As many again
/// may be receiving a slow response after their deadline.
pub(crate) const QUERIES_IN_FLIGHT_MAX: usize = 8;

/// Time limit for a peer to finish sending a request, plus the time that its size takes at [`LINK_BYTES_MIN`].
pub(crate) const REQUEST_DEADLINE: Duration = Duration::from_secs(10);

/// The slowest link that nodes work over, in bytes per second: 16 kbit/s.
pub(crate) const LINK_BYTES_MIN: u64 = 2000;

/// Time limit for producing or sending a response.
pub(crate) const ANSWER_DEADLINE: Duration = Duration::from_secs(60);

/// Capacity of the cluster thread's queue of peer messages. Calls leave [`INCOMING_FOR_SIGNALS`] slots free.
pub(crate) const INCOMING_MAX: usize = 2048;
/// Slots of [`INCOMING_MAX`] that are reserved for signals.
pub(crate) const INCOMING_FOR_SIGNALS: usize = 512;

/// Maximum addresses tracked in order to limit refusal warnings to one per minute for each address and reason.
pub(crate) const REFUSALS_LOGGED_MAX: usize = 256;

/// Rate limit for join requests, both per address and in total. Each request costs a signature.
pub(crate) const JOINS_PER_SECOND: f64 = 4.0;

/// Burst size for join requests from all addresses: half of [`CORE_NODES_MAX`].
pub(crate) const JOINS_BURST: f64 = 32.0;

/// Burst size for join requests from one address.
pub(crate) const JOINS_PER_ADDRESS_BURST: f64 = 8.0;

/// Maximum join requests waiting for a decision.
pub(crate) const JOINS_WAITING_MAX: usize = 16;

/// Maximum simultaneously active faults.
pub(crate) const FAULTS_MAX: usize = 64;

/// Maximum lease of a fault. Longer experiments renew their faults.
pub const FAULT_LEASE_MAX: Duration = Duration::from_secs(3600);

/// Maximum peers that one fault keeps state for, per direction. Each takes 100 bytes.
pub(crate) const FAULT_LINKS_MAX: usize = 1024;

/// Maximum bytes of packets that faults delay, per socket and direction: half a second at 250 Mbit/s.
pub(crate) const FAULT_QUEUE_BYTES_MAX: usize = 16 << 20;

/// Maximum bytes of one relayed path that are buffered for reordering: two of the largest units. When the buffer is
/// full, the missing units are skipped.
pub(crate) const RELAY_WAITING_BYTES_MAX: usize = 32 << 20;

/// Maximum open media streams from a parent to one child: 1,000 paths with four tracks. Each costs 1 KB.
pub(crate) const RELAY_STREAMS_MAX: u32 = 4096;

/// Maximum subscriptions from one child to one shard of a parent.
pub(crate) const RELAY_SUBSCRIPTIONS_MAX: u32 = 4096;

/// Flow control window of one media stream, in bytes. The largest units are sent in several pieces.
pub(crate) const RELAY_STREAM_WINDOW: u32 = 2 << 20;

/// Flow control window of a whole relay connection, in bytes.
pub(crate) const RELAY_WINDOW: u32 = 32 << 20;

/// Maximum size of a subscription message, which may hold a path name and tracks with all their parameter sets.
pub(crate) const RELAY_MESSAGE_BYTES_MAX: usize = 1 << 20;

/// Time limit for a peer's first messages.
pub(crate) const RELAY_DEADLINE: Duration = Duration::from_secs(5);

/// Maximum concurrent requests from one shard to other nodes. Each response is buffered until it is complete.
pub(crate) const RELAY_QUESTIONS_MAX: usize = 8;

/// Maximum size of a response that a node passes on between two others.
pub(crate) const RELAY_FORWARDED_BYTES_MAX: usize = 32 << 20;

/// Maximum nodes between an owner and a reader.
pub(crate) const RELAY_DEPTH_MAX: usize = 4;

/// Maximum inbound connections per shard. A voter may have every other member as a child.
pub(crate) const RELAY_CONNECTIONS_MAX: usize = 2 * MEMBERS_MAX;

/// Bitrate from one parent on one connection above which new paths use another connection. This is about half of what
/// one core can handle at either end. Below it, several connections would only compete for the link.
pub(crate) const RELAY_SHARD_BITS: u64 = 400_000_000;

/// Maximum children that a node serves per path; further nodes are redirected to these children. One core can send 16
/// streams of 20 Mbit/s, and two levels of 16 cover the largest cluster.
pub(crate) const RELAY_CHILDREN_MAX: usize = 16;

/// Maximum redirects that a shard remembers. A redirected node that requests the same path again is served directly.
pub(crate) const RELAY_HANDED_ON_MAX: usize = 4096;

/// Largest packet size probed between nodes, for links whose MTU exceeds Ethernet's 1,500 bytes. Ten packets are
/// batched into one send, which is limited to 64 KB.
pub(crate) const RELAY_PACKET_BYTES_MAX: u16 = 6400;

/// A disk is hung once a write has taken this long.
pub const DISK_HUNG_AFTER: Duration = Duration::from_secs(4);

/// Video has stalled after this long without a frame, while other tracks continue. Slow video gets longer.
pub(crate) const VIDEO_STALL: Duration = Duration::from_secs(5);
