//! A reader's cursor in a stream's log, with its waker, its batch and its count of skips.

use std::rc::Rc;
use std::sync::atomic::Ordering;
use std::task::Context;
use std::time::Duration;

use tracing::warn;
use weft_cluster::Subscription;
use weft_cluster::stream::Delivery;
use weft_proto::time::Now;

use super::capacity::NodeCapacity;
use super::registry::SessionRecord;
use crate::io::worker::{ReaderWaker, WakerRegistration, Worker};

/// Largest batch capacity that is kept for reuse.
const BATCH_KEPT: usize = 8;

/// A subscription, read by a task of one worker.
#[derive(Debug)]
pub struct Reading {
    /// The handle into the fabric.
    pub subscription: Subscription,
    /// The reader is paced: nothing is read before this time.
    pub resume_at: Option<Now>,
    waker: Rc<ReaderWaker>,
    waker_registration: WakerRegistration,
    batch: Vec<Delivery>,
    is_paused: bool,
    /// Units skipped since the last report.
    skipped: u64,
}

impl Reading {
    /// `worker` must be the one whose waker the subscription was made with. The first batch is ready immediately.
    pub fn new(subscription: Subscription, worker: &Rc<Worker>) -> Self {
        let waker = ReaderWaker::new();
        let waker_registration = worker.listen(subscription.key(), &waker);
        waker.wake();
        Self {
            subscription,
            resume_at: None,
            waker,
            waker_registration,
            batch: Vec::new(),
            is_paused: false,
            skipped: 0,
        }
    }

    /// Like [`Self::new`], for a reader of RTP, which gets all the publisher's audio and no silence.
    pub fn for_rtp(subscription: Subscription, worker: &Rc<Worker>) -> Self {
        Self::new(subscription.with_covered_audio(), worker)
    }

    /// Whether to [`read`](Self::read) now. If not, `cx` is woken for new units; `resume_at` is for the caller's timer.
    pub fn poll_readable(&self, cx: &Context<'_>) -> bool {
        !self.is_paused && self.resume_at.is_none() && self.poll_woken(cx)
    }

    /// Like [`Self::poll_readable`], but ignores pacing. For readers that pace each track separately.
    pub fn poll_woken(&self, cx: &Context<'_>) -> bool {
        self.waker.poll(cx)
    }

    /// Makes the reader check the log again.
    pub fn wake(&self) {
        self.waker.wake();
    }

    /// Marks a viewer whose media goes over TCP. A busy worker delays those to serve more of them. Long bursts of datagrams
    /// would overflow a client's buffer instead.
    pub fn mark_tcp_viewer(&mut self) {
        self.waker_registration.mark_tcp_viewer(self.subscription.stream());
    }

    /// Lets the worker delay this reader's units, to send several in one write.
    pub fn allow_delay(&mut self, merge_write: Duration) {
        self.waker_registration.set_patient(self.subscription.stream(), merge_write, true);
    }

    /// Lets a busy worker hold audio for the next video frame, but never for `merge_write`, which would replace that.
    pub fn allow_audio_delay(&mut self, merge_write: Duration) {
        self.waker_registration.set_patient(self.subscription.stream(), merge_write, merge_write.is_zero());
    }

    /// Resumes reading if `resume_at` has passed.
    pub fn resume(&mut self, now: Now) {
        if self.resume_at.take_if(|at| *at <= now).is_some() {
            self.wake();
        }
    }

    /// Pauses or resumes reading at the client's request.
    pub fn set_paused(&mut self, is_paused: bool) {
        self.is_paused = is_paused;
        self.wake();
    }

    /// The next batch. Hand it to [`Self::recycle`] when it is sent.
    pub fn read(&mut self) -> Vec<Delivery> {
        self.read_within(None)
    }

    /// Like [`Self::read`], with a limit on video; see [`Subscription::read_within`].
    pub fn read_within(&mut self, video_bytes: Option<usize>) -> Vec<Delivery> {
        let mut batch = self.empty_batch();
        self.subscription.excuse_wait(self.waker_registration.merge_wait());
        let state = self.subscription.read_within(video_bytes, &mut batch);
        self.resume_at = state.resume_at;
        if state.more {
            self.wake();
        }
        batch
    }

    /// An empty batch buffer, for callers that read the subscription directly.
    pub fn empty_batch(&mut self) -> Vec<Delivery> {
        std::mem::take(&mut self.batch)
    }

    /// Keeps a batch's buffer for reuse, unless a burst has grown it. Large buffers add up over many readers.
    pub fn recycle(&mut self, mut batch: Vec<Delivery>) {
        if batch.capacity() <= BATCH_KEPT {
            batch.clear();
            self.batch = batch;
        }
    }

    /// Records that the socket has accepted everything read so far.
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
    pub fn report_skips(&mut self, record: &SessionRecord, capacity: &NodeCapacity) {
        self.note_skips();
        let skipped = std::mem::take(&mut self.skipped);
        if skipped == 0 {
            return;
        }
        record.counters.outbound_discarded.fetch_add(skipped, Ordering::Relaxed);
        if capacity.is_behind() {
            // This hits all readers, so the node reports one problem instead.
            capacity.skipped.fetch_add(skipped, Ordering::Relaxed);
        } else {
            warn!(path = %record.status().path, session = %record.id, peer = %record.peer, skipped, "reader is too slow, units skipped");
        }
    }
}
