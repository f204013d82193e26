//! Bounds on what clients send. Beyond one, the connection is closed, unless its comment says otherwise.

/// The streams of each kind that a peer may have open. Some publishers open one for each frame of audio.
pub(crate) const STREAMS_MAX: u32 = 100;
pub(crate) const PUBLISHER_STREAMS_MAX: u32 = 1000;

/// The bytes that a peer may have in flight. Only a publisher sends more than requests.
pub(crate) const RECEIVE_WINDOW_BYTES: u32 = 64 << 10;
pub(crate) const PUBLISHER_RECEIVE_WINDOW_BYTES: u32 = 16 << 20;

/// The bytes that wait for a peer's acknowledgement. Further media stays in the cache, which drops old groups.
pub(crate) const SEND_WINDOW_BYTES: u64 = 4 << 20;

/// The frames with stream data that a client may send without publishing: at once, and then each second. The library
/// would buffer a request of 64 MB on each stream.
pub(crate) const REQUEST_FRAMES_MAX: u64 = 500;
pub(crate) const REQUEST_FRAMES_PER_SECOND_MAX: u64 = 20;

/// The changes of its announcements that a peer may send. The library remembers each name.
pub(crate) const ANNOUNCEMENTS_MAX: usize = 64;

/// With more connections in their handshake on one worker, a new client must first prove its address.
pub(crate) const UNPROVEN_HANDSHAKES_MAX: usize = 32;

/// The size of a publisher's MSF catalog.
pub(crate) const CATALOG_BYTES_MAX: usize = 1 << 20;

/// The media that waits for a publisher's other tracks, or for the claim.
pub(crate) const WAITING_BYTES_MAX: usize = 32 << 20;

/// The groups of a track that wait for an earlier one. Beyond that, the earlier one is given up.
pub(crate) const WAITING_GROUPS_MAX: usize = 1000;
