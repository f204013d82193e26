//! The hidden reader that records one publisher.
//!
//! It holds units only until their date is known. While it waits for the disk, units stay in the stream's log for up
//! to a minute. If the log drops them meanwhile, the recording has a gap, and no other reader is affected.
//!
//! With `record: no`, dated units go to the pre-roll instead, except during an [event](super::events).

use std::io::ErrorKind;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tracing::{debug, error, info};
use weft_cluster::stream::{DateQueue, Entry, Start, WorkerWaker};
use weft_cluster::task::spawn_blocking;
use weft_cluster::{Clock, Fabric, Subscription};
use weft_config::audio::AudioChoice;
use weft_config::record::RecordConfig;
use weft_media::convert::{Conversions, choose_target};
use weft_media::rendition::Renditions;
use weft_proto::id::PathName;
use weft_proto::media::{DateState, Kind, Track};
use weft_proto::recording::{RecordingEvent, RecordingFormat, RecordingSegmenter};
use weft_proto::time::{Now, WallClock};

use super::WriteContext;
use super::events::{EventWindow, HeldUnit, PreRoll, SharedEvent};
use super::gap_watch::GapWatch;
use super::protected::ProtectedSegments;
use super::publisher::RecordedPublisher;
use super::report::RecorderReport;
use super::run::{RunMarks, is_show_footage, segmenter};
use super::writer::{SegmentWriter, WriteError};
use crate::local::GapCause;

/// The pause after a failure, as in MediaMTX.
const RETRY_AFTER: Duration = Duration::from_secs(2);

/// How long units wait for the disk. That covers a disk that spins up, a RAID that retries and a NAS that reconnects.
pub const BACKLOG_MAX: Duration = Duration::from_secs(60);

/// A write that takes longer counts as a stop.
pub(super) const STALL_AFTER: Duration = Duration::from_secs(30);

/// How long a recorder that stops waits for progress of the audio conversion.
const CONVERSION_WAIT: Duration = Duration::from_secs(10);

/// A shorter silence is just the interval between two frames, and does not end a part.
const SILENCE_MIN: Duration = Duration::from_millis(250);

/// How often a pre-roll whose publisher has left looks for an event.
const LATE_EVENT_INTERVAL: Duration = Duration::from_millis(250);

/// The messages that wait for a run that stores them: ten seconds at the highest rate. Further ones are dropped.
const EARLY_MESSAGES_MAX: usize = 2000;

/// A unit, and the wall clock at timestamp zero.
type DatedEntry = (Arc<Entry>, WallClock);

/// Records the units of one publisher.
pub(super) struct Recorder {
    context: Arc<WriteContext>,
    path: PathName,
    publisher: RecordedPublisher,
    /// Whether the log has shown a unit of a later publisher.
    is_superseded: bool,
    /// Whether the units that are being read belong to a stream that the publisher continues.
    is_in_own_stream: bool,
    /// The arrival time of the last unit that was read.
    read_until: Now,
    /// Whether a copy waits for the start of a group, as it does at first and after the relay has lost units.
    awaits_group: bool,
    /// Closing this channel stops the recorder.
    updates: watch::Receiver<Arc<RecordConfig>>,
    config: Arc<RecordConfig>,
    dates: DateQueue,
    segmenter: RecordingSegmenter,
    marks: RunMarks,
    clock: Clock,
    /// The messages for the next run, because the path has got the key `data` during this one.
    early_messages: Vec<DatedEntry>,
    /// The path time of the first filled silence after the last real audio.
    audio_absent_since: Option<i64>,
    events: Vec<RecordingEvent>,
    /// `None` while the blocking pool has it.
    writer: Option<SegmentWriter>,
    /// Set from a failure until a part is written again. Units are dropped up to this time.
    retry_at: Option<Instant>,
    report: RecorderReport,
    /// Whether the publisher has been asked for the keyframe that the segmenter waits for.
    has_requested_keyframe: bool,
    event: SharedEvent,
    pre_roll: PreRoll<DatedEntry>,
    clip: ClipState,
    /// Whether the open clip is recorded only because the camera's events are down.
    is_fallback: bool,
    protected: ProtectedSegments,
    gaps: GapWatch,
}

/// Whether a path with `record: no` is being written.
#[derive(Clone, Copy)]
enum ClipState {
    /// Holds the [request](EventWindow::requested) that the last clip served.
    Closed(Option<Now>),
    Open {
        needs_keyframe: bool,
    },
}

impl Recorder {
    pub(super) fn new(
        path: PathName,
        publisher: RecordedPublisher,
        mut updates: watch::Receiver<Arc<RecordConfig>>,
        writer: SegmentWriter,
        clock: Clock,
        (event, pre_roll): (SharedEvent, PreRoll<DatedEntry>),
    ) -> Self {
        let config = updates.borrow_and_update().clone();
        let marks = RunMarks {
            has_messages: !writer.context.stored_data_names(&path, config.options.format).is_empty(),
            is_of_show: writer.context.has_rewind(&path),
        };
        Self {
            context: writer.context.clone(),
            report: RecorderReport::new(writer.context.clone(), path.clone(), publisher.is_copy()),
            path,
            is_superseded: false,
            is_in_own_stream: false,
            read_until: Now::default(),
            awaits_group: publisher.is_copy(),
            updates,
            dates: DateQueue::default(),
            segmenter: segmenter(&config, &publisher, marks),
            marks,
            clock,
            early_messages: Vec::new(),
            audio_absent_since: None,
            publisher,
            config,
            events: Vec::new(),
            writer: Some(writer),
            retry_at: None,
            has_requested_keyframe: false,
            event,
            pre_roll,
            clip: ClipState::Closed(None),
            is_fallback: false,
            protected: ProtectedSegments::default(),
            gaps: GapWatch::default(),
        }
    }

    /// Records until the publisher has gone or recording is switched off, and completes the last segment.
    pub(super) async fn run(
        &mut self,
        fabric: &Fabric,
        (conversions, renditions): (&Arc<Conversions>, &Renditions),
        video_track: Option<u8>,
        from: Start,
        tolerates_delay: bool,
    ) {
        let (waker, mut woken) = (WorkerWaker::new(), Vec::new());
        let subscription = match self.publisher.subscribe(fabric, &self.path, from, &waker).await {
            Ok(subscription) => subscription,
            // The publisher has already left, or the node is stopping.
            Err(error) => return debug!(path = %self.path, "nothing to record: {error}"),
        };
        if tolerates_delay {
            subscription.tolerate_delay();
        }
        let audio = conversions.settings(&self.path).map_or(AudioChoice::Original, |audio| audio.record);
        let subscription = match video_track {
            Some(track) => renditions.select(subscription, track),
            None => subscription,
        };
        // Audio that the format cannot carry is converted rather than left out.
        let is_carried = |track: &Track| self.config.options.format.carries(&track.codec);
        let needed = choose_target(AudioChoice::Automatic, subscription.tracks(), is_carried);
        let audio = needed.filter(|_| audio == AudioChoice::Original).map_or(audio, AudioChoice::Codec);
        let subscription = conversions.apply(subscription, audio, |_| true).await;
        let mut subscription = subscription.with_covered_audio().with_messages().with_spare_backlog(BACKLOG_MAX);
        if self.config.enabled {
            self.report.state("started");
        }
        let mut updates = self.updates.clone();
        while updates.has_changed().is_ok() && subscription.ended().is_none() {
            let has_more = self.read(&mut subscription).await;
            if self.is_superseded {
                break;
            }
            if has_more {
                tokio::task::yield_now().await;
                continue;
            }
            tokio::select! {
                biased;
                () = waker.rung(&mut woken) => woken.clear(),
                _ = updates.changed() => {}
                () = sleep(self.config.options.part_duration.max(SILENCE_MIN)) => {
                    self.dates.flush();
                    self.push_dated(&subscription).await;
                    let event = *self.event.lock();
                    self.open_clip(event);
                    if self.marks.has_messages {
                        self.segmenter.flush_before_messages(&mut self.events);
                    } else {
                        self.segmenter.flush(&mut self.events);
                    }
                    if event.is_none() {
                        self.close_clip(None).await;
                    }
                }
            }
        }
        self.read_rest(fabric, &mut subscription, &waker).await;
        self.dates.release();
        self.push_dated(&subscription).await;
        drop(subscription);
        let event = *self.event.lock();
        self.open_clip(event);
        self.close_clip(event).await;
        self.end_run().await;
        if let Some(date) = self.gaps.stored_until().filter(|_| fabric.is_draining() && !self.publisher.is_copy()) {
            self.context.files.gaps.note_end(&self.path, date);
        }
        self.end_gap_watch();
        if self.config.enabled {
            self.report.state("stopped");
        }
    }

    /// Holds the pre-roll after [`Self::run`] for as long as an event can reach back to it. An alarm may come just after the
    /// camera has been cut off.
    pub(super) async fn keep_pre_roll(mut self, fabric: &Fabric, path_event: impl Fn() -> Option<EventWindow>) {
        self.report.end_stop();
        let expires = self.read_until.after(self.config.pre_roll);
        while !self.pre_roll.is_empty() && fabric.clock().now() < expires {
            sleep(LATE_EVENT_INTERVAL).await;
            let event = path_event().filter(|event| !event.is_fallback && event.from <= self.read_until);
            self.open_clip(event);
            self.close_clip(event).await;
        }
    }

    /// Records the units that arrived before the recorder was stopped, including those that are still being converted.
    async fn read_rest(&mut self, fabric: &Fabric, subscription: &mut Subscription, waker: &WorkerWaker) {
        let stopped_at = fabric.clock().now();
        while !self.is_superseded && (self.read_until <= stopped_at || self.publisher.has_left(fabric, &self.path)) {
            // Check this before reading, so that the conversion's last units are read.
            let is_converting = subscription.stream().is_behind_source();
            if self.read(subscription).await {
                tokio::task::yield_now().await;
            } else if !is_converting {
                return;
            } else if timeout(CONVERSION_WAIT, waker.rung(&mut Vec::new())).await.is_err() {
                return self.report.slow_conversion();
            }
        }
    }

    /// Records one batch. Returns whether the log has more units of this publisher.
    async fn read(&mut self, subscription: &mut Subscription) -> bool {
        let mut batch = Vec::new();
        let state = subscription.read(&mut batch);
        if let skipped @ 1.. = subscription.take_skipped() {
            self.report.skipped(skipped);
            self.interrupt(subscription, GapCause::DiskSlow).await;
        }
        for entry in batch.iter().map(|delivery| &delivery.entry) {
            self.read_until = entry.arrived;
            if !self.is_recorded(entry) {
                continue;
            }
            if entry.missed && !self.awaits_group {
                // The log of a local publisher is complete, so only a derived stream can lack its units.
                if !self.publisher.is_copy() && !entry.is_relayed {
                    self.report.slow_conversion();
                }
                self.interrupt(subscription, GapCause::ConversionSlow).await;
            }
            self.awaits_group &= !entry.group_start;
            if self.awaits_group {
                continue;
            }
            self.dates.push(entry.clone(), entry.date.state != DateState::Firm);
            self.push_dated(subscription).await;
        }
        self.report.late(self.segmenter.take_dropped());
        self.write().await;
        self.list_gap(self.gaps.open_gap());
        let has_successor = batch.last().is_some_and(|last| self.publisher.order(&last.entry).is_gt());
        self.is_superseded = has_successor && self.publisher.is_copy();
        state.more && !has_successor
    }

    /// Whether a unit belongs in the recording. After a seamless takeover, a copy needs the previous owner's units too, or it
    /// could only start at the next keyframe.
    fn is_recorded(&mut self, entry: &Entry) -> bool {
        if let Some(segment) = entry.marks.and_then(|marks| marks.segment) {
            self.is_in_own_stream = segment.publisher.0.is_some_and(|tag| tag.get().to_be_bytes() == self.publisher.id);
        }
        let order = self.publisher.order(entry);
        order.is_eq() || order.is_lt() && self.publisher.is_copy() && self.is_in_own_stream
    }

    /// Ends the run because units are missing, so that playback can take them from another recorder.
    async fn interrupt(&mut self, subscription: &Subscription, cause: GapCause) {
        self.dates.release();
        self.push_dated(subscription).await;
        self.end_run().await;
        // Between two clips, nothing was to be stored.
        if self.config.enabled || matches!(self.clip, ClipState::Open { .. }) {
            self.gaps.lose(cause);
        }
        self.pre_roll.clear();
        self.awaits_group = self.publisher.is_copy();
    }

    /// Passes the units whose date is known to the segmenter.
    async fn push_dated(&mut self, subscription: &Subscription) {
        let Some((entries, zero)) = self.dates.take() else { return };
        // Requests name a segment by its start, so a copy must not have exactly that of its original.
        let zero = WallClock::from_unix_micros(zero.unix_micros().saturating_add(self.publisher.is_copy().into()));
        let event = *self.event.lock();
        let is_of_show = if entries.iter().any(|entry| entry.group_start) {
            self.context.has_rewind(&self.path) && is_show_footage(&entries, zero, &self.clock)
        } else {
            self.marks.is_of_show
        };
        for entry in entries {
            self.observe_audio(&entry);
            // New settings wait for a keyframe, so that no frame is lost.
            let has_new_settings = || self.updates.has_changed().unwrap_or(false) || !self.early_messages.is_empty();
            if entry.group_start && (has_new_settings() || is_of_show != self.marks.is_of_show) {
                self.marks.is_of_show = is_of_show;
                self.reconfigure().await;
            }
            if self.config.enabled {
                let is_protected = event.is_some_and(|event| event.is_protected && entry.arrived <= event.until);
                self.push(&entry, zero, is_protected);
            } else {
                self.push_for_event(entry, zero, event).await;
            }
        }
        // Browsers send keyframes only on request.
        let needs_keyframe =
            self.segmenter.needs_keyframe(zero) || matches!(self.clip, ClipState::Open { needs_keyframe: true });
        if !std::mem::replace(&mut self.has_requested_keyframe, needs_keyframe) && needs_keyframe {
            subscription.want_keyframe();
        }
    }

    fn observe_audio(&mut self, entry: &Entry) {
        if entry.unit.is_filled_silence(&entry.tracks) {
            self.audio_absent_since.get_or_insert(entry.dts_micros);
        } else if entry.tracks.get(entry.unit.track).is_some_and(|track| track.kind() == Kind::Audio) {
            self.audio_absent_since = None;
        }
    }

    async fn reconfigure(&mut self) {
        // They wait for the last of the runs that begin here.
        let early_messages = std::mem::take(&mut self.early_messages);
        self.close_clip(None).await;
        self.end_run().await;
        let was_enabled = std::mem::replace(&mut self.config, self.updates.borrow_and_update().clone()).enabled;
        self.early_messages = early_messages;
        self.begin_run();
        self.report.forget_tracks();
        if self.config.enabled != was_enabled {
            self.end_gap_watch();
            self.pre_roll.clear();
            self.report.state(if was_enabled { "stopped" } else { "started" });
        }
    }

    /// Records a unit if a clip is open, or else holds it. A clip ends before a keyframe, so that the next pre-roll
    /// continues it without a missing frame.
    async fn push_for_event(&mut self, entry: Arc<Entry>, zero: WallClock, event: Option<EventWindow>) {
        match event {
            // The clip of an event ends before the fallback footage begins.
            Some(event) if event.is_fallback && !self.is_fallback && entry.group_start => self.close_clip(None).await,
            // The open segment has the event's pre-roll, so it becomes ordinary footage, which may find space again.
            Some(event) if !event.is_fallback && self.is_fallback => {
                self.is_fallback = false;
                self.retry_at = self.retry_at.map(|_| Instant::now());
            }
            _ => {}
        }
        self.open_clip(event);
        let is_over = event.is_none_or(|event| entry.arrived > event.until);
        if event.is_none() || is_over && entry.group_start {
            self.close_clip(event).await;
        }
        if let ClipState::Open { needs_keyframe } = &mut self.clip {
            *needs_keyframe = is_over || *needs_keyframe && !entry.group_start;
            return self.push(&entry, zero, event.is_some_and(|event| event.is_protected));
        }
        let held = HeldUnit { arrived: entry.arrived, starts_group: entry.group_start, bytes: entry.weight() };
        let fits = self.pre_roll.push((entry, zero), held, self.config.pre_roll);
        if !fits {
            self.report.short_pre_roll();
        }
    }

    /// Begins a clip with the pre-roll, if the event has had none.
    fn open_clip(&mut self, event: Option<EventWindow>) {
        let (Some(event), ClipState::Closed(served)) = (event, self.clip) else { return };
        if self.config.enabled || served == Some(event.requested) {
            return;
        }
        info!(path = %self.path, protected = event.is_protected, "clip started");
        self.is_fallback = event.is_fallback;
        let held = self.pre_roll.take(if event.is_fallback { Now::default() } else { event.from });
        self.clip = ClipState::Open { needs_keyframe: held.is_empty() };
        held.iter().for_each(|(entry, zero)| self.push(entry, *zero, event.is_protected));
    }

    /// Completes the open clip. An event that is not passed as `served` gets another.
    async fn close_clip(&mut self, served: Option<EventWindow>) {
        if let ClipState::Open { .. } = self.clip {
            self.clip = ClipState::Closed(served.map(|event| event.requested));
            self.end_run().await;
            self.end_gap_watch();
            self.is_fallback = false;
            info!(path = %self.path, "clip ended");
        }
    }

    fn push(&mut self, entry: &Arc<Entry>, zero: WallClock, is_protected: bool) {
        let is_writing = self.retry_at.is_none_or(|at| at <= Instant::now());
        if entry.unit.is_message() {
            // It is no footage, so it neither ends a gap nor extends a protection.
            if !is_writing || self.config.options.format != RecordingFormat::Fmp4 {
                return;
            }
            if self.marks.has_messages {
                self.segmenter.push(&entry.unit, &entry.tracks, zero, &mut self.events);
            } else if self.early_messages.len() < EARLY_MESSAGES_MAX {
                self.early_messages.push((entry.clone(), zero));
            }
            return;
        }
        let date = zero.unix_micros().saturating_add(entry.dts_micros);
        self.gaps.observe(date);
        if is_writing {
            if let Some(cause) = self.report.left_out(&entry.tracks, &self.config) {
                self.gaps.lose(cause);
            }
            self.protected.observe(date, is_protected);
            self.segmenter.set_audio_absent_since(self.audio_absent_since);
            self.segmenter.push(&entry.unit, &entry.tracks, zero, &mut self.events);
        }
    }

    fn segments_to_protect(&mut self, events: &[RecordingEvent]) -> Vec<WallClock> {
        let config = self.context.files.config.load();
        self.protected.due(events, config.paths.protections().get(&self.path).map_or(&[], Vec::as_slice))
    }

    /// A copy lists no gaps, because the original may be whole.
    fn list_gap(&self, gap: Option<(Range<i64>, GapCause)>) {
        if let Some((dates, cause)) = gap.filter(|_| !self.publisher.is_copy()) {
            self.context.files.gaps.note(&self.path, dates, cause);
        }
    }

    fn end_gap_watch(&mut self) {
        let gap = std::mem::take(&mut self.gaps).open_gap();
        self.list_gap(gap);
    }

    /// Starts a new segmenter, and returns the previous one.
    fn begin_run(&mut self) -> RecordingSegmenter {
        let has_names = !self.context.stored_data_names(&self.path, self.config.options.format).is_empty();
        self.marks.has_messages = has_names || !self.early_messages.is_empty();
        let mut next = segmenter(&self.config, &self.publisher, self.marks);
        for (entry, zero) in self.early_messages.drain(..) {
            next.push(&entry.unit, &entry.tracks, zero, &mut self.events);
        }
        std::mem::replace(&mut self.segmenter, next)
    }

    /// Completes the open segment. The next segment starts a new span.
    async fn end_run(&mut self) {
        self.report.late(self.segmenter.take_dropped());
        self.begin_run().finish(&mut self.events);
        self.write().await;
    }

    async fn write(&mut self) {
        let events = std::mem::take(&mut self.events);
        let Some(mut writer) = self.writer.take_if(|_| !events.is_empty()) else { return };
        writer.set_fallback(self.is_fallback, self.config.pre_roll + self.config.options.part_duration);
        let config = self.config.clone();
        let path = self.path.clone();
        let protected = self.segments_to_protect(&events);
        let dates = self.gaps.dates_in(&events);
        let mut job = spawn_blocking(move || {
            let Ok(template) = &config.template else { return (writer, Ok(())) };
            let written = writer.write(template, events);
            let protect = |start| writer.context.files.protect_new(template, writer.names(template, start)).err();
            for error in protected.into_iter().filter_map(protect) {
                writer.context.metrics.errors.inc();
                error!(%path, "cannot protect a segment: {error}: free some space, and call /v3/recordings/protect");
            }
            (writer, written)
        });
        let done = if let Ok(done) = timeout(STALL_AFTER, &mut job).await {
            done
        } else {
            self.report.stop("the disk does not respond");
            job.await
        };
        // A panic has been logged, and has closed the file.
        let Ok((writer, written)) = done else { return };
        if written.is_ok() {
            let gap = self.gaps.store(dates);
            self.list_gap(gap);
            self.report.resume();
        }
        if writer.is_oversized() || writer.is_displaced() {
            self.segmenter.request_cut();
        }
        self.writer = Some(writer);
        match written {
            Ok(()) if self.retry_at.take().is_some() => info!(path = %self.path, "recording works again"),
            Ok(()) => {}
            Err(error) => {
                self.begin_run();
                self.report_failure(&error);
            }
        }
        self.publisher.is_failing.store(self.retry_at.is_some(), Ordering::Relaxed);
    }

    fn report_failure(&mut self, error: &WriteError) {
        if let WriteError::Deleted { .. } = error {
            return info!(path = %self.path, "{error}");
        }
        self.context.metrics.errors.inc();
        self.gaps.lose(match error {
            WriteError::Io { error, .. } if error.kind() != ErrorKind::StorageFull => GapCause::WriteFailed,
            _ => GapCause::DiskFull,
        });
        self.report.stop(&error.to_string());
        if self.retry_at.replace(Instant::now() + RETRY_AFTER).is_none() {
            error!(path = %self.path, "cannot record: {error}; the stream goes on, and recording is retried");
        }
    }
}
