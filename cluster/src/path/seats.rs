//! Counts the viewers of paths with renditions for the path that they requested.
//!
//! Such a viewer may read another path, or two while it switches. Its seat creates no demand, and does not need the
//! requested path to be live.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use parking_lot::Mutex;
use weft_proto::id::PathName;

use super::viewer_count::{CountedViewer, ViewerCount};
use super::{SessionInfo, SubscribeError};

/// The seats of a node, by path and session id.
#[derive(Clone, Debug, Default)]
pub(crate) struct ViewerSeats(Arc<Mutex<BTreeMap<PathName, HashMap<String, SeatedViewer>>>>);

#[derive(Debug)]
struct SeatedViewer {
    kind: &'static str,
    counted: CountedViewer,
    shares: usize,
}

/// A share in a session's seat. The seat is free when the last share is dropped.
#[derive(Debug)]
pub(crate) struct ViewerSeat {
    seats: ViewerSeats,
    path: PathName,
    session: String,
}

impl ViewerSeats {
    /// Seats a session, unless `limit` others have a seat on the path.
    pub(crate) fn take(
        &self,
        path: &PathName,
        info: &SessionInfo,
        limit: usize,
        count: &ViewerCount,
    ) -> Result<ViewerSeat, SubscribeError> {
        let mut paths = self.0.lock();
        let is_full =
            paths.get(path).map_or(limit == 0, |seated| seated.len() >= limit && !seated.contains_key(&info.id));
        if is_full {
            return Err(SubscribeError::TooManyReaders);
        }
        let entry = paths.entry(path.clone()).or_default().entry(info.id.clone());
        entry.or_insert_with(|| SeatedViewer { kind: info.kind, counted: count.add(), shares: 0 }).shares += 1;
        Ok(ViewerSeat { seats: self.clone(), path: path.clone(), session: info.id.clone() })
    }

    /// Calls `visit` with the kind and id of each session that this node reports for a path.
    pub(crate) fn for_each(&self, path: &PathName, mut visit: impl FnMut(&'static str, &str)) {
        for (id, viewer) in self.0.lock().get(path).into_iter().flatten() {
            if viewer.counted.is_counted() {
                visit(viewer.kind, id);
            }
        }
    }

    /// The paths with seats, in order.
    pub(crate) fn paths(&self) -> Vec<PathName> {
        self.0.lock().keys().cloned().collect()
    }
}

impl ViewerSeat {
    pub(crate) fn set_counted(&self, is_counted: bool) {
        if let Some(viewer) = self.seats.0.lock().get(&self.path).and_then(|seated| seated.get(&self.session)) {
            viewer.counted.set_counted(is_counted);
        }
    }
}

impl Drop for ViewerSeat {
    fn drop(&mut self) {
        let mut paths = self.seats.0.lock();
        let Some(seated) = paths.get_mut(&self.path) else { return };
        match seated.get_mut(&self.session) {
            Some(viewer) if viewer.shares > 1 => viewer.shares -= 1,
            _ => drop(seated.remove(&self.session)),
        }
        if seated.is_empty() {
            paths.remove(&self.path);
        }
    }
}
