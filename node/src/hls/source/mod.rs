//! HLS sources: streams that this node pulls from another server's playlists.
//!
//! [`http`] asks for bytes, [`preload`] for those that are not there yet; [`rendition`] follows one playlist and makes
//! units of its segments; [`buffer`] holds these until their time has come; [`playout`] publishes them at the rate of
//! their times, for segments come as bursts. What a playlist says and which segment comes next is decided in
//! `proto::hls`. All of it is one task.

mod buffer;
mod byte_range;
mod clock;
mod cookies;
mod decrypt;
mod demux;
mod http;
mod playout;
mod preload;
mod rendition;
mod timeline;

use std::rc::Rc;

use futures_util::stream::{FuturesUnordered, StreamExt};
use tracing::{debug, info};
use url::Url;
use weft_proto::hls::{RemoteMedia, RemotePlaylist};
use weft_proto::media::Tracks;
use weft_proto::time::Now;

use crate::limits::HLS_PLAYLIST_BYTES_MAX;
use crate::source::{PullContext, SourceEnd};
use buffer::{PlayoutBuffer, PlayoutState};
use http::{Client, HttpContext};
use playout::Playout;
use rendition::RenditionLoader;

/// Pulls until it ends; says why it did.
pub(super) async fn pull(pull: &PullContext) -> SourceEnd {
    match run(pull).await {
        Err(end) => end,
        Ok(()) => SourceEnd::Server("the playlist has ended".into()),
    }
}

/// A media playlist as it was read first.
struct InitialPlaylist {
    url: Url,
    /// What URIs in it stand in relation to.
    base: Url,
    client: Client,
    playlist: Option<(RemoteMedia, Now)>,
}

async fn run(pull: &PullContext) -> Result<(), SourceEnd> {
    let url = Url::parse(&pull.url).map_err(|error| SourceEnd::Server(format!("invalid URL: {error}")))?;
    let found = find(pull, url).await?;
    let shared = Rc::new(PlayoutState::default());
    let buffers: Vec<Rc<PlayoutBuffer>> = found.iter().map(|_| Rc::new(PlayoutBuffer::new(shared.clone()))).collect();
    let renditions: FuturesUnordered<_> = found
        .into_iter()
        .zip(&buffers)
        .enumerate()
        .map(|(place, (InitialPlaylist { url, base, client, playlist }, buffer))| {
            let mut rendition = RenditionLoader::new(pull, client, (url, base), buffer.clone());
            async move {
                match rendition.follow(playlist).await {
                    Err(end) if place > 0 => rendition.leave_out(end),
                    ended => ended,
                }
            }
        })
        .collect();
    let mut publisher = Playout::new(pull, shared, buffers);
    play(pull, &mut publisher, renditions).await
}

/// Reads and publishes until there is nothing more. What was read before something failed is still published.
async fn play(
    pull: &PullContext,
    publisher: &mut Playout<'_>,
    mut renditions: FuturesUnordered<impl Future<Output = Result<(), SourceEnd>>>,
) -> Result<(), SourceEnd> {
    let mut failed = None;
    loop {
        let reads = failed.is_none() && !renditions.is_empty();
        let due = publisher.release(!reads).await?;
        if !reads && publisher.is_done() {
            return failed.map_or(Ok(()), Err);
        }
        tokio::select! {
            biased;
            () = pull.stop.cancelled() => return Err(SourceEnd::Stopped),
            Some(ended) = renditions.next(), if reads => failed = ended.err(),
            waited = publisher.wait(due) => waited?,
        }
    }
}

/// The media playlists that make the stream: the URL's own, or the best variant's and those of its sounds.
async fn find(pull: &PullContext, url: Url) -> Result<Vec<InitialPlaylist>, SourceEnd> {
    let session = Rc::new(HttpContext::of(&url));
    let mut client = Client::new(session.clone());
    let asked = pull.fabric.clock().now();
    debug!(path = %pull.path, "downloading the primary playlist");
    let (bytes, base) = client.small(pull, "the playlist", &url, None, HLS_PLAYLIST_BYTES_MAX).await?;
    let playlist = RemotePlaylist::parse(&bytes).map_err(|error| SourceEnd::Server(error.to_string()))?;
    let multivariant = match playlist {
        RemotePlaylist::Media(media) => {
            return Ok(vec![InitialPlaylist { url, base, client, playlist: Some((media, asked)) }]);
        }
        RemotePlaylist::Multivariant(multivariant) => multivariant,
    };
    let best = multivariant.best();
    let best = best.ok_or_else(|| SourceEnd::Server("the playlist has no variant with supported codecs".into()))?;
    info!(path = %pull.path, source = "hlsSource", bandwidth = best.bandwidth, codecs = best.codecs.join(","), "variant chosen");
    let join = |uri: &str| base.join(uri).map_err(|_| SourceEnd::Server("invalid URI in the playlist".into()));
    let of = |url: Url, client| InitialPlaylist { base: url.clone(), url, client, playlist: None };
    let mut found = vec![of(join(&best.uri)?, client)];
    for audio in multivariant.audio_of(best) {
        found.push(of(join(&audio.uri)?, Client::new(session.clone())));
    }
    // Some list the same playlist as variant and as rendition.
    let first = found[0].url.clone();
    let mut is_first = true;
    found.retain(|it| core::mem::take(&mut is_first) || it.url != first);
    Ok(found)
}

/// For the log.
fn labels(tracks: &Tracks) -> String {
    crate::source::labels(tracks)
}
