//! The threads of the workers, and the pump that each of them runs.

use std::cell::{OnceCell, RefCell};
use std::rc::Rc;
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::Duration;

use actix_rt::{Arbiter, ArbiterHandle};
use tokio::runtime::{Builder, Runtime};
use tokio::time::Instant;
use weft_base::rate::has_busy_input;
use weft_cluster::stream::{Stream, StreamKey, WorkerReaders, WorkerWaker};
use weft_cluster::task::spawn_local;

use super::merge::{MERGE_ALLOWANCE, MergePace};
use super::waker::{QueuedReader, ReaderQueue, ReaderWaker};

/// A worker with many publishers collects events for this long when it runs out of work, instead of waking for each.
const COLLECT_TIME: Duration = Duration::from_millis(1);

/// The workers of a node.
#[derive(Debug)]
pub struct WorkerPool {
    arbiters: Vec<Arbiter>,
}

/// One worker, as its own sessions see it.
#[derive(Debug)]
pub struct Worker {
    index: usize,
    gate: Arc<WorkerWaker>,
    audience: RefCell<WorkerReaders<QueuedReader>>,
    queue: Rc<ReaderQueue>,
    /// The queue of TCP viewers, in which no other reader has to wait.
    merging_queue: Rc<ReaderQueue>,
}

thread_local!(static WORKER: OnceCell<Rc<Worker>> = const { OnceCell::new() });

impl WorkerPool {
    /// Starts `workers` threads. Must be called inside an actix system.
    pub fn start(workers: usize) -> Self {
        Self { arbiters: (0..workers.max(1)).map(|_| Arbiter::with_tokio_rt(runtime)).collect() }
    }

    /// Number of workers.
    #[expect(clippy::len_without_is_empty, reason = "a pool has at least one worker")]
    pub const fn len(&self) -> usize {
        self.arbiters.len()
    }

    /// Runs `run` once on each worker's thread, with one of `parts` each. It may spawn tasks there.
    pub fn run<T, F>(&self, parts: Vec<T>, run: F)
    where
        T: Send + 'static,
        F: Fn(Rc<Worker>, T) + Clone + Send + 'static,
    {
        for (index, (arbiter, part)) in self.arbiters.iter().zip(parts).enumerate() {
            let run = run.clone();
            arbiter.spawn_fn(move || run(Worker::of_this_thread(index), part));
        }
    }

    /// Handles for spawning work on individual workers.
    pub fn handles(&self) -> Vec<ArbiterHandle> {
        self.arbiters.iter().map(Arbiter::handle).collect()
    }

    /// Stops the threads once their current tasks yield. A thread stuck on blocking work, such as a hung DNS lookup, is
    /// left to end with the process.
    pub fn stop(self) {
        for arbiter in &self.arbiters {
            arbiter.stop();
        }
        let (done, ended) = mpsc::channel();
        let waiting = thread::Builder::new().name("stop".into()).spawn(move || {
            for arbiter in self.arbiters {
                let _ = arbiter.join();
            }
            let _ = done.send(());
        });
        if waiting.is_err() || ended.recv_timeout(STOP_TIMEOUT).is_err() {
            tracing::debug!("a worker has not ended yet; not waiting for it");
        }
    }
}

fn runtime() -> Runtime {
    // Tokio calls this only if no task is ready.
    let collect_events = || {
        if has_busy_input() {
            thread::sleep(COLLECT_TIME);
        }
    };
    Builder::new_current_thread()
        .enable_all()
        .on_thread_park(collect_events)
        .build()
        .expect("a worker's runtime starts")
}

/// Ample for cleanup once all sessions are closed, yet short enough not to delay shutdown noticeably.
const STOP_TIMEOUT: Duration = Duration::from_millis(500);

impl Worker {
    /// The current thread's worker, if any.
    pub fn current() -> Option<Rc<Self>> {
        WORKER.with(|worker| worker.get().cloned())
    }

    /// The current thread's worker, started on first use.
    fn of_this_thread(index: usize) -> Rc<Self> {
        WORKER.with(|worker| worker.get_or_init(|| Self::start(index)).clone())
    }

    /// A worker on the current thread.
    pub(crate) fn start(index: usize) -> Rc<Self> {
        let [queue, merging_queue] = [None, Some(MergePace::default())].map(|pace| {
            let queue = Rc::<ReaderQueue>::default();
            spawn_local(queue.clone().run(pace));
            queue
        });
        let worker =
            Rc::new(Self { index, gate: WorkerWaker::new(), audience: RefCell::default(), queue, merging_queue });
        spawn_local(worker.clone().pump());
        worker
    }

    /// The zero-based index.
    pub const fn index(&self) -> usize {
        self.index
    }

    /// The waker that streams signal when they have data for this worker's sessions.
    pub const fn gate(&self) -> &Arc<WorkerWaker> {
        &self.gate
    }

    /// Wakes `waker` whenever the stream has more, until the returned guard is dropped.
    pub fn listen(self: &Rc<Self>, key: StreamKey, waker: &Rc<ReaderWaker>) -> WakerRegistration {
        let reader = self.queue.reader(waker.clone());
        self.audience.borrow_mut().add(key, &reader);
        WakerRegistration { worker: self.clone(), key, reader, is_patient: false, is_tcp_viewer: false }
    }

    /// Waits as long as a reader would whose stream has data now.
    pub(super) async fn take_turn(&self) {
        self.queue.take_turn().await;
    }

    /// Since when the next TCP viewer waits for its turn.
    pub(super) fn merging_since(&self) -> Option<Instant> {
        self.merging_queue.waiting_since()
    }

    /// Passes the wake-ups of streams on to the sessions that read them.
    async fn pump(self: Rc<Self>) {
        WorkerReaders::pump(&self.audience, &self.gate).await;
    }
}

/// Keeps a waker registered on a stream.
#[derive(Debug)]
pub struct WakerRegistration {
    worker: Rc<Worker>,
    key: StreamKey,
    reader: Rc<QueuedReader>,
    is_patient: bool,
    is_tcp_viewer: bool,
}

impl WakerRegistration {
    /// Lets the worker merge this reader's writes as far as its load asks for.
    pub(crate) fn mark_tcp_viewer(&mut self, stream: &Arc<Stream>) {
        self.is_tcp_viewer = true;
        self.register_again(stream, true);
    }

    /// Sets whether the worker may wake this reader late, to save writes. `merge_write` applies to all such readers on it.
    pub(crate) fn set_patient(&mut self, stream: &Arc<Stream>, merge_write: Duration, is_patient: bool) {
        self.worker.audience.borrow_mut().set_merge_write(merge_write);
        // A delay that the operator has chosen does not grow with the load.
        let merges = self.is_tcp_viewer && merge_write.is_zero();
        let was_patient = std::mem::replace(&mut self.is_patient, is_patient);
        if was_patient != is_patient || merges != self.reader.waits_in(&self.worker.merging_queue) {
            self.register_again(stream, merges);
        }
    }

    /// How long the worker delays this reader to merge its writes.
    pub(crate) fn merge_wait(&self) -> Duration {
        let queue = &self.worker.merging_queue;
        if self.reader.waits_in(queue) { queue.last_wait.get().min(MERGE_ALLOWANCE) } else { Duration::ZERO }
    }

    fn register_again(&mut self, stream: &Arc<Stream>, merges: bool) {
        let Worker { audience, queue, merging_queue, .. } = &*self.worker;
        let mut audience = audience.borrow_mut();
        audience.remove(self.key, &self.reader);
        self.reader = if merges { merging_queue } else { queue }.reader(self.reader.waker.clone());
        audience.add(self.key, &self.reader);
        if self.is_patient {
            audience.allow_delay(self.key, &self.reader, stream);
        }
        // It may have been waiting in its old place.
        self.reader.waker.wake();
    }
}

impl Drop for WakerRegistration {
    fn drop(&mut self) {
        self.worker.audience.borrow_mut().remove(self.key, &self.reader);
    }
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use super::*;

    #[test]
    fn stop_ignores_hung_dns_lookups() {
        actix_rt::System::new().block_on(async {
            let pool = WorkerPool::start(2);
            let (started, has_started) = mpsc::channel();
            pool.run(vec![started.clone(), started], |_, started| {
                // DNS lookups run like this, on a blocking thread.
                actix_rt::task::spawn_blocking(move || {
                    started.send(()).unwrap();
                    thread::sleep(Duration::from_secs(10));
                });
            });
            (0..2).for_each(|_| has_started.recv().unwrap());
            let asked = Instant::now();
            pool.stop();
            assert!(asked.elapsed() < Duration::from_secs(5), "{:?}", asked.elapsed());
        });
    }
}
