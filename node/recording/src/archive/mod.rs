//! The recordings of the whole cluster. A segment stays on the node that wrote it, and others read it over relay
//! connections, or from the second storage.
//!
//! Nodes may share a folder. A segment that several holders report counts once, and is read locally if possible.
//!
//! Holders know only the names of folders. A request for a camera asks them for each name that
//! [`Paths::footage_of`](weft_config::Paths::footage_of) gives.
//!
//! | File | Job |
//! |---|---|
//! | `holders`, `paging` | Choose the holders of a request; fetch long answers in pages |
//! | `lists`, `twins` | List and check segments; show an original and its copies as one |
//! | `changes`, `protection` | Events and deletion on request; the marks of protected intervals |
//! | `events` | Stores and searches events |
//! | `gaps` | Lists the footage that is missing |
//! | `edges` | Knows which paths an absent edge may have |
//! | `damage` | Remembers the files that hold less than they claim |
//! | `locate`, `read_ahead` | Find and read the segments to play; pipeline downloads |
//! | `messages` | Reads their timed data |

mod changes;
mod damage;
mod edges;
mod events;
mod gaps;
mod holders;
mod lists;
mod locate;
mod messages;
mod paging;
mod protection;
mod read_ahead;
mod sole;
mod twins;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use weft_cluster::Fabric;
use weft_cluster::membership::Cluster;
use weft_config::Config;
use weft_config::auth::JoinPrecaution;
use weft_proto::id::PathName;
use weft_serve::hooks::Hooks;

use self::damage::DamageLog;
pub(crate) use self::edges::EdgePaths;
pub(crate) use self::events::EventFilter;
pub use self::events::{EventError, EventListView, EventOutcome, EventView, LabelledStart};
pub(crate) use self::holders::{HolderKind, LabelledHolder};
pub use self::lists::SegmentList;
pub(crate) use self::locate::{LocatedSegment, read_in_pieces};
pub use self::protection::{PathInterval, widened};
use crate::bucket::Buckets;
pub use crate::files::verify::is_remuxed;
pub use crate::holder::{ArchiveError, Deletion};
pub use crate::intervals::overlap;
pub use crate::local::{EventLabel, FootageGap, GapCause};
use crate::local::{EventLog, EventStore, LocalHolder, template_of};
use crate::write::{Recorders, SavedEvents};

/// Finds, reads and deletes segments on any node. Cheap to clone.
#[derive(Clone)]
pub struct Archive {
    pub(crate) local: LocalHolder,
    pub(crate) buckets: Arc<Buckets>,
    pub(crate) recorders: Arc<Recorders>,
    pub(crate) fabric: Fabric,
    pub(crate) cluster: Cluster,
    pub(crate) hooks: Arc<Hooks>,
    pub(crate) events: EventLog,
    pub(crate) event_store: Arc<EventStore>,
    pub(crate) saved_events: Arc<SavedEvents>,
    pub(crate) damage: Arc<DamageLog>,
    pub(crate) edge_paths: Arc<EdgePaths>,
}

/// The nodes to query.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ArchiveScope {
    /// This node.
    Local,
    /// All nodes, and the second storage.
    Cluster,
}

/// The merged result of the holders that responded.
#[derive(Debug, Default)]
pub struct Gathered<T> {
    /// The merged responses.
    pub found: T,
    /// The labels of the nodes that are down or cannot read their disk, and `storage` if the second storage does
    /// not answer.
    pub missing: BTreeSet<String>,
}

impl Archive {
    /// Whether the path is configured.
    pub fn is_configured(&self, path: &PathName) -> bool {
        self.config().paths.record(path).is_some()
    }

    /// Whether the path is configured, or any holder that answers has segments of it.
    pub async fn is_known(&self, path: &PathName) -> bool {
        let first = || self.list(ArchiveScope::Cluster, path, i64::MIN..i64::MAX, 1);
        self.is_configured(path)
            || first().await.is_ok_and(|page| !page.found.segments.is_empty() || page.found.next.is_some())
    }

    /// Whether the path has a usable `recordPath`.
    pub fn is_recordable(&self, path: &PathName) -> bool {
        template_of(&self.config(), path).is_some()
    }

    /// The longest time for which a path's footage is kept in any place, unless that is for ever.
    fn retention_of(&self, path: &PathName) -> Option<Duration> {
        let config = self.config();
        let (_, record) = config.paths.record(path)?;
        match record.upload() {
            Some(_) => Some(record.delete_after?.max(record.upload_delete_after?)),
            None => record.delete_after,
        }
    }

    /// Whether this node keeps its footage from the others, because its file restricts playback and the cluster does not.
    pub(crate) fn hides_footage(&self) -> bool {
        self.config().auth.precaution == Some(JoinPrecaution::HideFootage)
    }

    pub(crate) fn config(&self) -> Arc<Config> {
        self.local.files.config.load_full()
    }
}

impl<T> Gathered<T> {
    /// Adds the result of another request.
    pub(crate) fn extend<U: IntoIterator>(&mut self, other: Gathered<U>)
    where
        T: Extend<U::Item>,
    {
        self.found.extend(other.found);
        self.missing.extend(other.missing);
    }

    pub(crate) fn map<U>(self, merge: impl FnOnce(T) -> U) -> Gathered<U> {
        Gathered { found: merge(self.found), missing: self.missing }
    }
}
