//! `alwaysAvailable`: the path's owner loops a clip, the **filler**, while there is no publisher.
//!
//! The stream treats a filler like any other publisher, so readers, relays and segments continue across the switch.
//! `clip` loads files, `built_in` provides the slate and silence, `languages` repeats the audio, and `playout` publishes
//! a clip in real time.

mod built_in;
mod clip;
mod languages;
mod playout;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;

use actix_rt::ArbiterHandle;
use tokio::sync::oneshot;
use weft_cluster::{Assignment, Fabric};
use weft_config::Config;
use weft_config::filler::FillerConfig;
use weft_proto::id::PathName;

use self::clip::ClipCache;

/// The fillers of the paths that are assigned to this node, one task each. Dropping it ends them.
pub struct Fillers {
    fabric: Fabric,
    /// Used round-robin, starting with the first.
    workers: Vec<ArbiterHandle>,
    clips: Arc<ClipCache>,
    /// A task ends when its channel is closed.
    running: BTreeMap<PathName, (FillerConfig, oneshot::Sender<()>)>,
}

impl Fillers {
    /// Creates an empty set. `workers` must not be empty.
    pub fn new(fabric: Fabric, workers: Vec<ArbiterHandle>) -> Self {
        Self { fabric, workers, clips: Arc::default(), running: BTreeMap::new() }
    }

    /// Starts the tasks that are missing, and ends those that are outdated.
    pub fn follow(&mut self, assignments: &[Assignment], config: &Config) {
        let mut wanted: BTreeMap<&PathName, &FillerConfig> =
            assignments.iter().filter_map(|it| Some((&it.path, config.path(&it.path)?.1.filler.as_ref()?))).collect();
        self.running.retain(|path, (filler, stop)| wanted.get(path) == Some(&&*filler) && !stop.is_closed());
        wanted.retain(|path, _| !self.running.contains_key(*path));
        for (path, filler) in wanted {
            let (stop, stopped) = oneshot::channel();
            let task = playout::run(self.fabric.clone(), path.clone(), filler.clone(), self.clips.clone());
            self.workers[0].spawn(async move {
                tokio::select! {
                    biased;
                    _ = stopped => {}
                    () = task => {}
                }
            });
            self.workers.rotate_left(1);
            self.running.insert(path.clone(), (filler.clone(), stop));
        }
    }
}

/// Returns the paths whose fillers cannot be played on this machine, with the reasons. Blocks while it reads the files.
pub fn unplayable(config: &Config) -> Vec<(&str, String)> {
    let clips = ClipCache::default();
    let loaded: Vec<_> =
        config.paths.iter().filter_map(|(name, path)| Some((name, clips.load(path.filler.as_ref()?)))).collect();
    loaded.into_iter().filter_map(|(name, clip)| Some((name, clip.err()?))).collect()
}
