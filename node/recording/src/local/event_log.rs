//! The times of past events, for the timeline. Blocks.
//!
//! Every node is told of an event, and notes it in its data folder: one folder for each path, one file for each day, and a
//! line with start and end in Unix microseconds for each request. A later line moves the end of the event that it overlaps.
//! The line of a protected event ends with a word that says so, and its day is never dropped.
//!
//! Searches use the [store](super::event_store). Only the events of earlier releases are not there, and their lines lack a word
//! that says so.

use std::collections::HashMap;
use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader, Write as _};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use weft_base::state::DataFolder;
use weft_base::state::files::EVENTS;
use weft_base::sys::{self, ReadAccess};
use weft_config::users::id_of;
use weft_proto::id::PathName;
use weft_proto::wire::recording::EventStatus;

use crate::limits::{EVENT_LOG_DAY_BYTES_MAX, EVENT_LOG_DAYS_MAX};

pub(super) const DAY_MICROS: i64 = 86_400_000_000;

const PROTECTED: &str = "protected";
const IN_STORE: &str = "stored";

/// The most days that one request reads. The timeline shows at most 30.
const READ_DAYS_MAX: i64 = 34;

/// The events of all paths.
#[derive(Clone)]
pub(crate) struct EventLog {
    data_folder: DataFolder,
    /// The results of [`Self::before_store`], which never grow.
    old_events: Arc<Mutex<HashMap<PathName, OldEvents>>>,
}

type OldEvents = Arc<[Range<i64>]>;

impl EventLog {
    pub(crate) fn new(data_folder: &DataFolder) -> Self {
        Self { data_folder: data_folder.clone(), old_events: Arc::default() }
    }

    /// Notes an event as it stands at `now`. Old days are dropped by their number, so that a wrong clock costs only one.
    pub(crate) fn note(
        &self,
        path: &PathName,
        EventStatus { dates, is_protected, .. }: &EventStatus,
        now: i64,
        retention: Option<Duration>,
    ) -> io::Result<()> {
        let Some(root) = self.data_folder.writable(EVENTS) else { return Ok(()) };
        let folder = folder_of(&root, path);
        let file = folder.join(now.div_euclid(DAY_MICROS).to_string());
        if !file.exists() {
            sys::fs::create_folders(&folder, ReadAccess::Owner)?;
            let days = days_in(&folder)?;
            let kept = retention.map_or(EVENT_LOG_DAYS_MAX, |kept| (kept.as_secs() / 86_400 + 1) as usize);
            for day in days.iter().rev().skip(kept) {
                let old = folder.join(day.to_string());
                if !fs::read_to_string(&old).is_ok_and(|text| text.contains(PROTECTED)) {
                    fs::remove_file(old)?;
                }
            }
        }
        let mut file = sys::fs::private_file().create(true).append(true).open(file)?;
        if file.metadata()?.len() > EVENT_LOG_DAY_BYTES_MAX {
            return Err(io::Error::other("the path has had too many events today"));
        }
        // The line break comes first, so that a line that a crash has cut short spoils no other.
        let last_word = if *is_protected { PROTECTED } else { "." };
        file.write_all(format!("\n{} {} {IN_STORE} {last_word}", dates.start, dates.end).as_bytes())
    }

    /// The requests for protected events that overlap an interval, of any length.
    pub(crate) fn protected_within(&self, path: &PathName, interval: &Range<i64>) -> Vec<Range<i64>> {
        let Some(root) = self.data_folder.path() else { return Vec::new() };
        let mut events = Vec::new();
        for day in fs::read_dir(folder_of(&root.join(EVENTS), path)).into_iter().flatten().flatten() {
            let text = fs::read_to_string(day.path()).unwrap_or_default();
            let protected = text.lines().filter(|line| line.ends_with(PROTECTED)).filter_map(parse_line);
            events.extend(protected.filter(|event| event.start < interval.end && event.end > interval.start));
        }
        events
    }

    /// The events that earlier releases have noted, oldest first.
    pub(crate) fn before_store(&self, path: &PathName) -> OldEvents {
        if let Some(known) = self.old_events.lock().get(path) {
            return known.clone();
        }
        let Some(folder) = self.data_folder.path().map(|root| folder_of(&root.join(EVENTS), path)) else {
            return Arc::default();
        };
        let Ok(days) = days_in(&folder) else { return Arc::default() };
        let mut events = Vec::new();
        for file in days.iter().flat_map(|day| File::open(folder.join(day.to_string()))) {
            let lines = BufReader::new(file).lines().map_while(Result::ok).take_while(|line| !line.contains(IN_STORE));
            lines.filter_map(|line| parse_line(&line)).for_each(|dates| add_request(&mut events, dates));
        }
        self.old_events.lock().entry(path.clone()).or_insert(events.into()).clone()
    }

    /// The events that overlap an interval, oldest first.
    pub(crate) fn within(&self, path: &PathName, interval: &Range<i64>) -> Vec<Range<i64>> {
        let Some(root) = self.data_folder.path() else { return Vec::new() };
        let folder = folder_of(&root.join(EVENTS), path);
        // A request can reach a day back, and a day ahead.
        let first = interval.start.div_euclid(DAY_MICROS) - 1;
        let last = (interval.end.div_euclid(DAY_MICROS) + 1).min(first + READ_DAYS_MAX);
        let mut events: Vec<Range<i64>> = Vec::new();
        for day in first..=last {
            let text = fs::read_to_string(folder.join(day.to_string())).unwrap_or_default();
            text.lines().filter_map(parse_line).for_each(|dates| add_request(&mut events, dates));
        }
        events.retain(|event| event.start < interval.end && event.end >= interval.start);
        events
    }
}

/// Oldest first.
fn days_in(folder: &Path) -> io::Result<Vec<i64>> {
    let names = fs::read_dir(folder)?.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok());
    let mut days: Vec<i64> = names.collect();
    days.sort_unstable();
    Ok(days)
}

fn add_request(events: &mut Vec<Range<i64>>, dates: Range<i64>) {
    match events.last_mut().filter(|last| dates.start <= last.end && dates.end >= last.start) {
        Some(last) => *last = last.start.min(dates.start)..dates.end,
        None => events.push(dates),
    }
}

/// A hash avoids the limits of file systems on length and case.
pub(super) fn folder_of(root: &Path, path: &PathName) -> PathBuf {
    root.join(id_of(path.as_str()).to_string())
}

/// Further words are ignored. Only a whole line has one.
fn parse_line(line: &str) -> Option<Range<i64>> {
    let mut words = line.split(' ');
    let dates = words.next()?.parse().ok()?..words.next()?.parse().ok()?;
    words.next().map(|_| dates)
}

#[cfg(test)]
mod tests {
    use weft_media::testing::cam;

    use super::*;

    const fn event(dates: Range<i64>, is_protected: bool) -> EventStatus {
        EventStatus { dates, is_protected, is_recording: true }
    }

    #[test]
    fn later_requests_move_the_end() {
        let folder = tempfile::tempdir().unwrap();
        let log = EventLog::new(&DataFolder::at(folder.path()));
        let midnight = 100 * DAY_MICROS;
        for (dates, now) in [(-50..-40, -45), (-10..5, -5), (-9..30, 2), (-10..20, 20), (60..70, 65)] {
            log.note(&cam(), &event(midnight + dates.start..midnight + dates.end, false), midnight + now, None)
                .unwrap();
        }
        let found = log.within(&cam(), &(midnight..midnight + 100));
        assert_eq!(found, [midnight - 10..midnight + 20, midnight + 60..midnight + 70]);
        assert_eq!(log.within(&PathName::new("other").unwrap(), &(0..i64::MAX)), []);
    }

    #[test]
    fn old_days_are_dropped_by_their_number() {
        let folder = tempfile::tempdir().unwrap();
        let log = EventLog::new(&DataFolder::at(folder.path()));
        for now in [0, 1, 2, 3, 4, 9000].map(|day| day * DAY_MICROS) {
            log.note(&cam(), &event(now..now + 1, now == 0), now, Some(Duration::from_secs(2 * 86_400))).unwrap();
        }
        let days: Vec<_> = log.within(&cam(), &(0..i64::MAX)).iter().map(|event| event.start / DAY_MICROS).collect();
        assert_eq!(days, [0, 2, 3, 4]);
        assert_eq!(log.protected_within(&cam(), &(0..i64::MAX)), Vec::from_iter(Some(0..1)));
    }
}
