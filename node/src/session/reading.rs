//! A reader's cursor in a stream's log, with its waker, its batch and its count of skips.

use std::rc::Rc;
use std::sync::atomic::Ordering;
use std::task::Context;

use tracing::warn;
use weft_cluster::Subscription;
use weft_cluster::stream::Delivery;
use weft_proto::time::Now;

use super::record::SessionRecord;
use crate::worker::{ReaderWaker, WakerRegistration, Worker};

/// Deliveries whose room is kept between batches.
const BATCH_KEPT: usize = 8;

/// A subscription, read by a task of one worker.
#[derive(Debug)]
pub struct Reading {
    /// The handle into the fabric.
    pub subscription: Subscription,
    /// The reader is paced: nothing is read before this time.
    pub resume_at: Option<Now>,
    waker: Rc<ReaderWaker>,
    _waker_registration: WakerRegistration,
    batch: Vec<Delivery>,
    is_paused: bool,
    /// Units skipped since the last report.
    skipped: u64,
}

impl Reading {
    /// Reads on the worker whose gate the subscription was made with. The first batch is ready at once.
    pub fn new(subscription: Subscription, worker: &Rc<Worker>) -> Self {
        let waker = ReaderWaker::new();
        let _waker_registration = worker.listen(subscription.key(), &waker);
        waker.wake();
        Self {
            subscription,
            resume_at: None,
            waker,
            _waker_registration,
            batch: Vec::new(),
            is_paused: false,
            skipped: 0,
        }
    }

    /// Whether to [`read`](Self::read) now. If not, `cx` is woken for new units; `resume_at` is for the caller's timer.
    pub fn poll_readable(&self, cx: &Context<'_>) -> bool {
        !self.is_paused && self.resume_at.is_none() && self.poll_woken(cx)
    }

    /// The same without regard to pacing, for a reader that paces its tracks apart.
    pub fn poll_woken(&self, cx: &Context<'_>) -> bool {
        self.waker.poll(cx)
    }

    /// Has the reader look at the log again.
    pub fn wake(&self) {
        self.waker.wake();
    }

    /// Goes on, if `resume_at` has come.
    pub fn resume(&mut self, now: Now) {
        if self.resume_at.take_if(|at| *at <= now).is_some() {
            self.wake();
        }
    }

    /// Reads nothing while the client has paused.
    pub fn set_paused(&mut self, is_paused: bool) {
        self.is_paused = is_paused;
        self.wake();
    }

    /// The next batch. Hand it to [`Self::recycle`] when it is sent.
    pub fn read(&mut self) -> Vec<Delivery> {
        let mut batch = self.empty_batch();
        let state = self.subscription.read(&mut batch);
        self.resume_at = state.resume_at;
        if state.more {
            self.wake();
        }
        batch
    }

    /// Room for a batch, for a caller that reads the subscription itself.
    pub fn empty_batch(&mut self) -> Vec<Delivery> {
        std::mem::take(&mut self.batch)
    }

    /// Keeps a batch's room for the next one, unless it was a burst: thousands of readers must not keep theirs.
    pub fn recycle(&mut self, mut batch: Vec<Delivery>) {
        if batch.capacity() <= BATCH_KEPT {
            batch.clear();
            self.batch = batch;
        }
    }

    /// The socket has taken all that was read.
    pub fn note_written(&mut self) {
        if let Some(sample) = self.subscription.take_latency_sample() {
            sample.finish();
        }
    }

    /// Whether units were skipped since the last call.
    pub fn note_skips(&mut self) -> bool {
        let skipped = self.subscription.take_skipped();
        self.skipped += skipped;
        skipped > 0
    }

    /// Counts and logs what was skipped since the last report. Call it once a second.
    pub fn report_skips(&mut self, record: &SessionRecord) {
        self.note_skips();
        let skipped = std::mem::take(&mut self.skipped);
        if skipped > 0 {
            record.counters.outbound_discarded.fetch_add(skipped, Ordering::Relaxed);
            warn!(path = %record.status().path, session = %record.id, peer = %record.peer, skipped, "reader is too slow, units skipped");
        }
    }
}
