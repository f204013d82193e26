//! HLS sources: streams that this node pulls from another server's playlists.
//!
//! [`http`] downloads resources, and [`preload`] requests hinted parts. [`rendition`] follows one playlist and demuxes
//! its segments into [`buffer`]. Because segments arrive in bursts, [`playout`] paces the units by timestamp. Playlist
//! parsing and segment selection are in `proto::hls`. Everything runs in one task. A URL that turns out to be
//! M-JPEG, FLV or MPEG-TS is left to [`endless`].

mod buffer;
mod byte_range;
mod clock;
mod cookies;
mod decrypt;
mod demux;
mod endless;
mod http;
mod messages;
mod playout;
mod preload;
mod rendition;
mod timeline;
mod track_gate;

use std::rc::Rc;

use futures_util::stream::{FuturesUnordered, StreamExt};
use tracing::{debug, info};
use url::Url;
use weft_proto::hls::{RemoteMedia, RemotePlaylist};
use weft_proto::media::{TrackTags, Tracks};
use weft_proto::time::Now;
use weft_serve::pull::{PullContext, SourceEnd};

use crate::limits::HLS_PLAYLIST_BYTES_MAX;
use buffer::{PlayoutBuffer, PlayoutState};
use http::{Client, HttpContext};
use playout::Playout;
use rendition::RenditionLoader;

const MP4_ADVICE: &str = "the URL serves MP4, which cannot be a source: use an HLS playlist, or publish it with ffmpeg";

/// Pulls the source and returns the reason it ended.
pub(super) async fn pull(pull: &PullContext) -> SourceEnd {
    match run(pull).await {
        Err(end) => end,
        Ok(()) => SourceEnd::Server("the playlist has ended".into()),
    }
}

/// A media playlist as first loaded.
struct InitialPlaylist {
    url: Url,
    /// The base for relative URIs.
    base: Url,
    client: Client,
    tags: TrackTags,
    playlist: Option<(RemoteMedia, Now)>,
}

async fn run(pull: &PullContext) -> Result<(), SourceEnd> {
    let url = Url::parse(&pull.url).map_err(|error| SourceEnd::Server(format!("invalid URL: {error}")))?;
    let mut client = Client::new(Rc::new(HttpContext::of(&url)));
    let asked = pull.fabric.clock().now();
    debug!(path = %pull.path, "downloading the primary playlist");
    let mut response = client.get(pull, "the stream", &url, None).await?;
    let (format, first) = endless::detect(pull, &mut response).await?;
    if let Some(format) = format {
        return Err(endless::publish(pull, format, response, &first).await);
    }
    if is_mp4(&first) {
        return Err(SourceEnd::Server(MP4_ADVICE.into()));
    }
    let bytes = response.rest(pull, "the playlist", &first, HLS_PLAYLIST_BYTES_MAX).await?;
    let found = find(pull, client, (url, response.url), &bytes, asked)?;
    let shared = Rc::new(PlayoutState::default());
    let buffers: Vec<Rc<PlayoutBuffer>> = found.iter().map(|_| Rc::new(PlayoutBuffer::new(shared.clone()))).collect();
    let renditions: FuturesUnordered<_> = found
        .into_iter()
        .zip(&buffers)
        .enumerate()
        .map(|(place, (InitialPlaylist { url, base, client, tags, playlist }, buffer))| {
            let mut rendition = RenditionLoader::new(pull, client, (url, base), tags, buffer.clone());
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

/// Loads and publishes until the stream ends. After an error, buffered units are still published.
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

/// Finds the media playlists: either the URL itself, or the best variant and its audio renditions.
fn find(
    pull: &PullContext,
    client: Client,
    (url, base): (Url, Url),
    bytes: &[u8],
    asked: Now,
) -> Result<Vec<InitialPlaylist>, SourceEnd> {
    let session = client.session();
    let playlist = RemotePlaylist::parse(bytes).map_err(|error| SourceEnd::Server(error.to_string()))?;
    let multivariant = match playlist {
        RemotePlaylist::Media(media) => {
            let tags = TrackTags::default();
            return Ok(vec![InitialPlaylist { url, base, client, tags, playlist: Some((media, asked)) }]);
        }
        RemotePlaylist::Multivariant(multivariant) => multivariant,
    };
    let best = multivariant.best();
    let best = best.ok_or_else(|| SourceEnd::Server("the playlist has no variant with supported codecs".into()))?;
    info!(path = %pull.path, source = "hlsSource", bandwidth = best.bandwidth, codecs = best.codecs.join(","), "variant chosen");
    let join = |uri: &str| base.join(uri).map_err(|_| SourceEnd::Server("invalid URI in the playlist".into()));
    let of = |url: Url, client, tags| InitialPlaylist { base: url.clone(), url, client, tags, playlist: None };
    let mut found = vec![of(join(&best.uri)?, client, TrackTags::default())];
    for audio in multivariant.audio_of(best) {
        found.push(of(join(&audio.uri)?, Client::new(session.clone()), audio.tags));
    }
    // Some servers list the same playlist as both a variant and a rendition.
    let first = found[0].url.clone();
    let mut is_first = true;
    found.retain(|it| core::mem::take(&mut is_first) || it.url != first);
    Ok(found)
}

/// Whether a response begins with the file type box of MP4.
fn is_mp4(first: &[u8]) -> bool {
    first.get(4..).is_some_and(|rest| rest.starts_with(b"ftyp"))
}

/// Formats the codecs for logging.
fn labels(tracks: &Tracks) -> String {
    weft_serve::pull::labels(tracks)
}

#[cfg(test)]
mod tests {
    use super::is_mp4;

    #[test]
    fn mp4_is_recognized() {
        assert!(is_mp4(b"\x00\x00\x00\x20ftypisom"));
        assert!(!is_mp4(b"#EXTM3U\n#EXT-X-VERSION:3\n"));
        assert!(!is_mp4(b""));
    }
}
