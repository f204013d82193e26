//! Publishing: converts RTMP media messages into units for the fabric.

use std::num::NonZeroU8;
use std::sync::Arc;

use tokio::time::Instant;
use weft_base::rate::note_input;
use weft_cluster::path::SessionInfo;
use weft_cluster::stream::Replaced;
use weft_cluster::{Fabric, Publication, PublishError};
use weft_media::egress::script_data::message_of_cue;
use weft_media::ingress::change_limit::ChangeLimit;
use weft_proto::id::PathName;
use weft_proto::media::Tracks;
use weft_proto::rtmp::{MediaMessage, Receiver};
use weft_proto::time::Now;

use super::colors::{ColorRegistration, ColorRegistry};
use super::parse_errors::{ParseErrorSummary, ParseErrorThrottle};

/// The state of a publishing connection.
pub(super) struct Publisher {
    path: PathName,
    info: SessionInfo,
    /// The standby rank, if this publisher waits while another one is active.
    standby: Option<NonZeroU8>,
    /// Whether this is a source that the node pulls.
    is_pulled: bool,
    receiver: Receiver,
    parse_errors: ParseErrorThrottle,
    /// Set once the tracks are known.
    publication: Option<Publication>,
    colors: Arc<ColorRegistry>,
    kept: Option<ColorRegistration>,
    begun_at: Now,
    changes: ChangeLimit,
}

/// The reason publishing ended.
#[derive(Clone, Copy)]
pub(super) enum PublishFailure {
    /// Another publisher took over the path.
    Replaced,
    /// The tracks changed too often.
    TooManyTrackChanges,
}

impl From<Replaced> for PublishFailure {
    fn from(_: Replaced) -> Self {
        Self::Replaced
    }
}

impl Publisher {
    pub(super) fn new(
        path: PathName,
        info: SessionInfo,
        standby: Option<NonZeroU8>,
        colors: &Arc<ColorRegistry>,
        now: Now,
    ) -> Self {
        let (receiver, colors) = (Receiver::new(), colors.clone());
        let is_pulled = false;
        Self {
            path,
            info,
            standby,
            is_pulled,
            receiver,
            parse_errors: ParseErrorThrottle::default(),
            publication: None,
            colors,
            kept: None,
            begun_at: now,
            changes: ChangeLimit::default(),
        }
    }

    /// Creates a publisher for a source that this node pulls.
    pub(super) fn pulled(path: PathName, info: SessionInfo, colors: &Arc<ColorRegistry>, now: Now) -> Self {
        Self { is_pulled: true, ..Self::new(path, info, None, colors, now) }
    }

    /// The publication, once the path is claimed.
    pub(super) const fn publication(&mut self) -> Option<&mut Publication> {
        self.publication.as_mut()
    }

    /// Returns when publishing began, if there is still no usable track.
    pub(super) fn waits_since(&self) -> Option<Now> {
        self.publication.is_none().then_some(self.begun_at)
    }

    /// The path.
    pub(super) const fn path(&self) -> &PathName {
        &self.path
    }

    /// When [`Self::advance`] must be called even if no data arrives.
    pub(super) fn next_timeout(&self) -> Option<Now> {
        self.receiver.deadline()
    }

    /// Buffers a media message until [`Self::advance`]. Malformed messages are skipped rather than fatal, because
    /// encoders send proprietary data (ffmpeg forwards the timecode track of camera footage).
    pub(super) fn media(&mut self, media: MediaMessage, now: Now) {
        if let Err(why) = self.receiver.media(media, now) {
            self.parse_errors.add(why);
        }
    }

    /// Returns a summary of malformed messages when one is due to be logged.
    pub(super) fn take_parse_errors(&mut self) -> Option<ParseErrorSummary> {
        self.parse_errors.take(Instant::now())
    }

    /// Returns the next unsupported codec. Each is reported once.
    pub(super) fn take_foreign(&mut self) -> Option<String> {
        self.receiver.take_foreign().map(|codec| format!("{codec:?}"))
    }

    /// Claims the path with the tracks that [`Self::advance`] returned.
    pub(super) fn claim(
        &self,
        fabric: Fabric,
        tracks: Tracks,
    ) -> impl Future<Output = Result<Publication, PublishError>> + use<> {
        let (path, info, standby, is_pulled) = (self.path.clone(), self.info.clone(), self.standby, self.is_pulled);
        async move {
            if is_pulled {
                fabric.publish_source(path, info, tracks).await
            } else {
                fabric.publish_as(path, info, tracks, standby).await
            }
        }
    }

    /// Starts publishing after a successful claim.
    pub(super) fn begin(&mut self, publication: Publication) {
        self.publication = Some(publication);
    }

    /// Publishes the units that are ready. Returns the tracks once they are known; the caller must then call
    /// [`Self::claim`] and [`Self::begin`] before calling this again.
    pub(super) fn advance(&mut self, now: Now) -> Result<Option<Tracks>, PublishFailure> {
        while let Some(publication) = &mut self.publication {
            // A standby's color metadata only applies once it becomes active.
            if publication.is_active()
                && let Some(described) = self.receiver.take_metadata()
            {
                self.kept = Some(self.colors.keep(publication.stream().key(), described));
            }
            while let Some(received) = self.receiver.take() {
                if let Some(codec) = received.codec {
                    publication.set_codec(received.unit.track, codec)?;
                }
                publication.push(received.unit);
            }
            let dropped = self.receiver.take_dropped();
            if dropped > 0 {
                publication.lose(dropped);
            }
            note_input();
            publication.flush()?;
            for cue in self.receiver.take_cues() {
                publication.push_message(message_of_cue(cue));
            }
            if !self.receiver.take_stale() {
                return Ok(None);
            }
            if !self.changes.admit(now) {
                return Err(PublishFailure::TooManyTrackChanges);
            }
            self.kept = None;
            match self.receiver.begin() {
                Some(tracks) => publication.set_tracks(tracks)?,
                // Readers wait for the next publication.
                None => self.publication = None,
            }
        }
        Ok(if self.receiver.is_ready(now) { self.receiver.begin() } else { None })
    }
}
