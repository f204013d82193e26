//! A node's files in a temporary folder.

use std::fs;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use tempfile::TempDir;
use weft_base::state::DataFolder;
use weft_base::sys::time_zone::offset_seconds;
use weft_config::upload::UploadTarget;
use weft_media::testing::cam;
use weft_problems::Problems;
use weft_proto::media::{Codec, OpusConfig, Payload, Track, TrackId, Tracks, Unit};
use weft_proto::recording::{RecordingEvent, RecordingSegmenter, SegmentSummary};
use weft_proto::time::{ClockRate, WallClock};
use weft_serve::session::testing::TestNode;

use crate::bucket::{Installation, StorageMarker};
use crate::holder::{Holder, OverlapQuery};
use crate::local::{LocalFiles, LocalHolder, template_of};
use crate::metrics::RecordMetrics;
use crate::write::{SegmentWriter, WriteContext, WriteError};

pub(crate) const START: i64 = 1_800_000_000_000_000;

/// A node that keeps its recordings in `r` of a folder.
pub(crate) struct Disk {
    pub(crate) folder: TempDir,
    pub(crate) node: TestNode,
    pub(crate) context: Arc<WriteContext>,
    pub(crate) holder: Box<dyn Holder>,
}

impl Disk {
    pub(crate) fn new(paths: &str) -> Self {
        Self::named("%s", paths)
    }

    pub(crate) fn named(name: &str, paths: &str) -> Self {
        let folder = TempDir::new().unwrap();
        let defaults = format!("pathDefaults: {{recordPath: '{}/r/%path/{name}'}}", folder.path().display());
        let node = TestNode::start(&format!("{defaults}\n{paths}"));
        // Starting a node pauses the clock, which must be running again before a test starts the next one.
        tokio::time::resume();
        let files = Arc::new(LocalFiles::load(
            node.services.config.clone(),
            &DataFolder::at(folder.path()),
            Arc::new(Problems::new("a")),
        ));
        let metrics = Arc::new(RecordMetrics::new());
        let context = Arc::new(WriteContext::new(files.clone(), metrics, node.services.hooks.clone()));
        Self { node, folder, context, holder: Box::new(LocalHolder::new(files)) }
    }

    pub(crate) fn writer(&self) -> SegmentWriter {
        SegmentWriter::new(cam(), self.context.clone())
    }

    pub(crate) fn write(&self, writer: &mut SegmentWriter, events: &[RecordingEvent]) -> Result<(), WriteError> {
        writer.write(template_of(&self.node.services.config.load(), &cam()).unwrap(), events.to_vec())
    }

    /// Returns the events of a segment with three one-second parts.
    pub(crate) fn events(&self) -> Vec<RecordingEvent> {
        self.events_at(START)
    }

    pub(crate) fn events_at(&self, start: i64) -> Vec<RecordingEvent> {
        let track =
            Track { codec: Codec::Opus(OpusConfig { channels: 2 }), clock_rate: ClockRate::new(48_000).unwrap() };
        let options = self.node.services.config.load().path(&cam()).unwrap().1.record.options;
        let (tracks, mut segmenter) = (Tracks::new(vec![track]).unwrap(), RecordingSegmenter::new(options, [0; 16]));
        let mut events = Vec::new();
        for dts in (0..150).map(|n| n * 960) {
            let (captured, payload) = (None, Payload::single(Bytes::from_static(&[0xfc, 0])));
            let (random_access, discardable, marker) = (true, false, false);
            let unit = Unit { track: TrackId(0), pts: dts, dts, captured, random_access, discardable, marker, payload };
            segmenter.push(&unit, &tracks, WallClock::from_unix_micros(start), &mut events);
        }
        segmenter.finish(&mut events);
        events
    }

    pub(crate) async fn summaries(&self) -> Vec<SegmentSummary> {
        self.holder.all_summaries(&OverlapQuery::new(&cam(), i64::MIN..i64::MAX)).await.unwrap()
    }

    pub(crate) fn touch(&self, name: &str) {
        let file = self.folder.path().join(name);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, "x").unwrap();
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.folder.path().join(name).exists()
    }

    /// Replaces the configuration. `FOLDER` stands for the temporary folder.
    pub(crate) fn configure(&self, yaml: &str) {
        let yaml = yaml.replace("FOLDER", &self.folder.path().display().to_string());
        self.node.services.config.store(Arc::new(weft_config::testing::config(&yaml)));
    }

    /// The name of a segment of `cam` that starts at `micros`, in this machine's time zone.
    pub(crate) fn name_at(&self, micros: i64) -> String {
        let (config, at) = (self.node.services.config.load(), WallClock::from_unix_micros(micros));
        template_of(&config, &cam()).unwrap().format(&cam(), at, offset_seconds(at))
    }

    /// Records a segment at [`START`], with the name that a writer `zone_micros` east of us would give it.
    pub(crate) fn record_in_zone(&self, zone_micros: i64) -> String {
        self.write(&mut self.writer(), &self.events()).unwrap();
        fs::rename(self.name_at(START), self.name_at(START + zone_micros)).unwrap();
        self.name_at(START + zone_micros)
    }

    pub(crate) async fn starts(&self) -> Vec<i64> {
        let paths = self.holder.all_starts(&cam(), &cam()).await.unwrap();
        paths.into_iter().flat_map(|(_, starts)| starts).map(|start| start.micros).collect()
    }
}

/// An installation that owns every storage.
pub(crate) struct Alone;

#[async_trait]
impl Installation for Alone {
    fn marker(&self) -> Option<StorageMarker> {
        Some(StorageMarker::default())
    }

    async fn owns(&self, _: &UploadTarget, _: &StorageMarker) -> bool {
        true
    }

    async fn has_uploaded(&self, _: &UploadTarget) -> bool {
        false
    }
}
