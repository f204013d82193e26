//! Registers readers of a path that carries a rendition of another.

use std::time::Duration;

use weft_proto::id::PathName;
use weft_proto::media::VideoSet;

use super::{Fabric, SessionDescription};
use crate::limits::READERS_PER_PATH_MAX;
use crate::path::{OutputFailure, ReaderRole, SessionInfo, SubscribeError};
use crate::stream::Stream;
use crate::subscription::ReaderHandle;

/// Video has paused if its newest frame is older than this.
const VIDEO_AGE_MAX: Duration = Duration::from_secs(5);

impl Fabric {
    /// Registers a viewer of `carrier` that is listed and limited as a reader of `requested`. A session counts once,
    /// however many handles it has.
    pub async fn register_viewer(
        &self,
        requested: &PathName,
        carrier: PathName,
        info: SessionInfo,
        videos: VideoSet,
    ) -> Result<ReaderHandle, SubscribeError> {
        let directory = &self.inner.directory;
        let limit = match directory.policy.path(requested).ok_or(SubscribeError::NotConfigured)?.life.max_readers {
            0 => READERS_PER_PATH_MAX,
            limit => {
                // Viewers that joined before the path had renditions have no seat.
                let unseated = directory.find(requested).map_or(0, |shared| {
                    shared.readers.lock().values().filter(|slot| slot.role == ReaderRole::Viewer).count()
                });
                limit.saturating_sub(unseated)
            }
        };
        let seat = directory.seats.take(requested, &info, limit, &self.inner.registry.viewers)?;
        let mut handle = self.register(carrier, info, ReaderRole::Seated, videos).await?;
        handle.seat = Some(seat);
        Ok(handle)
    }

    /// The viewers that [`Self::register_viewer`] counts for a path, which need not be live on this node.
    pub fn seated_viewers(&self, path: &PathName) -> Vec<SessionDescription> {
        let mut viewers = Vec::new();
        self.inner
            .directory
            .seats
            .for_each(path, |kind, id| viewers.push(SessionDescription { kind, id: id.to_owned() }));
        viewers
    }

    /// Registers a reader of a transcoded output that is not live here. It learns at once if the output cannot start.
    pub(super) async fn start_output(
        &self,
        path: PathName,
        info: SessionInfo,
        role: ReaderRole,
        videos: VideoSet,
    ) -> Result<ReaderHandle, SubscribeError> {
        let open = |path, info, role, videos| ReaderHandle::open(self.inner.registry.clone(), path, info, role, videos);
        let original = open(path.original(), info.clone(), ReaderRole::Asking, VideoSet::NONE).await?;
        self.transcoder_vacancy(&path)?;
        match open(path.clone(), info, role, videos).await {
            Err(SubscribeError::NoStream) if self.is_available(original.stream().path()) => {
                self.transcoder_vacancy(&path)?;
                Err(SubscribeError::Output(self.output_failure(original.stream())))
            }
            opened => opened,
        }
    }

    pub(super) fn output_failure(&self, original: &Stream) -> OutputFailure {
        let video = original.tracks().and_then(|tracks| tracks.video_at_most(0));
        original.read_log(|log| {
            let frames = || log.from(log.first()).filter(|entry| Some(entry.unit.track) == video);
            let now = self.clock().now();
            if frames().all(|frame| now.since(frame.arrived) > VIDEO_AGE_MAX) {
                OutputFailure::NoVideo
            } else if frames().any(|frame| frame.unit.random_access) {
                OutputFailure::Transcoder
            } else {
                OutputFailure::NoKeyframe
            }
        })
    }
}
