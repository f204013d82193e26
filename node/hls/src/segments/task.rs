//! A path's internal reader, which feeds units from the log through the segmenter into the muxer.

use std::cell::Cell;
use std::future::poll_fn;
use std::rc::Rc;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use tracing::{info, warn};
use weft_cluster::Subscription;
use weft_cluster::path::EndReason;
use weft_cluster::stream::{DateQueue, Entry};
use weft_cluster::task::spawn_local;
use weft_proto::hls::{SegmentMessage, Segmenter, SegmenterEvent, SegmenterInput, Variant};
use weft_proto::media::marks::Zero;
use weft_proto::media::{DateState, Marks};
use weft_proto::ts::MessageStreams;
use weft_serve::data::live_event_boxes;
use weft_serve::io::worker::{ReaderWaker, Worker};

use super::aligned::AlignedVideo;
use super::converted::AudioMerger;
use super::groups::WATCHED_INTERVAL;
use super::{Muxer, MuxerConfig, Muxers};

/// How often a muxer checks whether it is idle or the stream has ended.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// How long viewers wait for the segments that other nodes list. After that, missing ones are listed as gaps.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(5);

/// With `hlsAlwaysRemux`, how long a muxer that only some viewers need runs without requests.
const SECONDARY_IDLE_MAX: Duration = Duration::from_secs(60);

/// A member of a group stops after three target durations without requests, or this if that is longer. Its video crosses
/// a link until then.
const MEMBER_IDLE_MIN: Duration = Duration::from_secs(6);

/// A publisher that is silent for this long has ended its burst.
const BURST_SILENCE: Duration = Duration::from_millis(500);

/// The steps from a path's entries to a muxer's segments.
struct Pipeline {
    dates: DateQueue,
    merger: Option<AudioMerger>,
    segmenter: Segmenter,
    aligned: Option<AlignedVideo>,
    has_warned_of_size: bool,
}

/// Runs until the stream ends or the muxer is idle.
pub(super) async fn run(
    muxers: Arc<Muxers>,
    config: Arc<MuxerConfig>,
    muxer: Arc<Muxer>,
    subscription: Subscription,
    aligned: Option<AlignedVideo>,
    worker: Rc<Worker>,
) {
    // The segmenter omits covered audio, but must learn of a loss before it.
    let mut subscription = subscription.with_covered_audio().with_messages();
    let segmenter = match aligned {
        Some(_) => Segmenter::new(config.variant, Vec::new(), usize::MAX),
        None => Segmenter::new(config.variant, muxer.renditions().to_vec(), config.segment_bytes_max),
    };
    let merger = muxer.is_converted().then(|| AudioMerger::new(muxers.services.clone(), muxer.stream().clone()));
    let mut pipeline = Pipeline { dates: DateQueue::default(), merger, segmenter, aligned, has_warned_of_size: false };
    let clock = muxers.services.fabric.clock();
    let is_member = muxer.key().member().is_some();
    if is_member {
        spawn_local(keep_group_history(muxers.clone(), muxer.clone()));
    }
    let waker = ReaderWaker::new();
    let _waker_registration = worker.listen(subscription.key(), &waker);
    let [agreeing, fetching, skipping] = [(); 3].map(|()| Rc::new(Cell::new(false)));
    let begun = clock.now();
    let (why, rests) = loop {
        let uses_capture_time = muxers.uses_capture_time(muxer.path());
        if config.variant == Variant::Mpegts {
            let streams = MessageStreams::of_names(muxers.services.config.load().data_names(muxer.path()));
            pipeline.segmenter.set_message_streams(streams);
        }
        feed(&muxer, &mut subscription, &mut pipeline, uses_capture_time).await;
        if muxer.is_settling() && clock.now().since(begun) > SETTLE_TIMEOUT {
            muxer.settle();
        }
        if muxer.has_open_end() {
            once(&agreeing, &muxer, |muxer| async move { muxer.agree_on_ends().await });
        }
        if muxer.wants_any() {
            once(&fetching, &muxer, |muxer| async move { muxer.fetch_missing().await });
        }
        if let Some(number) = muxer.read_state(|state| state.window.awaited_number()) {
            once(&skipping, &muxer, |muxer| async move {
                muxer.peers.skip_to(number).await;
                // The owner skips at its next keyframe.
                tokio::time::sleep(CHECK_INTERVAL).await;
            });
        }
        if let Some(reason) = subscription.ended() {
            if pipeline.dates.is_waiting() {
                pipeline.dates.flush();
                continue;
            }
            break (reason.as_str(), reason == EndReason::PublisherGone);
        }
        let mut idle_max = muxers.config.load().close_after.unwrap_or(SECONDARY_IDLE_MAX);
        if is_member && muxer.has_playlists() {
            let target = Duration::from_secs(muxer.read_state(|state| state.window.target_seconds()).into());
            idle_max = idle_max.min(MEMBER_IDLE_MIN.max(target * 3));
        }
        let is_idle = muxer.idle(clock.now()) > idle_max;
        if is_idle && !(muxers.runs_always() && muxers.is_primary(&muxer)) {
            break ("no more requests", false);
        }
        let wait = if pipeline.dates.is_waiting() { BURST_SILENCE } else { CHECK_INTERVAL };
        let woken = poll_fn(|cx| if waker.poll(cx) { Poll::Ready(()) } else { Poll::Pending });
        if tokio::time::timeout(wait, woken).await.is_err() {
            pipeline.dates.flush();
        }
    };
    let (Pipeline { mut merger, mut segmenter, mut aligned, .. }, mut cuts) = (pipeline, Vec::new());
    if let Some(merger) = &mut merger {
        merger.finish(&mut segmenter, &mut cuts);
    }
    segmenter.finish(&mut cuts);
    if let Some(aligned) = &mut aligned {
        Box::pin(aligned.finish(&mut cuts)).await;
    }
    // A member that goes idle may be started again at once, and no other node may take its short last segment.
    muxer.take(if is_member && !rests { Vec::new() } else { cuts }, 0);
    muxer.end();
    muxers.forget(&muxer, rests);
    info!(path = %muxer.path(), why, "HLS muxer stopped");
}

async fn keep_group_history(muxers: Arc<Muxers>, member: Arc<Muxer>) {
    while !member.has_ended() {
        tokio::join!(muxers.groups.keep_history(member.path()), tokio::time::sleep(WATCHED_INTERVAL));
    }
}

/// Spawns `work` in the background unless it is already running.
fn once<F: Future<Output = ()> + 'static>(
    running: &Rc<Cell<bool>>,
    muxer: &Arc<Muxer>,
    work: impl FnOnce(Arc<Muxer>) -> F,
) {
    if !running.replace(true) {
        let (work, running) = (work(muxer.clone()), running.clone());
        spawn_local(async move {
            work.await;
            running.set(false);
        });
    }
}

/// Drains the log in batches, yielding to the worker's other sessions in between.
async fn feed(
    muxer: &Muxer,
    subscription: &mut Subscription,
    Pipeline { dates, merger, segmenter, aligned, has_warned_of_size }: &mut Pipeline,
    uses_capture_time: bool,
) {
    let (mut batch, mut cuts) = (Vec::new(), Vec::new());
    let mut ready = Vec::new();
    loop {
        let state = subscription.read(&mut batch);
        let skipped = subscription.take_skipped();
        if skipped > 0 {
            warn!(path = %muxer.path(), units = skipped, "HLS muxer was too slow, a segment becomes a gap");
            muxer.lose(skipped);
            segmenter.lost(&mut cuts);
            merger.iter_mut().for_each(AudioMerger::discard);
            aligned.iter_mut().for_each(AlignedVideo::lost);
        }
        let entries = dated(dates, batch.drain(..).map(|delivery| delivery.entry)).into_iter();
        match merger {
            Some(merger) => {
                merger.uses_capture_time = uses_capture_time;
                Box::pin(merger.push(entries, segmenter, &mut cuts)).await;
            }
            None => entries.for_each(|entry| {
                let input = input_of(&entry, uses_capture_time, segmenter, &mut cuts);
                push(&entry, &input, segmenter, &mut cuts);
                aligned.iter_mut().for_each(|aligned| aligned.push(&entry));
            }),
        }
        if let Some(aligned) = aligned {
            Box::pin(aligned.fill(&mut cuts)).await;
        }
        if cuts.contains(&SegmenterEvent::TooLarge) && !std::mem::replace(has_warned_of_size, true) {
            let advice = "raise `hlsSegmentMaxSize`, or send keyframes more often";
            warn!(path = %muxer.path(), "an HLS segment is too large, and becomes a gap: {advice}");
        }
        ready.append(&mut cuts);
        // The first playlist has the whole backlog, or a player would take its end for the live edge.
        if !state.more || muxer.has_playlists() {
            muxer.take(std::mem::take(&mut ready), segmenter.held() + aligned.as_ref().map_or(0, AlignedVideo::held));
        }
        if !state.more {
            return;
        }
        tokio::task::yield_now().await;
    }
}

/// Passes an entry to the segmenter, as its media or as its message.
pub(super) fn push(
    entry: &Entry,
    input: &SegmenterInput<'_>,
    segmenter: &mut Segmenter,
    cuts: &mut Vec<SegmenterEvent>,
) {
    if !entry.unit.is_message() {
        segmenter.push(input, cuts);
    } else if let Some(placed) = entry.placed_message() {
        let event_boxes = live_event_boxes(entry, &placed);
        segmenter.push_message(input, SegmentMessage { placed, event_boxes }, cuts);
    }
}

/// Holds the first entries of a path until its burst has been dated back, because a listed date cannot be changed.
fn dated(dates: &mut DateQueue, entries: impl Iterator<Item = Arc<Entry>>) -> Vec<Arc<Entry>> {
    let is_provisional = |entry: &Entry| entry.date.state == DateState::FirstBurst;
    let mut ready = Vec::new();
    let mut take = |dates: &mut DateQueue| {
        let Some((entries, zero)) = dates.take() else { return };
        ready.extend(entries.into_iter().map(|mut entry| {
            if is_provisional(&entry)
                && entry.marks.is_some()
                && let Some(Marks { segment: Some(segment), .. }) = &mut Arc::make_mut(&mut entry).marks
            {
                segment.zero = Zero::new(zero);
            }
            entry
        }));
    };
    take(dates);
    for entry in entries {
        let waits = is_provisional(&entry);
        dates.push(entry, waits);
        take(dates);
    }
    ready
}

/// Tells the segmenter what precedes an entry, and returns the entry as its input.
pub(super) fn input_of<'a>(
    entry: &'a Entry,
    uses_capture_time: bool,
    segmenter: &mut Segmenter,
    cuts: &mut Vec<SegmenterEvent>,
) -> SegmenterInput<'a> {
    if entry.missed {
        segmenter.missed(entry.position.epoch, cuts);
    }
    segmenter.set_publication(entry.position.epoch, entry.publication);
    segmenter.set_omitted(entry.is_omitted());
    SegmenterInput {
        epoch: entry.position.epoch,
        unit: &entry.unit,
        dts_micros: entry.dts_micros,
        marks: if uses_capture_time { dated_by_publisher(entry) } else { entry.marks },
        tracks: &entry.tracks,
    }
}

/// Returns an entry's marks with the segment's date from the unit's capture time, which is the same on every node.
fn dated_by_publisher(entry: &Entry) -> Option<Marks> {
    let mut marks = entry.marks?;
    let origin = entry.tracks.get(entry.unit.track).and_then(|track| entry.unit.capture_origin(track.clock_rate));
    if let (Some(segment), Some(origin)) = (&mut marks.segment, origin) {
        segment.zero = Zero::new(origin);
    }
    Some(marks)
}
