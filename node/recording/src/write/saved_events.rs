//! Keeps the running events in the data folder, so that their clips continue after a restart.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;
use weft_base::state::files::RUNNING_EVENTS;
use weft_base::state::{DataFolder, StateFile};
use weft_cluster::task::spawn_blocking;
use weft_proto::id::PathName;
use weft_proto::wire::recording::{EventStart, EventStatus};

/// An event that ends sooner is not saved. Cameras renew such events every few seconds, and each write is synced.
const REMAINING_MICROS_MIN: i64 = 15_000_000;

/// The events that a restart must resume, by path. All times are Unix microseconds.
pub(crate) struct SavedEvents {
    file: StateFile<BTreeMap<String, SavedEvent>>,
    events: Mutex<BTreeMap<String, SavedEvent>>,
    has_changed: Notify,
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct SavedEvent {
    dates: Range<i64>,
    is_protected: bool,
}

impl SavedEvents {
    /// Reads the file. Blocks.
    pub(crate) fn load(folder: &DataFolder) -> Self {
        let file = StateFile::<BTreeMap<_, _>>::new(folder, RUNNING_EVENTS);
        Self { events: Mutex::new(file.load().unwrap_or_default()), file, has_changed: Notify::new() }
    }

    /// Returns the requests that resume the events which are running at `now`.
    pub(crate) fn running(&self, now: i64) -> Vec<(PathName, EventStart)> {
        let mut running = Vec::new();
        for (name, event) in self.events.lock().iter() {
            if event.dates.contains(&now)
                && let Ok(path) = PathName::new(name)
            {
                let after_micros = event.dates.end.abs_diff(now);
                running.push((
                    path,
                    EventStart { before_micros: Some(0), after_micros, is_protected: event.is_protected },
                ));
            }
        }
        running
    }

    /// Notes that an event has been started, extended or stopped.
    pub(crate) fn note(&self, path: &PathName, status: &EventStatus, now: i64) {
        let mut events = self.events.lock();
        if status.dates.end - now >= REMAINING_MICROS_MIN {
            events.insert(
                path.to_string(),
                SavedEvent { dates: status.dates.clone(), is_protected: status.is_protected },
            );
        } else if events.remove(path.as_str()).is_none() {
            return;
        }
        events.retain(|_, event| event.dates.end > now);
        self.has_changed.notify_one();
    }

    /// Writes the file after each change, until the node stops.
    pub(crate) async fn keep_saved(self: Arc<Self>) {
        loop {
            self.has_changed.notified().await;
            let saved = self.clone();
            // A panic has been logged.
            let _ = spawn_blocking(move || saved.save()).await;
        }
    }

    fn save(&self) {
        let events = self.events.lock().clone();
        self.file.save(&events);
    }
}

#[cfg(test)]
mod tests {
    use weft_media::testing::cam;

    use super::*;

    const SECOND: i64 = 1_000_000;

    #[test]
    fn only_running_events_are_resumed() {
        let folder = tempfile::tempdir().unwrap();
        let saved = SavedEvents::load(&DataFolder::at(folder.path()));
        let note = |end: i64, now: i64| {
            let status = EventStatus { dates: 100 * SECOND..end * SECOND, is_protected: true, is_recording: true };
            saved.note(&cam(), &status, now * SECOND);
            saved.save();
        };
        let resumed = |now: i64| SavedEvents::load(&DataFolder::at(folder.path())).running(now * SECOND);
        note(200, 100);
        let rest = EventStart { before_micros: Some(0), after_micros: 50_000_000, is_protected: true };
        assert_eq!(resumed(150), [(cam(), rest)]);
        assert!(resumed(200).is_empty(), "it has ended");
        assert!(resumed(0).is_empty(), "the clock is wrong");
        note(120, 120);
        assert!(resumed(150).is_empty(), "it was stopped");
    }
}
