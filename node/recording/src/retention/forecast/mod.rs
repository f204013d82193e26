//! Tells whoever changes the configuration what becomes of the footage, on all nodes and in the storages.
//!
//! | File | Job |
//! |---|---|
//! | `outlook` | Applies a change to the retention that some footage remembers. Pure |
//! | `expiry` | Counts the footage that expires or is held |
//! | `uploads` | Finds the backlog that expires, and the storages that are given up |
//! | `query` | Gets the facts that only a holder has |

mod expiry;
mod outlook;
mod query;
mod uploads;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::{join_all, join3};
use parking_lot::Mutex;
use tokio::time::{Instant, timeout_at};
use weft_config::record::{KeySource, RecordConfig};
use weft_config::{ChangeEffect, EffectKind, Paths};
use weft_proto::id::PathName;

use super::Retention;
use crate::archive::{Archive, ArchiveScope, Gathered};

/// The answer waits no longer than this, and then says what has been counted so far.
const FORECAST_TIMEOUT: Duration = Duration::from_secs(3);

const PATHS_AT_ONCE: usize = 8;

/// One change, while its effects are gathered.
struct Forecast<'a> {
    retention: &'a Retention,
    archive: &'a Archive,
    old: &'a Paths,
    new: &'a Paths,
    deadline: Instant,
    /// The holders that may lose footage, but did not respond.
    unasked: Mutex<BTreeSet<String>>,
}

impl Retention {
    /// Lists the effects on footage, before a change or just after it. `only` names the entries that may differ.
    pub(crate) async fn forecast(
        &self,
        archive: &Archive,
        old: &Paths,
        new: &Paths,
        only: Option<&[&str]>,
    ) -> Vec<ChangeEffect> {
        let deadline = Instant::now() + FORECAST_TIMEOUT;
        let forecast = Forecast { retention: self, archive, old, new, deadline, unasked: Mutex::default() };
        let named = |entry: &&str| PathName::new(entry).ok().filter(|name| old.has_name(name) || new.has_name(name));
        let named: Option<BTreeSet<_>> = only.and_then(|entries| entries.iter().map(named).collect());
        let (paths, recorded) = match named {
            Some(paths) if paths.len() <= PATHS_AT_ONCE => (paths, None),
            None if has_same_retention(old, new) => return Vec::new(),
            named => {
                let mut recorded = forecast.recorded_paths().await;
                recorded.retain(|path| named.as_ref().is_none_or(|named| named.contains(path)));
                (recorded.clone(), Some(recorded))
            }
        };
        let names = async {
            let recorded = match recorded {
                Some(recorded) => recorded,
                None => forecast.recorded_among(&paths).await,
            };
            forecast.name_effects(&recorded)
        };
        let (expiry, names, uploads) =
            join3(forecast.expiry_effects(&paths), names, forecast.upload_effects(&paths)).await;
        [expiry, names, uploads].concat()
    }
}

impl Forecast<'_> {
    /// All paths that have footage.
    async fn recorded_paths(&self) -> BTreeSet<PathName> {
        let holders = self.archive.holders(ArchiveScope::Cluster, None);
        // Half of the time remains for those that respond.
        let deadline = self.deadline - FORECAST_TIMEOUT / 2;
        let Gathered { found, missing } =
            holders.ask_until(deadline, |holder| async move { holder.paths().await }).await;
        if !missing.is_empty() && may_shorten(self.old, self.new) {
            self.unasked.lock().extend(missing);
        }
        found.into_iter().flat_map(|(_, paths)| paths).collect()
    }

    /// Finds the added and removed paths that have footage. A path without any sign of recording costs no request.
    async fn recorded_among(&self, paths: &BTreeSet<PathName>) -> BTreeSet<PathName> {
        let may_have_footage = |path: &PathName| {
            [self.old, self.new].iter().filter_map(|paths| paths.record(path)).any(|(_, record)| record.enabled)
                || !self.retention.remembered(path).is_empty()
        };
        let now = self.retention.timekeeper.read().now();
        let mut searches = Vec::new();
        for path in paths {
            if self.old.has_name(path) != self.new.has_name(path) && may_have_footage(path) {
                searches.push(async move {
                    let first = self.archive.list(ArchiveScope::Cluster, path, i64::MIN..now, 1);
                    let first = timeout_at(self.deadline, first).await.ok()?.ok()?.found;
                    (!first.segments.is_empty()).then(|| path.clone())
                });
            }
        }
        join_all(searches).await.into_iter().flatten().collect()
    }

    /// Footage keeps its name, whatever happens to the entry.
    fn name_effects(&self, recorded: &BTreeSet<PathName>) -> Vec<ChangeEffect> {
        let Self { old, new, .. } = self;
        let left =
            recorded.iter().filter(|path| new.record(path).is_none() || old.has_name(path) && !new.has_name(path));
        let left = ChangeEffect::on_paths(EffectKind::FootageLeft, left, |names| {
            format!("the recordings under {names} keep their name and the retention that they had")
        });
        let inherited = recorded.iter().filter(|path| new.has_name(path) && !old.has_name(path));
        let inherited = ChangeEffect::on_paths(EffectKind::FootageInherited, inherited, |names| {
            format!("there are earlier recordings under {names}; whoever may play back the new path can play them too")
        });
        left.into_iter().chain(inherited).collect()
    }
}

/// Whether all paths have the same retention and the same storage under both configurations.
pub(super) fn has_same_retention(one: &Paths, other: &Paths) -> bool {
    let is_same = |one: &RecordConfig, other: &RecordConfig| {
        (one.delete_after, one.delete_after_source, one.upload())
            == (other.delete_after, other.delete_after_source, other.upload())
            && (one.upload_delete_after, one.upload_delete_after_source)
                == (other.upload_delete_after, other.upload_delete_after_source)
    };
    let mut others = other.records();
    one.records()
        .all(|(name, one)| others.next().is_some_and(|(other_name, other)| name == other_name && is_same(one, other)))
        && others.next().is_none()
}

/// Whether an entry gets a shorter retention, or is new and states one.
fn may_shorten(old: &Paths, new: &Paths) -> bool {
    let earlier: BTreeMap<_, _> = old.records().collect();
    let is_shorter = |was: Option<Duration>, is: Option<Duration>| is.is_some_and(|is| was.is_none_or(|was| is < was));
    new.records().any(|(name, new)| match earlier.get(name) {
        Some(old) => {
            is_shorter(old.delete_after, new.delete_after)
                || is_shorter(old.upload_delete_after, new.upload_delete_after)
        }
        None => new.delete_after_source == KeySource::Entry,
    })
}
