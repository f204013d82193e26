//! Files in a temporary folder. Real streams are in the whole-system tests.

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use tempfile::TempDir;
use weft_base::clock::from_unix_micros;
use weft_media::testing::cam;
use weft_proto::media::{Codec, OpusConfig, Payload, Track, TrackId, Tracks, Unit};
use weft_proto::recording::{RecordingEvent, RecordingSegmenter, SegmentSummary};
use weft_proto::time::{ClockRate, WallClock};
use weft_proto::wire::recording::SegmentFile;
use weft_serve::session::testing::TestNode;

use crate::holder::{Deletion, Holder, OverlapQuery};
use crate::local::{LocalFiles, LocalHolder, template_of};
use crate::metrics::RecordMetrics;
use crate::retention::{KeptSegments, Retention};
use crate::write::{SegmentWriter, WriteContext, WriteError};

mod retention;
mod verification;

const START: i64 = 1_800_000_000_000_000;

/// A node that keeps its recordings in `r` of a folder.
struct Disk {
    folder: TempDir,
    node: TestNode,
    context: Arc<WriteContext>,
    holder: Box<dyn Holder>,
}

impl Disk {
    fn new(paths: &str) -> Self {
        Self::named("%s", paths)
    }

    fn named(name: &str, paths: &str) -> Self {
        let folder = TempDir::new().unwrap();
        let defaults = format!("pathDefaults: {{recordPath: '{}/r/%path/{name}'}}", folder.path().display());
        let node = TestNode::start(&format!("{defaults}\n{paths}"));
        // Starting a node pauses the clock, which must be running again before a test starts the next one.
        tokio::time::resume();
        let files = Arc::new(LocalFiles::new(node.services.config.clone()));
        let metrics = Arc::new(RecordMetrics::new());
        let context = Arc::new(WriteContext::new(files.clone(), metrics, node.services.hooks.clone()));
        Self { node, folder, context, holder: Box::new(LocalHolder::new(files)) }
    }

    fn writer(&self) -> SegmentWriter {
        SegmentWriter::new(cam(), self.context.clone())
    }

    fn retention(&self, started: SystemTime) -> Retention {
        let WriteContext { files, metrics, .. } = &*self.context;
        Retention { files: files.clone(), buckets: Arc::default(), metrics: metrics.clone(), started }
    }

    /// Runs the cleaner `seconds` after [`START`], on a node that has just started.
    fn clean(&self, seconds: u64) -> KeptSegments {
        let now = from_unix_micros(START) + Duration::from_secs(seconds);
        self.retention(now).clean(now, Duration::ZERO)
    }

    fn write(&self, writer: &mut SegmentWriter, events: &[RecordingEvent]) -> Result<(), WriteError> {
        writer.write(template_of(&self.node.services.config.load(), &cam()).unwrap(), events.to_vec())
    }

    /// Returns the events of a segment with three one-second parts.
    fn events(&self) -> Vec<RecordingEvent> {
        let track =
            Track { codec: Codec::Opus(OpusConfig { channels: 2 }), clock_rate: ClockRate::new(48_000).unwrap() };
        let options = self.node.services.config.load().path(&cam()).unwrap().1.record.options;
        let (tracks, mut segmenter) = (Tracks::new(vec![track]).unwrap(), RecordingSegmenter::new(options, [0; 16]));
        let mut events = Vec::new();
        for dts in (0..150).map(|n| n * 960) {
            let (captured, payload) = (None, Payload::single(Bytes::from_static(&[0xfc, 0])));
            let (random_access, discardable, marker) = (true, false, false);
            let unit = Unit { track: TrackId(0), pts: dts, dts, captured, random_access, discardable, marker, payload };
            segmenter.push(&unit, &tracks, WallClock::from_unix_micros(START), &mut events);
        }
        segmenter.finish(&mut events);
        events
    }

    async fn summaries(&self) -> Vec<SegmentSummary> {
        self.holder.all_summaries(&OverlapQuery::new(&cam(), i64::MIN..i64::MAX)).await.unwrap()
    }

    fn touch(&self, name: &str) {
        let file = self.folder.path().join(name);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, "x").unwrap();
    }

    fn has(&self, name: &str) -> bool {
        self.folder.path().join(name).exists()
    }
}

#[actix::test]
async fn truncated_file_ends_at_last_part() {
    let disk = Disk::new("");
    let (mut writer, events) = (disk.writer(), disk.events());
    disk.write(&mut writer, &events[..4]).unwrap();
    let file = disk.summaries().await.remove(0).file;
    let whole = fs::read(&file).unwrap();
    let mut durations = Vec::new();
    for length in (0..=whole.len()).rev() {
        fs::write(&file, &whole[..length]).unwrap();
        durations.push(disk.summaries().await.first().map(|summary| summary.duration_micros));
    }
    durations.dedup();
    assert_eq!(durations, [Some(3_000_000), Some(2_000_000), Some(1_000_000), None]);
}

#[actix::test]
async fn no_file_is_overwritten() {
    let disk = Disk::new("");
    for _ in 0..2 {
        disk.write(&mut disk.writer(), &disk.events()).unwrap();
    }
    assert!(disk.has("r/cam/1800000000.mp4") && disk.has("r/cam/1800000001.mp4"));
    assert!(disk.summaries().await.iter().map(|it| (it.start_micros, it.duration_micros)).eq([(START, 3_000_000); 2]));
}

#[actix::test]
async fn writer_notices_deleted_file() {
    let disk = Disk::new("");
    let (mut writer, events) = (disk.writer(), disk.events());
    disk.write(&mut writer, &events[..2]).unwrap();
    assert_eq!(disk.holder.delete(cam(), START).await.unwrap(), Deletion::Deleted);
    assert!(matches!(disk.write(&mut writer, &events[2..]), Err(WriteError::Deleted { .. })));
    assert!(disk.context.files.open.lock().is_empty() && disk.has("r") && !disk.has("r/cam"));
}

#[actix::test]
async fn reads_are_limited_to_own_segments() {
    let disk = Disk::new("");
    let read = async |name: &str| {
        let name = format!("{}/{name}", disk.folder.path().display());
        disk.holder.read(SegmentFile { path: cam(), name }, 0..1).await.is_ok()
    };
    for name in ["r/cam/1800000000.mp4", "r/other/1800000000.mp4", "r/cam/notes.txt"] {
        disk.touch(name);
    }
    assert!(read("r/cam/1800000000.mp4").await);
    for name in ["r/other/1800000000.mp4", "r/cam/notes.txt", "r/cam/../other/1800000000.mp4"] {
        assert!(Path::new(disk.folder.path()).join(name).exists() && !read(name).await, "{name}");
    }
}

#[actix::test]
async fn cleaner_deletes_only_closed_expired_segments() {
    let disk = Disk::new(
        "paths: {cam: {record: yes}, kept: {record: yes, recordDeleteAfter: 0s}, unasked: {recordDeleteAfter: 1d}, \
         '~^yard/': {recordDeleteAfter: 2d}}",
    );
    let expired = ["r/cam/1700000000.mp4", "r/yard/a/1700000000.mp4"];
    let others = [
        "r/cam/1800090000.mp4",
        "r/cam/1700000000.mp4.bak",
        "r/kept/1700000000.mp4",
        "r/unasked/1700000000.mp4",
        "r/unknown/1700000000.mp4",
        "elsewhere/1700000000.mp4",
    ];
    expired.iter().chain(&others).for_each(|name| disk.touch(name));
    weft_base::sys::fs::symlink(disk.folder.path().join("elsewhere"), disk.folder.path().join("r/yard/link")).unwrap();
    let mut writer = disk.writer();
    disk.write(&mut writer, &disk.events()[..2]).unwrap();

    disk.clean(100_000);
    assert!(expired.iter().all(|name| !disk.has(name)) && !disk.has("r/yard/a"));
    assert!(others.iter().all(|name| disk.has(name)) && disk.has("r/cam/1800000000.mp4"));
}
