//! Tells whoever changes the configuration how much footage that makes expire, on all nodes and in the storages.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use parking_lot::Mutex;
use tokio::time::timeout;
use weft_config::Paths;
use weft_config::record::{KeySource, RecordConfig};
use weft_proto::id::PathName;

use super::Retention;
use super::memory::{ChangeContext, FOREVER, RetentionSetting, Tier};
use crate::amount::{Amount, PathAmounts};
use crate::archive::{Archive, ArchiveScope, Gathered};
use crate::limits::RECORDING_PAGE_SEGMENTS_MAX;

/// The answer waits no longer than this, and then says what has been counted so far.
const FORECAST_TIMEOUT: Duration = Duration::from_secs(3);

const PATHS_AT_ONCE: usize = 8;

/// What a change does to a path's footage in one tier.
struct Consequence {
    path: PathName,
    tier: Tier,
    /// The dates that the new setting would delete.
    dates: Range<i64>,
    /// The footage keeps what it had.
    is_held: bool,
}

/// By key, and whether the footage is held.
type Forecast = BTreeMap<(&'static str, bool), PathAmounts>;

impl Retention {
    /// Describes the footage that is older than its retention under `new`. `only` names the entries that may differ.
    pub(crate) async fn forecast(
        &self,
        archive: &Archive,
        old: &Paths,
        new: &Paths,
        only: Option<&[&str]>,
    ) -> Vec<String> {
        let forecast = Mutex::new(Forecast::new());
        let unasked = Mutex::new(BTreeSet::new());
        let count = async {
            let consequences: Vec<_> = {
                let Gathered { found: paths, missing } = changed_paths(archive, old, new, only).await;
                if !missing.is_empty() && may_shorten(old, new) {
                    unasked.lock().extend(missing);
                }
                let both = paths
                    .iter()
                    .flat_map(|path| [Tier::Disk, Tier::Storage].map(|tier| self.consequence(path, tier, old, new)));
                both.flatten().collect()
            };
            let counts = stream::iter(consequences).for_each_concurrent(PATHS_AT_ONCE, async |consequence| {
                let missing = count_footage(archive, &consequence, &forecast).await;
                if !consequence.is_held {
                    unasked.lock().extend(missing);
                }
            });
            counts.await;
        };
        let is_complete = timeout(FORECAST_TIMEOUT, count).await.is_ok();
        let at_least = if is_complete { "" } else { "at least " };
        let describe = |((key, is_held), amounts): ((&str, bool), PathAmounts)| {
            let fate = if is_held {
                "but keep the retention that they had until `weft recordings release`"
            } else {
                "and will be deleted"
            };
            format!("{at_least}{amounts} are older than the new `{key}`, {fate}")
        };
        let mut warnings: Vec<_> = forecast.into_inner().into_iter().map(describe).collect();
        let unasked = Vec::from_iter(unasked.into_inner()).join(", ");
        if !unasked.is_empty() {
            warnings.push(format!(
                "{unasked} could not be asked; footage there that is older than the new retention will be deleted"
            ));
        } else if !is_complete && warnings.is_empty() {
            warnings.push(
                "the footage could not be counted in time; any that is older than the new retention will be deleted"
                    .to_owned(),
            );
        }
        warnings
    }

    fn consequence(&self, path: &PathName, tier: Tier, old: &Paths, paths: &Paths) -> Option<Consequence> {
        let new = RetentionSetting::of(paths, path, tier).filter(|new| new.effective_micros() != FOREVER)?;
        let remembered = || {
            let rules = self.remembered(path).pop()?;
            Some(if tier == Tier::Disk { rules.retention } else { rules.upload?.retention }.setting)
        };
        let old = RetentionSetting::of(old, path, tier).or_else(remembered);
        let was = old.as_ref().map_or(FOREVER, RetentionSetting::effective_micros);
        let is_held = old
            .as_ref()
            .is_some_and(|old| !old.is_replaced_on_purpose(&new, ChangeContext { path, paths, revision: 0 }));
        // A stated value also ends what earlier ones have promised.
        let is_stated = !is_held && new.source == KeySource::Entry && old.as_ref() != Some(&new);
        let now = self.timekeeper.read().now();
        let dates = if is_stated { i64::MIN } else { now.saturating_sub(was) }..now - new.after_micros;
        (is_stated || was > new.after_micros).then(|| Consequence { path: path.clone(), tier, dates, is_held })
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

/// The paths whose retention may have changed. An entry with a pattern stands for all that have footage.
async fn changed_paths(
    archive: &Archive,
    old: &Paths,
    new: &Paths,
    only: Option<&[&str]>,
) -> Gathered<BTreeSet<PathName>> {
    let named = |entry: &&str| PathName::new(entry).ok().filter(|name| old.has_name(name) || new.has_name(name));
    match only.and_then(|entries| entries.iter().map(named).collect()) {
        Some(found) => Gathered { found, missing: BTreeSet::new() },
        None if has_same_retention(old, new) => Gathered::default(),
        None => archive.paths(ArchiveScope::Cluster).await.unwrap_or_default(),
    }
}

/// Returns the labels of the holders that did not respond.
async fn count_footage(archive: &Archive, consequence: &Consequence, forecast: &Mutex<Forecast>) -> BTreeSet<String> {
    let Consequence { path, tier, dates, is_held } = consequence;
    let holders = if *tier == Tier::Disk {
        archive.nodes(ArchiveScope::Cluster, Some(path))
    } else {
        archive.storages(ArchiveScope::Cluster)
    };
    // Nodes may share a folder.
    let counted = &Mutex::new(BTreeSet::new());
    let count = holders.ask(|holder| async move {
        let mut cursor = Some(dates.start);
        while let Some(from) = cursor {
            let segments;
            (segments, cursor) =
                holder.segments(path.clone(), from..dates.end, RECORDING_PAGE_SEGMENTS_MAX as u32).await?;
            for segment in segments.iter().filter(|it| !it.is_protected && counted.lock().insert(it.start_micros)) {
                forecast.lock().entry((tier.key(), *is_held)).or_default().add(path, Amount::of(segment.bytes));
            }
        }
        Ok(())
    });
    match count.await {
        Ok(answers) => answers.missing,
        Err(_) => holders.holders.iter().map(|holder| holder.label.clone()).chain(holders.missing.clone()).collect(),
    }
}
