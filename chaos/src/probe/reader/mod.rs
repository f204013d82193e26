//! Reader threads. Each serves many connections and inspects only a small part of the data, so that a reader costs the
//! tool far less than it costs the server.

mod connection;
mod frame;
mod interleaved;
mod sequence;
mod single;
mod stats;
mod unstamped;

pub use connection::ReaderId;
pub(crate) use frame::ReceivedFrame;
pub use sequence::{SequenceStatus, SequenceTracker};
pub(crate) use single::SingleReader;
pub use stats::{EndpointMeter, ReaderStats, Stall};
pub(crate) use unstamped::UnstampedReader;

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, mpsc};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use hdrhistogram::Histogram;

use super::ProbeError;
use super::clock::{cpu_of, now_ns};
use super::session::ReaderSession;
use crate::sys::{self, Epoll, EventFd};
use connection::{Connection, ReadBuffers};

/// The epoll token of the eventfd. All other tokens combine a connection's index with a lane.
const WAKE: u64 = u64::MAX;
/// Poll timeout while a reader is waiting for a missing packet.
const CATCH_UP_MS: i32 = 5;
const CATCH_UP_NS: u64 = CATCH_UP_MS as u64 * 1_000_000;
/// Poll timeout otherwise. It bounds the delay in noticing a request to stop or to start measuring.
const IDLE_MS: i32 = 250;
/// One in this many readers verifies every byte of padding.
const VERIFY_ONE_IN: usize = 32;
const MAINTAIN_NS: u64 = 1_000_000_000;
/// The time for ending all sessions in order. A busy server would take minutes to answer thousands of requests.
const LEAVE_NS: u64 = 2_000_000_000;
/// A reader that has had no frame for this long is starved.
const STARVED_NS: u64 = 1_500_000_000;
/// Only a thread that has panicked takes this long for a sample.
const SAMPLE_TIMEOUT: Duration = Duration::from_secs(30);

/// A thread that runs many readers.
#[derive(Debug)]
pub struct ReaderThread {
    shared: Arc<ReaderThreadState>,
    thread: JoinHandle<Measurements>,
}

/// The state of a thread's readers while they run.
#[derive(Debug)]
pub struct ReaderSample {
    /// The latencies since the last sample, in microseconds, by endpoint.
    pub latency: Vec<Histogram<u64>>,
    /// The readers that are connected, but get no frames.
    pub starved: usize,
}

/// A handle for adding readers to a [`ReaderThread`].
#[derive(Clone, Debug)]
pub struct ReaderThreadHandle {
    shared: Arc<ReaderThreadState>,
}

impl ReaderThreadHandle {
    /// Hands an established session to the thread.
    pub fn add(&self, session: ReaderSession, reader_id: ReaderId) {
        let connection = Connection::new(session, reader_id, reader_id.turn.is_multiple_of(VERIFY_ONE_IN));
        if let Ok(mut inbox) = self.shared.inbox.lock() {
            inbox.push(connection);
        }
        sys::wake(&self.shared.event);
    }
}

/// State shared between a reader thread and its handles.
#[derive(Debug)]
struct ReaderThreadState {
    inbox: Mutex<Vec<Connection>>,
    /// Receives the next sample.
    sampler: Mutex<Option<mpsc::Sender<ReaderSample>>>,
    event: EventFd,
    measuring: AtomicBool,
    stop: AtomicBool,
    bytes: AtomicU64,
    units: AtomicU64,
    lost: AtomicU64,
    ended: AtomicU64,
}

/// The running totals of a reader thread.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReaderCounts {
    /// Bytes received.
    pub bytes: u64,
    /// Complete video units.
    pub units: u64,
    /// Video units lost.
    pub lost: u64,
    /// Connections that ended.
    pub ended: u64,
}

impl std::ops::Add for ReaderCounts {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self {
            bytes: self.bytes + other.bytes,
            units: self.units + other.units,
            lost: self.lost + other.lost,
            ended: self.ended + other.ended,
        }
    }
}

/// The final results of a reader thread.
#[derive(Debug)]
pub struct Measurements {
    /// Statistics for each reader.
    pub reader_stats: Vec<ReaderStats>,
    /// Shared statistics for each endpoint.
    pub meters: Vec<EndpointMeter>,
}

impl ReaderThread {
    /// Starts a thread with no readers yet, with statistics for `endpoints` endpoints. Live units with a latency above
    /// `late` count as late.
    pub fn start(late: Duration, endpoints: usize) -> Result<Self, ProbeError> {
        sys::raise_descriptor_limit();
        let shared = Arc::new(ReaderThreadState {
            inbox: Mutex::default(),
            sampler: Mutex::default(),
            event: sys::event_fd().map_err(ProbeError::io("create event"))?,
            measuring: AtomicBool::new(false),
            stop: AtomicBool::new(false),
            bytes: AtomicU64::new(0),
            units: AtomicU64::new(0),
            lost: AtomicU64::new(0),
            ended: AtomicU64::new(0),
        });
        let epoll = Epoll::new().map_err(ProbeError::io("create epoll"))?;
        epoll.add(&shared.event, WAKE).map_err(ProbeError::io("watch event"))?;
        let (inner, late_ns) = (Arc::clone(&shared), late.as_nanos() as u64);
        let thread = thread::Builder::new().name("read".into()).spawn(move || run(&inner, &epoll, late_ns, endpoints));
        Ok(Self { shared, thread: thread.map_err(ProbeError::io("start thread"))? })
    }

    /// Returns a handle that other threads can use to add readers.
    pub fn handle(&self) -> ReaderThreadHandle {
        ReaderThreadHandle { shared: Arc::clone(&self.shared) }
    }

    /// Opens or closes the measurement window.
    pub fn measure(&self, on: bool) {
        self.shared.measuring.store(on, Ordering::Relaxed);
    }

    /// Returns the current totals.
    pub fn counts(&self) -> ReaderCounts {
        let load = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        let ReaderThreadState { bytes, units, lost, ended, .. } = &*self.shared;
        ReaderCounts { bytes: load(bytes), units: load(units), lost: load(lost), ended: load(ended) }
    }

    /// Takes a sample, whose latencies the final results then lack. Returns `None` if the thread has panicked.
    pub fn take_sample(&self) -> Option<ReaderSample> {
        let (sender, sample) = mpsc::channel();
        *self.shared.sampler.lock().ok()? = Some(sender);
        sys::wake(&self.shared.event);
        sample.recv_timeout(SAMPLE_TIMEOUT).ok()
    }

    /// Returns the CPU time that the thread has used so far.
    pub fn cpu(&self) -> Duration {
        cpu_of(&self.thread)
    }

    /// Stops the thread and returns its results, or `None` if it panicked.
    pub fn stop(self) -> Option<Measurements> {
        self.shared.stop.store(true, Ordering::Relaxed);
        sys::wake(&self.shared.event);
        self.thread.join().ok()
    }
}

fn run(shared: &ReaderThreadState, epoll: &Epoll, late_ns: u64, endpoints: usize) -> Measurements {
    let (mut connections, mut tokens) = (Vec::<Connection>::new(), Vec::new());
    let mut scratch = ReadBuffers::new();
    let mut meters: Vec<EndpointMeter> = (0..endpoints.max(1)).map(|_| EndpointMeter::new(late_ns)).collect();
    let mut was_measuring = false;
    let (mut bytes, mut ended, mut maintained_ns) = (0, 0, now_ns());
    // Connections that must be polled again soon, even without input.
    let mut behind = BTreeSet::new();
    let mut caught_up_ns = 0;
    while !shared.stop.load(Ordering::Relaxed) {
        if epoll.wait(&mut tokens, if behind.is_empty() { IDLE_MS } else { CATCH_UP_MS }).is_err() {
            break;
        }
        let measuring = shared.measuring.load(Ordering::Relaxed);
        if was_measuring && !measuring {
            connections.iter_mut().for_each(|connection| connection.stats.end_window(now_ns()));
        }
        was_measuring = measuring;
        meters.iter_mut().for_each(|meter| meter.measuring = measuring);
        for &token in &tokens {
            if token == WAKE {
                sys::clear_event(&shared.event);
                let arrived = shared.inbox.lock().map(|mut inbox| std::mem::take(&mut *inbox)).unwrap_or_default();
                for mut connection in arrived {
                    let meter = &mut meters[usize::from(connection.stats.endpoint)];
                    bytes += connection.register(epoll, connections.len() as u64, meter);
                    connections.push(connection);
                }
                if let Some(sampler) = shared.sampler.lock().ok().and_then(|mut sampler| sampler.take()) {
                    let _ = sampler.send(sample(&connections, &mut meters));
                }
                continue;
            }
            let index = (token >> connection::LANE_BITS) as usize;
            let connection = &mut connections[index];
            let was_ended = connection.stats.ended;
            let meter = &mut meters[usize::from(connection.stats.endpoint)];
            let got = connection.read(token, &mut scratch, meter);
            bytes += got;
            meter.bytes += if measuring { got } else { 0 };
            if connection.catch_up(now_ns(), meter) {
                behind.insert(index);
            }
            ended += u64::from(!was_ended && connection.stats.ended);
        }
        let now = now_ns();
        if now >= caught_up_ns + CATCH_UP_NS {
            caught_up_ns = now;
            behind.retain(|index| {
                let connection: &mut Connection = &mut connections[*index];
                let (meter, was_ended) = (&mut meters[usize::from(connection.stats.endpoint)], connection.stats.ended);
                let is_behind = connection.catch_up(now, meter);
                ended += u64::from(!was_ended && connection.stats.ended);
                is_behind
            });
        }
        if now > maintained_ns + MAINTAIN_NS {
            maintained_ns = now;
            connections.iter_mut().for_each(|connection| connection.maintain(now));
        }
        shared.bytes.store(bytes, Ordering::Relaxed);
        shared.units.store(meters.iter().map(|meter| meter.units).sum(), Ordering::Relaxed);
        shared.lost.store(meters.iter().map(|meter| meter.lost).sum(), Ordering::Relaxed);
        shared.ended.store(ended, Ordering::Relaxed);
    }
    let leave_by_ns = now_ns() + LEAVE_NS;
    let reader_stats = connections.into_iter().map(|connection| connection.close(now_ns() < leave_by_ns)).collect();
    Measurements { reader_stats, meters }
}

fn sample(connections: &[Connection], meters: &mut [EndpointMeter]) -> ReaderSample {
    let since_ns = now_ns().saturating_sub(STARVED_NS);
    let starved = connections.iter().filter(|one| !one.stats.ended && !one.stats.has_frame_since(since_ns)).count();
    let latency = meters.iter().map(|meter| meter.latency.clone()).collect();
    meters.iter_mut().for_each(|meter| meter.latency.reset());
    ReaderSample { latency, starved }
}
