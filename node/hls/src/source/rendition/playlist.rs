//! Playlist requests: initial loads, reloads and blocking reloads.

use weft_proto::hls::{PlaylistTracker, RemoteMedia, RemotePlaylist, Resource};
use weft_proto::time::Now;
use weft_serve::pull::SourceEnd;

use super::super::preload::PreloadHints;
use super::{RETRY_DELAY, RenditionLoader, is_final};
use crate::limits::HLS_PLAYLIST_BYTES_MAX;

impl RenditionLoader<'_> {
    /// Performs a blocking reload for this part.
    pub(super) async fn wait_for(
        &mut self,
        tracker: &mut PlaylistTracker,
        part: (u64, usize),
    ) -> Result<(), SourceEnd> {
        match self.load(tracker, Some(part)).await {
            // A non-blocking reload may still work.
            Err(end) if !is_final(&end) => self.reload(tracker).await,
            loaded => loaded,
        }
    }

    /// Like [`Self::wait_for`], but also preloads the hinted part.
    pub(super) async fn wait_with_hint(
        &mut self,
        tracker: &mut PlaylistTracker,
        part: (u64, usize),
        hint: &Resource,
    ) -> Result<(), SourceEnd> {
        let Ok(url) = self.join(&hint.uri) else { return self.wait_for(tracker, part).await };
        let (pull, none) = (self.pull, PreloadHints::new(self.client.session()));
        let mut hints = core::mem::replace(&mut self.hints, none);
        let mut asked = hints.ask(pull, url, hint);
        asked.beside(self.wait_for(tracker, part)).await?;
        if tracker.is_next(hint) {
            asked.finish().await;
        }
        drop(asked);
        self.hints = hints;
        Ok(())
    }

    /// Loads the playlist. With `awaited`, the server blocks until it has that segment and part.
    pub(super) async fn load(
        &mut self,
        tracker: &mut PlaylistTracker,
        awaited: Option<(u64, usize)>,
    ) -> Result<(), SourceEnd> {
        let clock = self.pull.fabric.clock();
        let asked = clock.now();
        let mut url = self.url.clone();
        if let Some((sequence, part)) = awaited {
            let pair = format!("_HLS_msn={sequence}&_HLS_part={part}");
            let query = url.query().filter(|query| !query.is_empty()).map(|query| format!("{query}&{pair}"));
            url.set_query(Some(&query.unwrap_or(pair)));
        }
        let answer = self.client.small(self.pull, "the playlist", &url, None, HLS_PLAYLIST_BYTES_MAX).await;
        let (bytes, base) = answer.inspect_err(|_| self.url = self.first_url.clone())?;
        if awaited.is_none() {
            self.url = base.clone();
        }
        let playlist = RemotePlaylist::parse(&bytes).map_err(|error| SourceEnd::Server(error.to_string()))?;
        let RemotePlaylist::Media(playlist) = playlist else {
            return Err(SourceEnd::Server("a multivariant playlist refers to another multivariant playlist".into()));
        };
        self.base = base;
        // A blocking reload is current as of its arrival.
        let asked = if awaited.is_some() { clock.now() } else { asked };
        self.take_playlist(tracker, playlist, asked);
        Ok(())
    }

    /// Follows a playlist that was requested at this time.
    pub(super) fn take_playlist(&mut self, tracker: &mut PlaylistTracker, mut playlist: RemoteMedia, asked: Now) {
        self.listed_splices = core::mem::take(&mut playlist.splices);
        tracker.take(playlist, asked, self.pull.fabric.clock().now());
    }

    /// Reloads the playlist, retrying until the read timeout.
    pub(super) async fn reload(&mut self, tracker: &mut PlaylistTracker) -> Result<(), SourceEnd> {
        let begun = tokio::time::Instant::now();
        loop {
            match self.load(tracker, None).await {
                Err(end) if is_final(&end) || begun.elapsed() >= self.pull.read_timeout => return Err(end),
                Err(_) => tokio::time::sleep(RETRY_DELAY).await,
                Ok(()) => return Ok(()),
            }
        }
    }
}
