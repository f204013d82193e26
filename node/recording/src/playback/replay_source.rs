//! Serves footage to the protocols that replay it, from the playback server's thread.

use std::net::SocketAddr;
use std::ops::Range;
use std::sync::{Arc, OnceLock};

use actix_rt::ArbiterHandle;
use futures_util::future::BoxFuture;
use futures_util::{FutureExt as _, StreamExt as _, stream};
use tokio::sync::watch;
use tracing::warn;
use weft_proto::id::PathName;
use weft_proto::media::Tracks;
use weft_serve::http::{Arrival, Exposure};
use weft_serve::replay::{FootageRequest, FootageSource, FootageStream, ReplayError, ReplayProgress};

use super::PlaybackServer;
use super::body::DownloadSlot;
use super::error::PlaybackError;
use super::replay_reader::{ReplayReader, first_tracks};
use super::state::PlaybackState;
use super::thread::run_on;

/// The entry to a playback server for replays.
#[derive(Clone)]
pub struct ReplaySource {
    state: Arc<PlaybackState>,
    thread: Arc<OnceLock<ArbiterHandle>>,
    address: watch::Receiver<Option<SocketAddr>>,
}

impl ReplaySource {
    /// Creates the entry to a server.
    pub fn of(server: &PlaybackServer) -> Self {
        Self { state: server.handler().state.clone(), thread: server.thread(), address: server.address() }
    }

    /// Runs `work` on the server's thread, where it delays no media. Dropping the future cancels it.
    async fn run<T: Send + 'static>(
        &self,
        work: impl AsyncFnOnce() -> Result<T, PlaybackError> + Send + 'static,
    ) -> Result<T, ReplayError> {
        let outcome = run_on(self.thread.get().ok_or_else(ReplayError::off)?, work);
        Ok(outcome.await.map_err(|_| ReplayError::Unavailable("the playback server has stopped".into()))??)
    }
}

impl FootageSource for ReplaySource {
    fn exposure(&self, arrival: &Arrival) -> Exposure {
        self.address.borrow().map_or(Exposure::Closed, |listener| arrival.exposure(listener.ip()))
    }

    fn tracks(&self, path: PathName, dates: Range<i64>) -> BoxFuture<'static, Result<Tracks, ReplayError>> {
        let source = self.clone();
        let state = self.state.clone();
        async move { source.run(async move || first_tracks(state, path, dates).await).await }.boxed()
    }

    fn read(&self, request: FootageRequest, progress: ReplayProgress) -> Result<FootageStream, ReplayError> {
        let slot = DownloadSlot::take(&self.state)?;
        let reader = Box::new(ReplayReader::new(self.state.clone(), request, progress));
        // The reader travels to the thread and back for each batch, so nothing is read before it is needed.
        let batches = stream::try_unfold((self.clone(), reader, slot), |(source, mut reader, slot)| async move {
            let next = source.run(async move || Ok(reader.next().await?.map(|batch| (batch, reader)))).await?;
            Ok(next.map(|(batch, reader)| (batch, (source, reader, slot))))
        });
        Ok(batches.boxed())
    }
}

impl From<PlaybackError> for ReplayError {
    fn from(error: PlaybackError) -> Self {
        let message = error.to_string();
        match error {
            PlaybackError::Off => Self::off(),
            PlaybackError::NotConfigured(_) | PlaybackError::NoSegments => Self::NotFound(message),
            PlaybackError::BadRequest(_) => Self::Unsupported(message),
            PlaybackError::Archive(cause) => {
                warn!("a replay cannot read its footage: {cause}");
                Self::Unavailable(message)
            }
            _ => Self::Unavailable(message),
        }
    }
}
