//! The publishing half of a connection: media in, units into the fabric.

use std::num::NonZeroU8;
use std::sync::Arc;

use weft_cluster::path::SessionInfo;
use weft_cluster::stream::Replaced;
use weft_cluster::{Fabric, Publication, PublishError};
use weft_proto::id::PathName;
use weft_proto::media::Tracks;
use weft_proto::rtmp::{MediaMessage, Receiver};
use weft_proto::time::Now;

use super::colors::{ColorRegistration, ColorRegistry};
use super::parse_errors::{ParseErrorSummary, ParseErrorThrottle};

/// A publisher may change its tracks so often; who does it more is broken.
const RESTARTS_MAX: u32 = 16;

/// A connection that publishes.
pub(super) struct Publisher {
    path: PathName,
    info: SessionInfo,
    /// It waits where another one is active; with which rank.
    standby: Option<NonZeroU8>,
    /// It is a source of this node's.
    is_pulled: bool,
    receiver: Receiver,
    parse_errors: ParseErrorThrottle,
    /// Once the tracks are known.
    publication: Option<Publication>,
    colors: Arc<ColorRegistry>,
    kept: Option<ColorRegistration>,
    begun_at: Now,
    restarts: u32,
}

/// Why publishing ends.
#[derive(Clone, Copy)]
pub(super) enum PublishFailure {
    /// Another publisher has the path.
    Replaced,
    /// The tracks change all the time.
    Restless,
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
            restarts: 0,
        }
    }

    /// What this node pulls by itself.
    pub(super) fn pulled(path: PathName, info: SessionInfo, colors: &Arc<ColorRegistry>, now: Now) -> Self {
        Self { is_pulled: true, ..Self::new(path, info, None, colors, now) }
    }

    /// The handle into the fabric, once there is one.
    pub(super) const fn publication(&mut self) -> Option<&mut Publication> {
        self.publication.as_mut()
    }

    /// Since when it publishes without a track that anybody could read.
    pub(super) fn waits_since(&self) -> Option<Now> {
        self.publication.is_none().then_some(self.begun_at)
    }

    /// The path.
    pub(super) const fn path(&self) -> &PathName {
        &self.path
    }

    /// When [`Self::advance`] is due although nothing arrived.
    pub(super) fn next_timeout(&self) -> Option<Now> {
        self.receiver.deadline()
    }

    /// Takes media. Units wait for [`Self::advance`]. What cannot be read is left out: encoders send data of their own
    /// (ffmpeg the timecode of a camera's film), and one message is no reason to lose the stream.
    pub(super) fn media(&mut self, media: MediaMessage, now: Now) {
        if let Err(why) = self.receiver.media(media, now) {
            self.parse_errors.add(why);
        }
    }

    /// Messages that could not be read, when they are to be told.
    pub(super) fn take_unreadable(&mut self, now: Now) -> Option<ParseErrorSummary> {
        self.parse_errors.take(now)
    }

    /// A codec that is left out, each once.
    pub(super) fn take_foreign(&mut self) -> Option<String> {
        self.receiver.take_foreign().map(|codec| format!("{codec:?}"))
    }

    /// Asks the fabric for the path, with the tracks that [`Self::advance`] gave.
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

    /// The claim has succeeded.
    pub(super) fn begin(&mut self, publication: Publication) {
        self.publication = Some(publication);
    }

    /// Hands on what is ready. Gives the tracks when they have become known: then [`Self::claim`] and [`Self::begin`] come before the
    /// next call.
    pub(super) fn advance(&mut self, now: Now) -> Result<Option<Tracks>, PublishFailure> {
        if let Some(publication) = &mut self.publication {
            // What a standby says of its picture counts from its turn on.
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
            publication.flush()?;
            if !self.receiver.take_stale() {
                return Ok(None);
            }
            // Other tracks: this publication ends, and the readers wait for the next.
            self.restarts += 1;
            if self.restarts > RESTARTS_MAX {
                return Err(PublishFailure::Restless);
            }
            (self.publication, self.kept) = (None, None);
        }
        Ok(if self.receiver.is_ready(now) { self.receiver.begin() } else { None })
    }
}
