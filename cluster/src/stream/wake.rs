//! Waking workers: a publication wakes each worker that reads it at most once per batch, whatever the number of
//! readers.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::{Mutex, RwLock};
use tokio::sync::Notify;

/// Identifies a stream to a worker. Never reused within a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StreamKey(pub u64);

/// Wakes a worker: streams signal it, the worker's pump waits on it.
#[derive(Debug, Default)]
pub struct WorkerWaker {
    dirty: Mutex<Vec<Arc<StreamSignal>>>,
    notify: Notify,
}

/// One worker's registration with one stream.
#[derive(Debug)]
struct WakerRegistration {
    waker: Arc<WorkerWaker>,
    signal: Arc<StreamSignal>,
    readers: usize,
}

/// The part of a registration that its waker queues. A reference to the waker would keep both alive forever.
#[derive(Debug)]
struct StreamSignal {
    key: StreamKey,
    rung: AtomicBool,
}

impl WorkerWaker {
    /// Creates a waker that is not registered with any stream.
    pub fn new() -> Arc<Self> {
        Arc::default()
    }

    /// Waits until a stream signals, then fills `keys` with all that have signalled since the last call.
    pub async fn rung(&self, keys: &mut Vec<StreamKey>) {
        loop {
            self.notify.notified().await;
            let mut dirty = self.dirty.lock();
            keys.extend(dirty.drain(..).map(|signal| {
                // From here on, a new unit wakes the worker again. This round reads the units that are already there.
                signal.rung.store(false, Ordering::Release);
                signal.key
            }));
            if !keys.is_empty() {
                return;
            }
        }
    }
}

/// The workers that read one stream.
#[derive(Debug)]
pub(crate) struct StreamWakers {
    key: StreamKey,
    registrations: RwLock<Vec<WakerRegistration>>,
}

impl StreamWakers {
    pub(crate) const fn new(key: StreamKey) -> Self {
        Self { key, registrations: RwLock::new(Vec::new()) }
    }

    /// Adds a reader on the waker's worker.
    pub(crate) fn add(&self, waker: &Arc<WorkerWaker>) {
        let mut registrations = self.registrations.write();
        if let Some(registration) =
            registrations.iter_mut().find(|registration| Arc::ptr_eq(&registration.waker, waker))
        {
            registration.readers += 1;
            return;
        }
        let signal = Arc::new(StreamSignal { key: self.key, rung: AtomicBool::new(false) });
        registrations.push(WakerRegistration { waker: waker.clone(), signal, readers: 1 });
    }

    /// Removes a reader from the waker's worker.
    pub(crate) fn remove(&self, waker: &Arc<WorkerWaker>) {
        self.registrations.write().retain_mut(|registration| {
            registration.readers -= usize::from(Arc::ptr_eq(&registration.waker, waker));
            registration.readers > 0
        });
    }

    /// Wakes every worker that has readers and was not yet woken.
    pub(crate) fn wake(&self) {
        for WakerRegistration { waker, signal, .. } in self.registrations.read().iter() {
            if !signal.rung.swap(true, Ordering::AcqRel) {
                waker.dirty.lock().push(signal.clone());
                waker.notify.notify_one();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn wakeups_are_coalesced() {
        let waker = WorkerWaker::new();
        let wakers = StreamWakers::new(StreamKey(7));
        (0..100).for_each(|_| wakers.add(&waker));
        (0..5).for_each(|_| wakers.wake());
        let mut keys = Vec::new();
        waker.rung(&mut keys).await;
        assert_eq!(keys, [StreamKey(7)]);
        wakers.wake();
        keys.clear();
        waker.rung(&mut keys).await;
        assert_eq!(keys, [StreamKey(7)]);
    }

    #[test]
    fn waker_with_pending_wakeup_is_freed() {
        let waker = WorkerWaker::new();
        let wakers = StreamWakers::new(StreamKey(1));
        wakers.add(&waker);
        wakers.wake();
        wakers.remove(&waker);
        assert_eq!(Arc::strong_count(&waker), 1);
    }

    #[tokio::test]
    async fn no_wakeup_without_readers() {
        let (waker, other) = (WorkerWaker::new(), WorkerWaker::new());
        let wakers = StreamWakers::new(StreamKey(1));
        wakers.add(&waker);
        wakers.add(&other);
        wakers.remove(&waker);
        wakers.wake();
        assert!(waker.dirty.lock().is_empty());
        assert_eq!(other.dirty.lock().len(), 1);
    }
}
