//! The receiving node's part: it downloads a segment in steps, beside its final name, and then adds it to its own.
//!
//! The download's name identifies the source's file, so a later run continues it.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use weft_base::clock::{from_unix_micros, unix_micros};
use weft_base::sys;
use weft_cluster::ownership::NodeId;
use weft_config::Config;
use weft_proto::id::PathName;
use weft_proto::recording::FileTemplate;
use weft_proto::wire::recording::SegmentFile;

use super::source::OfferedSegment;
use super::{Evacuations, path_name};
use crate::holder::{ArchiveError, Holder as _, HolderResult};
use crate::local::{UploadLedger, free_name, segment_names};
use crate::remote::RemoteNode;
use crate::retention::Retention;
use crate::write::volume_of;

/// A step ends with the first block after this time.
const STEP_TIME: Duration = Duration::from_secs(1);

const NO_SPACE: &str =
    "no other core node has enough free space: add a node or a second storage, or shorten a retention";

/// The start of the year 10000, which no name can state.
const DATE_LIMIT_MICROS: i64 = 253_402_300_800_000_000;

/// A node's fitness for a segment. The greater is better.
#[derive(PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ReceiverSpace {
    received_bytes: u64,
    spare_bytes: u64,
}

/// A segment on its way to this node. Its methods block.
struct IncomingSegment {
    segment: OfferedSegment,
    config: Arc<Config>,
    path: PathName,
    template: FileTemplate,
    /// The name of the download.
    partial: String,
}

impl Evacuations {
    pub(super) async fn space_for(&self, segment: OfferedSegment) -> HolderResult<ReceiverSpace> {
        let incoming = IncomingSegment::new(segment, self.archive.config())?;
        self.archive.local.on_disk(move |files, _| files.require_disks().and_then(|()| incoming.space())).await
    }

    /// Downloads for a moment, and returns the bytes that this node has. Once it has all, the segment is in its place.
    pub(super) async fn receive(&self, segment: OfferedSegment) -> HolderResult<u64> {
        // The wait counts, because the previous step may have outlasted its query.
        let begun = Instant::now();
        let _turn = self.receiving.lock().await;
        let source = RemoteNode::new(&self.archive.fabric, NodeId(segment.node));
        let incoming = Arc::new(IncomingSegment::new(segment, self.archive.config())?);
        let total = incoming.segment.bytes;
        let mut offset = self.on_disk(&incoming, |it| it.space()).await?.received_bytes;
        while offset < total && begun.elapsed() < STEP_TIME {
            let file = SegmentFile { path: incoming.path.clone(), name: incoming.segment.file.clone() };
            let block = source.block(file, offset).await.and_then(|(bytes, length)| {
                let fits = length == total && (1..=total - offset).contains(&(bytes.len() as u64));
                fits.then_some(bytes).ok_or_else(|| ArchiveError::Failed("a file has changed".into()))
            });
            if matches!(block, Err(ArchiveError::Failed(_))) {
                let _ = self.on_disk(&incoming, |it| fs::remove_file(&it.partial)).await;
            }
            let bytes = block?;
            offset += bytes.len() as u64;
            self.on_disk(&incoming, move |it| it.open()?.write_all(&bytes)).await?;
        }
        let retention = self.retention.clone();
        self.on_disk(
            &incoming,
            move |it| if offset < total { sys::fs::sync_file(&it.open()?) } else { it.install(&retention) },
        )
        .await?;
        Ok(offset)
    }

    async fn on_disk<T: Send + 'static>(
        &self,
        incoming: &Arc<IncomingSegment>,
        job: impl FnOnce(&IncomingSegment) -> io::Result<T> + Send + 'static,
    ) -> HolderResult<T> {
        let incoming = incoming.clone();
        let named = move || job(&incoming).map_err(|error| io::Error::other(format!("{}: {error}", incoming.partial)));
        self.archive.local.on_disk(move |_, _| named()).await
    }
}

impl IncomingSegment {
    /// The footage of a path that is no longer configured goes to the `recordPath` of `pathDefaults`.
    fn new(segment: OfferedSegment, config: Arc<Config>) -> io::Result<Self> {
        if !(0..DATE_LIMIT_MICROS).contains(&segment.start_micros) {
            return Err(io::Error::other("a segment has an impossible date"));
        }
        let path = path_name(&segment.path)?;
        let template =
            config.record(&path).template.as_ref().map_err(|error| io::Error::other(error.to_string()))?.clone();
        let OfferedSegment { node, file, bytes, modified_micros, start_micros, .. } = &segment;
        let id = u64::from_be_bytes(UploadLedger::id(&format!("{node} {bytes} {modified_micros}"), file));
        let (name, _) = segment_names(&template, &path, *start_micros, file).next().unwrap_or_default();
        Ok(Self { partial: format!("{name}.{id:016x}.partial"), segment, config, path, template })
    }

    fn names(&self) -> impl Iterator<Item = (String, i64)> {
        segment_names(&self.template, &self.path, self.segment.start_micros, &self.segment.file)
    }

    /// The file that an earlier run has brought.
    fn installed(&self) -> Option<String> {
        let is_same = |name: &String| {
            let metadata = fs::metadata(name).ok().filter(|metadata| metadata.len() == self.segment.bytes)?;
            Some(unix_micros(metadata.modified().ok()?) == self.segment.modified_micros)
        };
        let mut taken = self.names().map(|(name, _)| name).take_while(|name| Path::new(name).exists());
        taken.find(|name| is_same(name) == Some(true))
    }

    /// Fails if the segment would leave less than twice `recordMinFree`, so that no recording stops or is deleted for it.
    fn space(&self) -> io::Result<ReceiverSpace> {
        if self.installed().is_some() {
            return Ok(ReceiverSpace { received_bytes: self.segment.bytes, spare_bytes: 0 });
        }
        let received_bytes = fs::metadata(&self.partial).map_or(0, |metadata| metadata.len());
        let spare_bytes = match volume_of(&self.partial).filter(|(_, volume)| volume.total_bytes > 0) {
            Some((_, volume)) => {
                let reserve = self.config.record(&self.path).min_free_bytes(volume.total_bytes).saturating_mul(2);
                let needed = reserve.saturating_add(self.segment.bytes.saturating_sub(received_bytes));
                volume.free_bytes.checked_sub(needed).ok_or_else(|| io::Error::other(NO_SPACE))?
            }
            None => 0,
        };
        Ok(ReceiverSpace { received_bytes, spare_bytes })
    }

    fn open(&self) -> io::Result<File> {
        let access = self.config.record(&self.path).access;
        Path::new(&self.partial).parent().map_or(Ok(()), |folder| sys::fs::create_folders(folder, access))?;
        sys::fs::file_for(access).create(true).append(true).open(&self.partial)
    }

    fn install(&self, retention: &Retention) -> io::Result<()> {
        let OfferedSegment { start_micros, modified_micros, is_protected, terms, .. } = &self.segment;
        let files = &retention.files;
        if let Some(name) = self.installed() {
            return if *is_protected { files.set_protected(&self.template, &name, true) } else { Ok(()) };
        }
        let file = self.open()?;
        file.set_modified(from_unix_micros(*modified_micros))?;
        sys::fs::sync_file(&file)?;
        drop(file);
        files.set_fallback(&self.template, &self.partial, self.segment.is_fallback)?;
        let (name, start) = free_name(self.names())?;
        let series = files.current_places(&self.config).series_of_file(&self.path, &name)?;
        retention
            .admit(&series, terms, start - start_micros, || files.place(&series, &self.partial, &name, *is_protected))
    }
}
