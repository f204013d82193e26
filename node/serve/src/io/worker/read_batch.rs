//! Reads a TCP publisher that nobody watches ten times a second, instead of once for each frame.
//!
//! Not reading would save nothing, because the kernel would still wake the worker. The socket therefore gets a threshold
//! for being readable, which is lowered when a batch is due or a reader joins. A hang-up is reported at once regardless.

use std::io;
use std::pin::Pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::net::TcpStream;
use tokio::time::{Sleep, sleep};
use weft_base::sys::socket::{set_read_threshold, since_last_data};
use weft_cluster::path::Watchers;
use weft_cluster::{Clock, Publication};
use weft_proto::time::Now;

/// The longest wait. It is a fifth of the shortest silence that counts as a stall.
const INTERVAL_MICROS: u64 = 100_000;

/// Batches are due at multiples of this, so that one wake-up serves several publishers, but never all of them.
const GRID_MICROS: u64 = 10_000;

/// This much is read without waiting. It is half of the smallest receive window, so that the sender is not slowed.
const THRESHOLD_BYTES: u16 = 32 << 10;

/// A new publisher's tracks are aligned by the arrival of their first packets, so it is read at once for this long.
const SETTLING_TIME: Duration = Duration::from_secs(2);

/// With fewer publishers in the process, the saving is below one percent of a core.
const PUBLISHERS_MIN: usize = 16;

static PUBLISHERS: AtomicUsize = AtomicUsize::new(0);

/// Decides when one publisher's socket is read.
#[derive(Debug)]
pub struct ReadBatcher {
    clock: Clock,
    since: Now,
    state: State,
    timer: Pin<Box<Sleep>>,
}

#[derive(Debug)]
enum State {
    /// Input is read as it arrives.
    Live,
    /// The threshold is raised.
    Collecting(Watchers),
    /// The threshold was lowered, and the next read gets a batch.
    Released,
    /// The system has no threshold.
    Unsupported,
}

impl ReadBatcher {
    /// Starts by reading input as it arrives.
    pub fn new(clock: Clock) -> Self {
        PUBLISHERS.fetch_add(1, Ordering::Relaxed);
        Self { clock, since: clock.now(), state: State::Live, timer: Box::pin(sleep(Duration::ZERO)) }
    }

    /// Call this after each read. Publish the input, and then reset the publication's arrival window.
    pub fn note_read(&mut self, socket: &TcpStream, publication: &mut Publication, now: Now) {
        if matches!(self.state, State::Collecting(_) | State::Released) {
            let idle_micros = since_last_data(socket).map_or(0, |idle| idle.as_micros() as u64);
            let end = now.micros().saturating_sub(idle_micros);
            let start = end.saturating_sub(INTERVAL_MICROS);
            publication.set_arrival_window(Some(Now::from_micros(start)..=Now::from_micros(end)));
        }
        if matches!(self.state, State::Live | State::Released) {
            let watchers = self.may_collect(now).then(|| publication.watchers());
            self.state = match watchers {
                Some(watchers) if !watchers.are_present() => self.collect(socket, watchers, now),
                _ => State::Live,
            };
        }
    }

    /// Ready when [`Self::release`] must be called.
    pub fn poll_due(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let State::Collecting(watchers) = &self.state else { return Poll::Pending };
        if self.timer.as_mut().poll(cx).is_ready() { Poll::Ready(()) } else { watchers.poll_present(cx) }
    }

    /// Makes the socket readable if it has any input.
    pub fn release(&mut self, socket: &TcpStream) -> io::Result<()> {
        self.state = State::Released;
        set_read_threshold(socket, 1)
    }

    fn may_collect(&self, now: Now) -> bool {
        PUBLISHERS.load(Ordering::Relaxed) >= PUBLISHERS_MIN && now.since(self.since) >= SETTLING_TIME
    }

    fn collect(&mut self, socket: &TcpStream, watchers: Watchers, now: Now) -> State {
        let due = Now::from_micros((now.micros() + INTERVAL_MICROS) / GRID_MICROS * GRID_MICROS);
        self.timer.as_mut().reset(self.clock.instant(due).into());
        set_read_threshold(socket, THRESHOLD_BYTES).map_or(State::Unsupported, |()| State::Collecting(watchers))
    }
}

impl Drop for ReadBatcher {
    fn drop(&mut self) {
        PUBLISHERS.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;
    use std::io::Write as _;
    use std::net::TcpListener;
    use std::num::NonZero;

    use tokio::time::{Instant, timeout};
    use weft_cluster::stream::{Join, Start, Times};

    use super::*;
    use crate::session::testing::TestNode;
    use weft_media::testing::{cam, push_frame, session_info, tracks};

    const INTERVAL: Duration = Duration::from_micros(INTERVAL_MICROS);
    const JOIN: Join = Join { from: Start::Everything, times: Times::True, pace: None };

    /// A publisher among many, whose input is being collected.
    struct Collected {
        node: TestNode,
        publication: Publication,
        batcher: ReadBatcher,
        client: std::net::TcpStream,
        socket: TcpStream,
        _others: Vec<ReadBatcher>,
    }

    impl Collected {
        async fn start() -> Self {
            let (node, listener) = (TestNode::start(""), TcpListener::bind("127.0.0.1:0").unwrap());
            let client = std::net::TcpStream::connect(listener.local_addr().unwrap()).unwrap();
            client.set_nodelay(true).unwrap();
            let (socket, _) = listener.accept().unwrap();
            socket.set_nonblocking(true).unwrap();
            let (socket, clock) = (TcpStream::from_std(socket).unwrap(), node.services.fabric.clock());
            let _others = (0..PUBLISHERS_MIN).map(|_| ReadBatcher::new(clock)).collect();
            let (publication, batcher) = (node.publish().await, ReadBatcher::new(clock));
            let mut this = Self { node, publication, batcher, client, socket, _others };
            assert!(!this.read(), "a new publisher is read at once");
            sleep(SETTLING_TIME).await;
            assert!(this.read());
            this
        }

        /// Reports a read, and returns whether further input is collected.
        fn read(&mut self) -> bool {
            self.batcher.note_read(&self.socket, &mut self.publication, self.batcher.clock.now());
            matches!(self.batcher.state, State::Collecting(_))
        }

        /// Releases the batch when it is due, and returns how long that took.
        async fn release(&mut self) -> Duration {
            let began = Instant::now();
            poll_fn(|cx| self.batcher.poll_due(cx)).await;
            self.batcher.release(&self.socket).unwrap();
            began.elapsed()
        }
    }

    #[actix::test]
    async fn input_waits_until_the_batch_is_due() {
        let mut test = Collected::start().await;
        test.client.write_all(b"frame").unwrap();
        timeout(INTERVAL / 2, test.socket.readable()).await.expect_err("the worker must not wake");
        assert!((INTERVAL / 3..INTERVAL * 2 / 3).contains(&test.release().await));
        test.socket.readable().await.unwrap();
        assert!(test.read() && test.publication.has_arrival_window());
    }

    #[actix::test]
    async fn hang_up_does_not_wait() {
        let mut test = Collected::start().await;
        test.client.write_all(b"frame").unwrap();
        drop(test.client);
        test.socket.readable().await.unwrap();
        assert_eq!(test.socket.try_read(&mut [0; 10]).unwrap(), 5);
    }

    #[actix::test]
    async fn units_keep_their_arrival_time() {
        let mut test = Collected::start().await;
        test.client.write_all(b"frame").unwrap();
        // The kernel's clock is not paused.
        std::thread::sleep(INTERVAL / 2);
        test.release().await;
        test.read();
        push_frame(&mut test.publication, 1);
        let arrived = test.publication.stream().retained(weft_proto::media::TrackId(0))[0].arrived;
        assert!(test.batcher.clock.now().since(arrived) >= INTERVAL / 3);
    }

    #[actix::test]
    async fn only_a_live_reader_ends_the_batches() {
        let mut test = Collected::start().await;
        let (fabric, gate) = (test.node.services.fabric.clone(), test.node.worker.gate().clone());
        let reader = actix_rt::spawn(async move { fabric.subscribe(cam(), session_info(), JOIN, &gate).await });
        assert_eq!(test.release().await, Duration::ZERO);
        assert!(!test.read());
        let reader = reader.await.unwrap().unwrap();
        reader.tolerate_delay();
        assert!(test.read());
    }

    #[actix::test]
    async fn standby_ends_the_batches() {
        let mut test = Collected::start().await;
        let (fabric, priority) = (&test.node.services.fabric, NonZero::new(9));
        let standby = fabric.publish_as(cam(), session_info(), tracks(), priority).await.unwrap();
        assert!(!standby.is_active() && standby.watchers().are_present());
        test.release().await;
        assert!(!test.read());
    }
}
