//! Limits on HLS viewers and sources.

use std::time::Duration;

/// HLS requests that wait for a part of one path. Each is a task of about 2 KB beside its connection.
pub(crate) const HLS_WAITING_MAX: usize = 20_000;

/// Minimum timeout of a waiting HLS request. It covers the first segment of a stream with a keyframe every 10 s.
pub(crate) const HLS_WAIT_MIN: Duration = Duration::from_secs(12);

/// Maximum wait of a blocking playlist reload.
pub(crate) const HLS_RELOAD_WAIT_MAX: Duration = Duration::from_secs(8);

/// HLS viewers on this node. Each takes about 500 bytes.
pub(crate) const HLS_SESSIONS_MAX: usize = 100_000;

/// HLS viewers from one address that have not fetched media yet. It allows for a crowd behind one NAT, but keeps one
/// machine from taking every slot.
pub(crate) const HLS_NEW_VIEWERS_MAX: u32 = 1000;

/// An HLS viewer that sends no request for this long is no longer listed.
pub(crate) const HLS_SESSION_IDLE: Duration = Duration::from_secs(30);

/// Size of an HLS source's playlist. A day of 2 s segments with long names takes 6 MB.
pub(crate) const HLS_PLAYLIST_BYTES_MAX: usize = 8 << 20;

/// Size of an initialization segment, which normally holds a few kilobytes of headers.
pub(crate) const HLS_MAP_BYTES_MAX: usize = 1 << 20;

/// Size of a part that is buffered until its playlist lists it: one second at 64 Mbit/s.
pub(crate) const HLS_PART_BYTES_MAX: usize = 8 << 20;

/// How far an HLS source is read ahead: three 10 s segments, which is how a live stream starts.
pub(crate) const HLS_AHEAD_MAX: Duration = Duration::from_secs(30);

/// Bytes read ahead across all renditions: 30 s at 8 Mbit/s. Higher bitrates get a shorter read-ahead.
pub(crate) const HLS_AHEAD_BYTES_MAX: usize = 32 << 20;

/// Media held back while a container's other tracks are awaited. Beyond it, the known tracks are published.
pub(crate) const TRACK_GATE_BYTES_MAX: usize = 4 << 20;
