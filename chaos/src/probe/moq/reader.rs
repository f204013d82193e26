//! The queue between a connection and its reader thread, and the measuring of its fragments.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::mpsc;

use crate::probe::clock::now_ns;
use crate::probe::hls::fragment;
use crate::probe::reader::{EndpointMeter, ReaderStats};
use crate::sys::{self, EventFd};

/// With this many fragments waiting, the connection is no longer read.
const QUEUED_MAX: usize = 256;

#[derive(Clone, Copy, Debug)]
pub(super) enum TrackKind {
    Video,
    Audio { sample_rate: u32 },
}

#[derive(Debug)]
struct Arrival {
    kind: TrackKind,
    fragment: Bytes,
    at_ns: u64,
}

/// The reader thread's end of the queue. Dropping it closes the connection.
#[derive(Debug)]
pub struct MoqReader {
    arrivals: mpsc::Receiver<Arrival>,
    event: Arc<EventFd>,
    connection: quinn::Connection,
    counted_bytes: u64,
}

/// The connection's end of the queue. Dropping it ends the reader.
pub(super) struct FragmentSender {
    arrivals: mpsc::Sender<Arrival>,
    /// It is dropped after `arrivals`, so the reader that it wakes finds the queue closed.
    event: WakeOnDrop,
}

struct WakeOnDrop(Arc<EventFd>);

pub(super) fn queue(connection: quinn::Connection) -> io::Result<(FragmentSender, MoqReader)> {
    let event = Arc::new(sys::event_fd()?);
    let (sender, arrivals) = mpsc::channel(QUEUED_MAX);
    let sender = FragmentSender { arrivals: sender, event: WakeOnDrop(event.clone()) };
    Ok((sender, MoqReader { arrivals, event, connection, counted_bytes: 0 }))
}

impl FragmentSender {
    pub(super) async fn send(&self, kind: TrackKind, fragment: Bytes) {
        if self.arrivals.send(Arrival { kind, fragment, at_ns: now_ns() }).await.is_ok() {
            sys::wake(&self.event.0);
        }
    }

    /// Waits until the reader is dropped.
    pub(super) async fn closed(&self) {
        self.arrivals.closed().await;
    }
}

impl Drop for WakeOnDrop {
    fn drop(&mut self) {
        sys::wake(&self.0);
    }
}

impl MoqReader {
    /// Readable when there is something to receive.
    pub(in crate::probe) fn event(&self) -> &EventFd {
        &self.event
    }

    /// Records the queued fragments and the connection's end. Returns the bytes of the datagrams since the last call.
    pub(in crate::probe) fn receive(&mut self, stats: &mut ReaderStats, meter: &mut EndpointMeter) -> u64 {
        sys::clear_event(&self.event);
        while let Ok(Arrival { kind, fragment, at_ns }) = self.arrivals.try_recv() {
            match kind {
                TrackKind::Video => fragment::units(&fragment, |sei, time| stats.unit(sei, time, at_ns, meter)),
                TrackKind::Audio { sample_rate } => {
                    let millis = |time: u64| (time.wrapping_mul(1_000) / u64::from(sample_rate.max(1))) as u32;
                    fragment::samples(&fragment, |_, time| stats.audio_frame(millis(time), at_ns, meter));
                }
            }
        }
        stats.ended = self.arrivals.is_closed() && self.arrivals.is_empty();
        let bytes = self.connection.stats().udp_rx.bytes;
        bytes - std::mem::replace(&mut self.counted_bytes, bytes)
    }
}
