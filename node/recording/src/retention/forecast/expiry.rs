//! Counts the footage that is older than its new retention.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::join_all;
use parking_lot::Mutex;
use tokio::time::Instant;
use weft_config::{ChangeEffect, EffectKind};
use weft_proto::id::PathName;

use super::outlook::{PredictedFate, RetentionChange};
use super::{Forecast, PATHS_AT_ONCE};
use crate::amount::{Amount, PathAmounts};
use crate::archive::ArchiveScope;
use crate::limits::RECORDING_PAGE_SEGMENTS_MAX;
use crate::retention::memory::Tier;

/// By key and fate.
type ExpiryCounts = Mutex<BTreeMap<(&'static str, PredictedFate), PathAmounts>>;

impl Forecast<'_> {
    pub(super) async fn expiry_effects(&self, paths: &BTreeSet<PathName>) -> Vec<ChangeEffect> {
        let of_path =
            |path| [Tier::Disk, Tier::Storage].map(|tier| RetentionChange::of(path, tier, [self.old, self.new]));
        let changes: Vec<_> = paths.iter().flat_map(of_path).flatten().collect();
        let counts = ExpiryCounts::default();
        let mut is_uncounted = false;
        for some in changes.chunks(PATHS_AT_ONCE) {
            if Instant::now() < self.deadline {
                join_all(some.iter().map(|change| self.count(change, &counts))).await;
            } else {
                is_uncounted |= some.iter().any(RetentionChange::is_risky);
            }
        }
        let is_complete = Instant::now() < self.deadline;
        let counts = counts.into_inner();
        let mut effects: Vec<_> =
            counts.iter().filter_map(|((key, fate), amounts)| describe(key, *fate, amounts, is_complete)).collect();
        let nodes = Vec::from_iter(self.unasked.lock().clone());
        if !nodes.is_empty() || is_uncounted {
            let holders = if nodes.is_empty() { "some nodes".to_owned() } else { nodes.join(", ") };
            let when = if is_complete { "" } else { " in time" };
            let text = format!(
                "{holders} could not be asked{when}; footage there that is older than the new retention will be deleted"
            );
            effects.push(ChangeEffect { nodes, ..ChangeEffect::new(EffectKind::FootageUnknown, text) });
        }
        effects
    }

    async fn count(&self, change: &RetentionChange<'_>, counts: &ExpiryCounts) {
        let RetentionChange { path, tier, .. } = *change;
        let holders = match tier {
            Tier::Disk => self.archive.nodes(ArchiveScope::Cluster, Some(path)),
            Tier::Storage => self.archive.storages(ArchiveScope::Cluster),
        };
        let now = self.retention.timekeeper.read().now();
        let end = now - change.new.after_micros;
        let limit = RECORDING_PAGE_SEGMENTS_MAX as u32;
        // Nodes may share a folder.
        let counted = &Mutex::new(BTreeSet::new());
        let answers = holders.ask_until(self.deadline, |holder| async move {
            let (mut segments, mut cursor) = holder.first_segments(path, &(i64::MIN..end), limit).await?;
            if segments.is_empty() {
                return Ok(());
            }
            let outlook = change.outlook(self.memory_at(&holder, path).await);
            loop {
                for segment in segments {
                    if let Some(fate) = outlook.fate(segment.start_micros, now)
                        && (fate == PredictedFate::Deleted || change.is_shorter())
                        && !segment.is_protected
                        && counted.lock().insert(segment.start_micros)
                    {
                        counts.lock().entry((tier.key(), fate)).or_default().add(path, Amount::of(segment.bytes));
                    }
                }
                let Some(from) = cursor else { return Ok(()) };
                (segments, cursor) = holder.segments(path.clone(), from..end, limit).await?;
            }
        });
        let missing = answers.await.missing;
        if !missing.is_empty() && change.is_risky() {
            self.unasked.lock().extend(missing);
        }
    }
}

fn describe(key: &str, fate: PredictedFate, amounts: &PathAmounts, is_complete: bool) -> Option<ChangeEffect> {
    const HELD: &str = "keep the retention that they had until `weft recordings release`";
    let (kind, fate) = match fate {
        PredictedFate::Deleted => (EffectKind::FootageExpires, "and will be deleted".to_owned()),
        PredictedFate::Held => (EffectKind::FootageHeld, format!("but {HELD}")),
        PredictedFate::HeldForEarlierCamera => {
            (EffectKind::FootageHeld, format!("but are from an earlier camera of that name, and {HELD}"))
        }
    };
    let at_least = if is_complete { "" } else { "at least " };
    let effect = amounts.effect(kind, format!("{at_least}{amounts} are older than the new `{key}`, {fate}"))?;
    Some(ChangeEffect { key: Some(key.to_owned()), ..effect })
}
