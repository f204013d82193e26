//! Publishes a clip in real time whenever its path has no publisher.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep, sleep_until};
use tracing::{debug, error, info};
use weft_cluster::task::spawn_blocking;
use weft_cluster::{Fabric, Publication};
use weft_config::filler::FillerConfig;
use weft_proto::id::PathName;
use weft_proto::media::{TrackId, Unit};

use super::clip::{Clip, ClipCache};
use super::languages::FillerTracks;

/// How soon a filler notices that the publisher has left.
const PUBLISHER_POLL: Duration = Duration::from_millis(100);

/// Retry interval for a file that fails to load.
const LOAD_RETRY: Duration = Duration::from_secs(5);

/// A filler that falls this far behind, such as after a system suspend, restarts instead of catching up.
const LATE_MAX: Duration = Duration::from_secs(5);

/// Fills the gaps of one path until it is dropped.
pub(super) async fn run(fabric: Fabric, path: PathName, config: FillerConfig, clips: Arc<ClipCache>) {
    let clip = load(&path, &config, &clips).await;
    let mut previous = None;
    loop {
        // Without readers, the stream ends with its publisher.
        previous = fabric.stream(&path).and_then(|stream| stream.tracks()).or(previous);
        if !fabric.is_published_here(&path) {
            let FillerTracks { tracks, sources } = FillerTracks::new(&clip.tracks, previous.as_ref());
            match fabric.publish_filler(path.clone(), tracks).await {
                Ok(publication) => {
                    info!(%path, "filler started: the path has no publisher");
                    play(publication, &clip, &sources).await;
                    info!(%path, "filler stopped");
                }
                // A publisher won the race, or the path is moving.
                Err(error) => debug!(%path, "filler not started: {error}"),
            }
        }
        sleep(PUBLISHER_POLL).await;
    }
}

async fn load(path: &PathName, config: &FillerConfig, clips: &Arc<ClipCache>) -> Arc<Clip> {
    let mut logged = String::new();
    loop {
        let (config, clips) = (config.clone(), clips.clone());
        let loaded = spawn_blocking(move || clips.load(&config)).await;
        match loaded.unwrap_or_else(|error| Err(error.to_string())) {
            Ok(clip) => return clip,
            Err(why) if why == logged => {}
            Err(why) => {
                error!(%path, "{why}; retrying every {} s", LOAD_RETRY.as_secs());
                logged = why;
            }
        }
        sleep(LOAD_RETRY).await;
    }
}

/// Returns when the filler is replaced. `sources` has the clip's track for each published one.
async fn play(mut publication: Publication, clip: &Clip, sources: &[TrackId]) {
    let mut cursors: Vec<_> = clip.loops.iter().map(|track| (track, 0, track.unit(0))).collect();
    let (begun, mut first_micros) = (Instant::now(), None);
    while let Some((track, index, next)) = cursors.iter_mut().min_by_key(|(_, _, (micros, _))| *micros) {
        *index += 1;
        let (micros, unit) = std::mem::replace(next, track.unit(*index));
        let elapsed_micros = micros - *first_micros.get_or_insert(micros);
        let due = begun + Duration::from_micros(elapsed_micros.try_into().unwrap_or(0));
        sleep_until(due).await;
        if !publication.is_active() || due.elapsed() > LATE_MAX {
            return;
        }
        for (id, _) in (0..).zip(sources).filter(|(_, source)| **source == unit.track) {
            publication.push(Unit { track: TrackId(id), ..unit.clone() });
        }
        if publication.flush().is_err() {
            return;
        }
    }
}
