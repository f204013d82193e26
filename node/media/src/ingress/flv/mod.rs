//! Converts the FLV tags of a publisher or source into units for the fabric, regardless of transport. Performs no I/O.

mod colors;
pub(crate) mod cues;
mod parse_errors;

use std::num::NonZeroU8;
use std::sync::Arc;

use tokio::time::Instant;
use weft_base::rate::note_input;
use weft_cluster::path::SessionInfo;
use weft_cluster::stream::Replaced;
use weft_cluster::{Fabric, Publication, PublishError};
use weft_proto::flv::{MediaMessage, Receiver};
use weft_proto::id::PathName;
use weft_proto::media::Tracks;
use weft_proto::time::Now;

use self::colors::ColorRegistration;
pub use self::colors::{ColorMetadata, ColorRegistry};
use self::cues::message_of_cue;
pub use self::parse_errors::ParseErrorSummary;
use self::parse_errors::ParseErrorThrottle;
use super::change_limit::ChangeLimit;

/// The state of a publishing connection.
pub struct FlvIngress {
    path: PathName,
    info: SessionInfo,
    /// The standby rank, if this publisher waits while another one is active.
    standby: Option<NonZeroU8>,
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
#[derive(Clone, Copy, Debug)]
pub enum FlvIngressError {
    /// Another publisher took over the path.
    Replaced,
    /// The tracks changed too often.
    TooManyTrackChanges,
}

impl From<Replaced> for FlvIngressError {
    fn from(_: Replaced) -> Self {
        Self::Replaced
    }
}

impl FlvIngress {
    /// Creates an ingress without tracks.
    pub fn new(
        path: PathName,
        info: SessionInfo,
        standby: Option<NonZeroU8>,
        colors: &Arc<ColorRegistry>,
        now: Now,
    ) -> Self {
        Self {
            path,
            info,
            standby,
            receiver: Receiver::new(),
            parse_errors: ParseErrorThrottle::default(),
            publication: None,
            colors: colors.clone(),
            kept: None,
            begun_at: now,
            changes: ChangeLimit::default(),
        }
    }

    /// The publication, once the path is claimed.
    pub const fn publication(&mut self) -> Option<&mut Publication> {
        self.publication.as_mut()
    }

    /// Returns when publishing began, if there is still no usable track.
    pub fn waits_since(&self) -> Option<Now> {
        self.publication.is_none().then_some(self.begun_at)
    }

    /// The path.
    pub const fn path(&self) -> &PathName {
        &self.path
    }

    /// When [`Self::advance`] must be called even if no data arrives.
    pub fn next_timeout(&self) -> Option<Now> {
        self.receiver.deadline()
    }

    /// Buffers a media message until [`Self::advance`]. Malformed messages are skipped rather than fatal, because
    /// encoders send proprietary data (ffmpeg forwards the timecode track of camera footage).
    pub fn media(&mut self, media: MediaMessage, now: Now) {
        if let Err(why) = self.receiver.media(media, now) {
            self.parse_errors.add(why);
        }
    }

    /// Returns a summary of malformed messages when one is due to be logged.
    pub fn take_parse_errors(&mut self) -> Option<ParseErrorSummary> {
        self.parse_errors.take(Instant::now())
    }

    /// Returns the next unsupported codec. Each is reported once.
    pub fn take_foreign(&mut self) -> Option<String> {
        self.receiver.take_foreign().map(|codec| format!("{codec:?}"))
    }

    /// Claims the path for a client, with the tracks that [`Self::advance`] returned.
    pub fn claim(
        &self,
        fabric: Fabric,
        tracks: Tracks,
    ) -> impl Future<Output = Result<Publication, PublishError>> + use<> {
        let path = self.path.clone();
        let info = self.info.clone();
        let standby = self.standby;
        async move { fabric.publish_as(path, info, tracks, standby).await }
    }

    /// Starts publishing after a successful claim.
    pub fn begin(&mut self, publication: Publication) {
        self.publication = Some(publication);
    }

    /// Publishes the units that are ready. Returns the tracks once they are known; the caller must then claim
    /// the path and call [`Self::begin`] before calling this again.
    pub fn advance(&mut self, now: Now) -> Result<Option<Tracks>, FlvIngressError> {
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
                return Err(FlvIngressError::TooManyTrackChanges);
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
