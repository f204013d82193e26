//! Events that can be searched. Every core node stores all of them, under the name that their footage has.
//!
//! | File | Job |
//! |---|---|
//! | `post` | Starts and stops events, and has the nodes store them |
//! | `search` | Merges the nodes' pages |
//! | `view` | An event as users get it |
//! | `upkeep` | Fetches the events that this node has missed, and removes those whose footage is gone |

mod post;
mod search;
mod upkeep;
mod view;

use std::io;

use weft_base::query::QueryRouter;
use weft_cluster::task::spawn_blocking;

pub use self::post::{EventError, EventOutcome, LabelledStart};
pub(crate) use self::search::EventFilter;
pub use self::view::{EventListView, EventView};
use super::Archive;
use crate::holder::HolderResult;
use crate::local::EventStore;

impl Archive {
    pub(crate) fn add_event_store_queries(&self, router: &mut QueryRouter) {
        router.add(self, async |archive, _, query| archive.answer_store(query).await.ok());
        router.add(self, async |archive, _, search::FindEvents(search)| archive.search_here(search).await.ok());
        router.add(self, async |archive, _, query| archive.answer_days(query).await.ok());
    }

    /// Runs a job with this node's store on the blocking pool.
    async fn in_store<T: Send + 'static>(
        &self,
        job: impl FnOnce(&EventStore) -> io::Result<T> + Send + 'static,
    ) -> HolderResult<T> {
        let store = self.event_store.clone();
        Ok(spawn_blocking(move || job(&store)).await.map_err(io::Error::other)??)
    }

    pub(crate) fn now_micros(&self) -> i64 {
        self.fabric.clock().wall().unix_micros()
    }
}
