//! Decides which events get an entry, and keeps the entries until they are stored. Performs no I/O.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::hash::{BuildHasher as _, RandomState};
use std::net::IpAddr;
use std::time::{Duration, Instant};

use super::{AuditAct, AuditEntry, AuditEvent, AuditResult};
use crate::auth::{Action, AuthError, RecentMap};
use crate::limits::{AUDIT_ENTRIES_MAX, AUDIT_REFUSALS_ADDRESS_MAX, AUDIT_REFUSALS_MAX};

const MINUTE: Duration = Duration::from_secs(60);

/// Each class has its own capacity, so a flood of one cannot push out another.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum EntryClass {
    Administration,
    /// The acts that need no permission `api`, apart from watching.
    Staff,
    Refusal,
    /// Live video and snapshots with a login.
    Viewing,
    /// The counts of those without one, and playback without one.
    Anonymous,
}

#[derive(Default)]
pub(super) struct AuditJournal {
    hasher: RandomState,
    /// The entries that have not been stored, by class, oldest first.
    entries: [VecDeque<AuditEntry>; EntryClass::ALL.len()],
    /// Anonymous viewing, by path and act.
    counts: BTreeMap<(String, &'static str), AuditEntry>,
    series: RecentMap<u64, OpenSeries>,
    refusals: RefusalBudget,
}

#[derive(Clone, Copy)]
struct OpenSeries {
    recorded_at: Instant,
    seen_at: Instant,
}

/// The refusals that got an entry in the current minute.
#[derive(Default)]
struct RefusalBudget {
    since: Option<Instant>,
    total: u32,
    by_address: HashMap<Option<IpAddr>, u32>,
    omitted: u64,
}

impl EntryClass {
    /// Peers list the classes in this order.
    pub(super) const ALL: [Self; 5] =
        [Self::Administration, Self::Staff, Self::Refusal, Self::Viewing, Self::Anonymous];

    pub(super) fn of(event: &AuditEvent) -> Self {
        use AuditAct::{Export, Link, Login, Password, Snapshot, Use};
        match (event.result, event.act) {
            (AuditResult::Refused(_), _) => Self::Refusal,
            (_, Use(Action::Read | Action::Playback) | Snapshot | Export) if event.user.is_empty() => Self::Anonymous,
            (_, Use(Action::Read) | Snapshot) => Self::Viewing,
            (_, Use(_) | Login | Password | Export | Link) => Self::Staff,
            _ => Self::Administration,
        }
    }

    /// Its name in the data folder.
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Administration => "administration",
            Self::Staff => "staff",
            Self::Refusal => "refusals",
            Self::Viewing => "viewing",
            Self::Anonymous => "anonymous",
        }
    }
}

impl AuditJournal {
    /// Returns the entry for an event, if it gets one.
    pub(super) fn admit(&mut self, event: &AuditEvent, now: Instant) -> Option<AuditEntry> {
        let series = self.series_of(event);
        if let Some((key, pause, length)) = series
            && let Some(open) = self.series.get(&key).copied()
            && now - open.seen_at < pause
            && now - open.recorded_at < length
        {
            self.series.insert(key, OpenSeries { seen_at: now, ..open });
            return None;
        }
        let is_refusal = EntryClass::of(event) == EntryClass::Refusal;
        let omitted = if is_refusal { self.refusals.take(event.address, now)? } else { 0 };
        if let Some((key, ..)) = series {
            self.series.insert(key, OpenSeries { recorded_at: now, seen_at: now });
        }
        Some(AuditEntry { omitted, ..event.to_entry() })
    }

    pub(super) fn end_series(&mut self, event: &AuditEvent) {
        if let Some((key, ..)) = self.series_of(event) {
            self.series.remove(&key);
        }
    }

    pub(super) fn keep(&mut self, class: EntryClass, entry: AuditEntry) {
        let entries = &mut self.entries[class as usize];
        if entries.len() == AUDIT_ENTRIES_MAX {
            entries.pop_front();
        }
        entries.push_back(entry);
    }

    /// Takes the entries that have not been stored, oldest first.
    pub(super) fn take(&mut self, class: EntryClass) -> VecDeque<AuditEntry> {
        std::mem::take(&mut self.entries[class as usize])
    }

    /// Puts back entries that could not be stored.
    pub(super) fn restore(&mut self, class: EntryClass, older: VecDeque<AuditEntry>) {
        let newer = std::mem::replace(&mut self.entries[class as usize], older);
        newer.into_iter().for_each(|entry| self.keep(class, entry));
    }

    /// The entries that have not been stored, and the open counts, oldest first.
    pub(super) fn unstored(&self, class: EntryClass) -> Vec<AuditEntry> {
        let mut entries = Vec::from(self.entries[class as usize].clone());
        if class == EntryClass::Anonymous {
            entries.extend(self.counts.values().cloned());
        }
        entries
    }

    /// Counts an anonymous viewer, and returns the number of open counts. `stamp` completes the entry of a new one.
    pub(super) fn count(&mut self, event: &AuditEvent, stamp: impl FnOnce(AuditEntry) -> AuditEntry) -> usize {
        let new = || stamp(AuditEntry { address: String::new(), detail: String::new(), ..event.to_entry() });
        self.counts.entry((event.object.clone(), event.act.as_str())).or_insert_with(new).count += 1;
        self.counts.len()
    }

    /// Ends the open counts, and returns them, oldest first.
    pub(super) fn end_counts(&mut self) -> Vec<AuditEntry> {
        let mut counts = Vec::from_iter(std::mem::take(&mut self.counts).into_values());
        counts.sort_by(|a, b| a.time.cmp(&b.time));
        counts
    }

    /// The key of an event's series, the pause that ends it, and its longest duration.
    fn series_of(&self, event: &AuditEvent) -> Option<(u64, Duration, Duration)> {
        let AuditEvent { act, result, address, user, object, series, .. } = event;
        let (pause, length) = match (result, act) {
            (AuditResult::Refused(_), _) => (10 * MINUTE, 10 * MINUTE),
            (_, AuditAct::Login) => (30 * MINUTE, 24 * 60 * MINUTE),
            (_, AuditAct::Use(Action::Read | Action::Playback) | AuditAct::Snapshot) => (5 * MINUTE, 60 * MINUTE),
            (_, AuditAct::Use(Action::Ptz)) => (Duration::from_secs(10), 60 * MINUTE),
            (_, AuditAct::Export | AuditAct::Secrets) => (MINUTE, 60 * MINUTE),
            _ => return None,
        };
        // A wall with an old password is one guess, however many paths it has.
        let is_guess = matches!(
            result,
            AuditResult::Refused(AuthError::WrongCredentials | AuthError::Denied | AuthError::Throttled)
        );
        let target = (!is_guess).then_some((act.as_str(), object));
        Some((self.hasher.hash_one((target, result, address, user, (*series)?)), pause, length))
    }
}

impl RefusalBudget {
    /// Returns the number of refusals that were omitted before this one, unless it is omitted too.
    fn take(&mut self, address: Option<IpAddr>, now: Instant) -> Option<u64> {
        if self.since.is_none_or(|since| now - since >= MINUTE) {
            *self = Self { since: Some(now), omitted: self.omitted, ..Self::default() };
        }
        if self.total == AUDIT_REFUSALS_MAX || self.by_address.get(&address) == Some(&AUDIT_REFUSALS_ADDRESS_MAX) {
            self.omitted += 1;
            return None;
        }
        self.total += 1;
        *self.by_address.entry(address).or_default() += 1;
        Some(std::mem::take(&mut self.omitted))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn guess(host: u8, password: u32) -> AuditEvent {
        let mut event = AuditEvent::new(AuditAct::Login, "ann", Some([10, 0, 0, host].into()), "");
        event.result = AuditResult::Refused(AuthError::WrongCredentials);
        event.set_series(password);
        event
    }

    fn record(journal: &mut AuditJournal, event: &AuditEvent, now: Instant) -> bool {
        journal.admit(event, now).map(|entry| journal.keep(EntryClass::of(event), entry)).is_some()
    }

    #[test]
    fn held_button_is_one_entry() {
        let mut journal = AuditJournal::default();
        let start = Instant::now();
        let mut event = AuditEvent::new(AuditAct::Use(Action::Ptz), "ann", None, "door");
        event.set_series(());
        let seconds = (0..100).chain([120]);
        assert!(seconds.filter(|at| record(&mut journal, &event, start + Duration::from_secs(*at))).eq([0, 120]));
    }

    #[test]
    fn only_new_guesses_get_entries() {
        let mut journal = AuditJournal::default();
        let recorded = [1, 1, 2].map(|password| record(&mut journal, &guess(1, password), Instant::now()));
        assert_eq!(recorded, [true, false, true]);
        assert!(!record(&mut journal, &AuditEvent { object: "yard".into(), ..guess(1, 2) }, Instant::now()));
    }

    #[test]
    fn flood_of_refusals_pushes_out_nothing() {
        let mut journal = AuditJournal::default();
        let start = Instant::now();
        record(&mut journal, &AuditEvent::new(AuditAct::Export, "ann", None, "door"), start);
        let of_one = (0..100).filter(|password| record(&mut journal, &guess(0, *password), start)).count();
        assert_eq!(of_one, AUDIT_REFUSALS_ADDRESS_MAX as usize);
        assert_eq!(journal.admit(&guess(1, 0), start).unwrap().omitted, 100 - of_one as u64);
        for minute in 1..4 {
            let flood = (0..2000).map(|number| guess(number as u8, number + 2000 * minute));
            let recorded = flood.filter(|event| record(&mut journal, event, start + minute * MINUTE)).count();
            assert_eq!(recorded, AUDIT_REFUSALS_MAX as usize);
        }
        assert_eq!(journal.entries.each_ref().map(VecDeque::len), [0, 1, AUDIT_ENTRIES_MAX, 0, 0]);
    }

    #[test]
    fn anonymous_playback_is_not_among_staff() {
        let class = |user| EntryClass::of(&AuditEvent::new(AuditAct::Export, user, None, "door"));
        assert!(class("") == EntryClass::Anonymous && class("ann") == EntryClass::Staff);
    }

    #[test]
    fn failed_write_keeps_the_newest_in_order() {
        let mut journal = AuditJournal::default();
        let class = EntryClass::Staff;
        let entry = |count| AuditEntry { count, ..AuditEntry::default() };
        (0..AUDIT_ENTRIES_MAX as u64).for_each(|number| journal.keep(class, entry(number)));
        let taken = journal.take(class);
        journal.keep(class, entry(AUDIT_ENTRIES_MAX as u64));
        journal.restore(class, taken);
        assert!(journal.unstored(class).iter().map(|entry| entry.count).eq(1..=AUDIT_ENTRIES_MAX as u64));
    }
}
