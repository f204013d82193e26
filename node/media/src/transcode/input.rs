//! Reads the frames of an original for one process. What that cannot take in time stays in the log, and is skipped.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use weft_cluster::stream::{Join, Start, Stream, Times, WorkerWaker};
use weft_cluster::{Fabric, ReaderHandle, Subscription};
use weft_proto::media::{Marks, Track, Unit, VideoSet};
use weft_proto::opaque::OpaqueAssembler;
use weft_proto::time::Now;

use super::schedule::FramePlace;

/// A reader has caught up once a frame has waited for less than this.
const CAUGHT_UP: Duration = Duration::from_millis(300);

/// A frame of the original's first video track.
pub(super) struct InputFrame {
    pub(super) unit: Unit,
    pub(super) track: Track,
    pub(super) place: FramePlace,
    arrived: Now,
    /// Frames before it are missing.
    follows_loss: bool,
}

/// The reader of one process.
pub(super) struct FrameReader {
    fabric: Fabric,
    subscription: Subscription,
    waker: Arc<WorkerWaker>,
    /// For video that the log holds as packets, with the publisher that it is for.
    assembler: Option<(u32, OpaqueAssembler)>,
    ready: VecDeque<InputFrame>,
    has_lost: bool,
    /// The marks since the last frame. They may be on another track.
    marks: Marks,
    /// Frames wait from this time at the earliest, because the first ones are stored.
    began: Now,
    awaits_keyframe: bool,
    /// The frames that were too late, since it was last reset.
    pub(super) skipped: u64,
}

impl FrameReader {
    pub(super) fn new(fabric: &Fabric, handle: Arc<ReaderHandle>, from: Start) -> Result<Self, String> {
        let join = Join { from, times: Times::True, pace: None };
        let waker = WorkerWaker::new();
        let subscription =
            fabric.subscribe_to(handle, VideoSet::only(0), join, &waker).map_err(|error| error.to_string())?;
        Ok(Self {
            fabric: fabric.clone(),
            subscription,
            waker,
            assembler: None,
            ready: VecDeque::new(),
            marks: Marks::default(),
            has_lost: false,
            began: fabric.clock().now(),
            awaits_keyframe: true,
            skipped: 0,
        })
    }

    /// The original's live edge in microseconds: its newest frame, unless more is on its way from another node.
    pub(super) fn live_micros(&mut self) -> Option<i64> {
        while self.read() {}
        let expected = self.subscription.stream().read_log(|log| log.expected(self.fabric.clock().now()));
        self.ready.iter().map(|frame| frame.place.micros).chain(expected.map(|edge| edge.live_micros)).max()
    }

    /// The times of the keyframes that were read and begin a segment.
    pub(super) fn segment_starts(&self) -> impl Iterator<Item = i64> {
        let places = self.ready.iter().map(|frame| frame.place);
        places.filter(|place| place.is_random_access && place.begins_segment).map(|place| place.micros)
    }

    /// Drops the frames that were read, up to their last keyframe at or before this time, and returns that.
    pub(super) fn skip_to(&mut self, micros: i64) -> Option<InputFrame> {
        let keyframe = self.ready.iter().rposition(|frame| frame.unit.random_access && frame.place.micros <= micros)?;
        self.ready.drain(..=keyframe).next_back()
    }

    pub(super) fn stream(&self) -> &Arc<Stream> {
        self.subscription.stream()
    }

    pub(super) fn want_keyframe(&self) {
        self.subscription.want_keyframe();
    }

    /// Whether a frame has only just arrived.
    pub(super) fn has_caught_up(&self, frame: &InputFrame) -> bool {
        frame.arrived > self.began && self.waited(frame) < CAUGHT_UP
    }

    fn waited(&self, frame: &InputFrame) -> Duration {
        self.fabric.clock().now().since(frame.arrived.max(self.began))
    }

    /// Whether all frames that were read have this track.
    pub(super) fn keeps(&self, track: &Track) -> bool {
        self.ready.iter().all(|frame| frame.track == *track)
    }

    /// Returns the next frame that can be decoded and has waited for less than `wait_max`, or `None` at the end.
    pub(super) async fn next(&mut self, wait_max: Duration) -> Option<InputFrame> {
        let mut is_late = false;
        loop {
            while let Some(frame) = self.ready.pop_front() {
                let is_this_late = self.waited(&frame) > wait_max;
                is_late |= is_this_late;
                self.awaits_keyframe =
                    is_this_late || !frame.unit.random_access && (self.awaits_keyframe || frame.follows_loss);
                if !self.awaits_keyframe {
                    return Some(frame);
                }
                self.skipped += u64::from(is_late);
            }
            if !self.read() {
                self.subscription.ended().is_none().then_some(())?;
                self.waker.rung(&mut Vec::new()).await;
            }
        }
    }

    /// Reads a batch, and returns whether it had units.
    fn read(&mut self) -> bool {
        let mut batch = Vec::new();
        let has_more = self.subscription.read(&mut batch).more;
        self.has_lost |= self.subscription.take_skipped() > 0;
        for entry in batch.iter().map(|delivery| &delivery.entry) {
            if let Some(marks) = entry.marks {
                self.marks = Marks { segment: marks.segment.or(self.marks.segment), part: marks.part };
            }
            let Some((_, track)) = entry.tracks.video().next().filter(|(id, _)| *id == entry.unit.track) else {
                continue;
            };
            if self.assembler.as_ref().is_none_or(|(generation, _)| *generation != entry.generation) {
                self.assembler = OpaqueAssembler::new(track).map(|assembler| (entry.generation, assembler));
            }
            let mut units = Vec::new();
            match &mut self.assembler {
                _ if entry.is_omitted() => self.has_lost = true,
                Some((_, assembler)) => assembler.push(&entry.unit, |unit| units.push(unit)),
                None => units.push(entry.unit.clone()),
            }
            for unit in units {
                let track =
                    self.assembler.as_ref().map_or_else(|| track.clone(), |(_, assembler)| assembler.track(track));
                let follows_loss = std::mem::take(&mut self.has_lost);
                let marks = std::mem::take(&mut self.marks);
                let place = FramePlace {
                    micros: track.clock_rate.to_micros(unit.pts),
                    is_random_access: unit.random_access,
                    begins_segment: marks.segment.is_some(),
                    begins_part: marks.part.is_some(),
                };
                self.ready.push_back(InputFrame { unit, track, place, arrived: entry.arrived, follows_loss });
            }
        }
        has_more || !batch.is_empty()
    }
}
