//! Which video tracks of each path the readers on this node need. A relay leaves out the payloads of the others.
//!
//! It is kept by name, because a reader declares its need before its path exists here and the relay subscribes.

use std::collections::HashMap;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use smallvec::SmallVec;
use weft_proto::id::PathName;
use weft_proto::media::VideoSet;

/// The demand for all paths.
#[derive(Debug, Default)]
pub(crate) struct VideoDemands(Arc<DemandTable>);

type DemandTable = Mutex<HashMap<PathName, Weak<VideoDemand>>>;

/// The demand for one path.
#[derive(Debug)]
pub(crate) struct VideoDemand {
    path: PathName,
    table: Arc<DemandTable>,
    /// The number of readers of each set.
    readers: Mutex<SmallVec<(VideoSet, usize), 2>>,
}

/// One reader's part of a demand, until it is dropped.
#[derive(Debug)]
pub(crate) struct VideoNeed {
    demand: Arc<VideoDemand>,
    videos: VideoSet,
}

impl VideoDemands {
    /// Returns a path's demand.
    pub(crate) fn of(&self, path: &PathName) -> Arc<VideoDemand> {
        let mut table = self.0.lock();
        table.get(path).and_then(Weak::upgrade).unwrap_or_else(|| {
            let demand = Arc::new(VideoDemand { path: path.clone(), table: self.0.clone(), readers: Mutex::default() });
            table.insert(path.clone(), Arc::downgrade(&demand));
            demand
        })
    }
}

impl VideoDemand {
    /// The tracks that any reader needs, or `None` if there is no reader.
    pub(crate) fn videos(&self) -> Option<VideoSet> {
        self.readers.lock().iter().map(|(videos, _)| *videos).reduce(VideoSet::union)
    }

    /// Adds a reader.
    pub(crate) fn add(self: &Arc<Self>, videos: VideoSet) -> VideoNeed {
        let mut readers = self.readers.lock();
        match readers.iter_mut().find(|(known, _)| *known == videos) {
            Some((_, count)) => *count += 1,
            None => readers.push((videos, 1)),
        }
        VideoNeed { demand: self.clone(), videos }
    }
}

impl Drop for VideoDemand {
    fn drop(&mut self) {
        let mut table = self.table.lock();
        // A new demand may have taken the name already.
        if table.get(&self.path).is_some_and(|demand| demand.strong_count() == 0) {
            table.remove(&self.path);
        }
    }
}

impl VideoNeed {
    /// The tracks that are needed.
    pub(crate) const fn videos(&self) -> VideoSet {
        self.videos
    }
}

impl Drop for VideoNeed {
    fn drop(&mut self) {
        self.demand.readers.lock().retain_mut(|(videos, count)| {
            *count -= usize::from(*videos == self.videos);
            *count > 0
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn demand_is_the_union_of_present_readers() {
        let (demands, path) = (VideoDemands::default(), PathName::new("cam").unwrap());
        let [first, second, third] = [0, 1, 1].map(|track| demands.of(&path).add(VideoSet::only(track)));
        assert_eq!(demands.of(&path).videos(), Some(VideoSet::only(0).union(VideoSet::only(1))));
        drop((first, second));
        assert_eq!(demands.of(&path).videos(), Some(VideoSet::only(1)));
        drop(third);
        assert!(demands.0.lock().is_empty() && demands.of(&path).videos().is_none());
    }
}
