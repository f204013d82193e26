//! Gathers the footage that a change deletes or holds, and the forecasts of the disks.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures_util::future::join;
use parking_lot::Mutex;
use tokio::time::Instant;
use weft_config::{ChangeEffect, Config, EffectKind, may_concern};
use weft_proto::id::PathName;

use super::Plan;
use super::disks::{AffectedFootage, DiskTrial, PlannedFate};
use crate::amount::{Amount, PathAmounts};
use crate::archive::{ArchiveError, ArchiveScope, Gathered, HolderKind};
use crate::bucket::{Bucket, Claim};
use crate::retention::DiskStatus;
use crate::retention::memory::Tier;
use crate::retention::notes::{ConfigHistory, RetentionNotes};
use crate::retention::rules::SegmentFate;
use crate::retention::storage::{StorageRound, read_notes};

/// By key and fate.
type FootageCounts = Mutex<BTreeMap<(&'static str, PlannedFate), PathAmounts>>;

impl Plan<'_> {
    pub(super) async fn footage_effects(&self) -> Vec<ChangeEffect> {
        let counts = FootageCounts::default();
        let (on_disks, unasked_storages) = join(self.count_on_disks(&counts), self.count_in_storages(&counts)).await;
        let is_complete = Instant::now() < self.deadline;
        let counts = counts.into_inner();
        let mut effects: Vec<_> =
            counts.iter().filter_map(|((key, fate), amounts)| describe(key, *fate, amounts, is_complete)).collect();
        let nodes = Vec::from_iter(&on_disks.missing | &unasked_storages);
        if !nodes.is_empty() {
            let when = if is_complete { "" } else { " in time" };
            let fate = "footage there that is older than the new retention will be deleted";
            let text = format!("{} could not be asked{when}; {fate}", nodes.join(", "));
            effects.push(ChangeEffect { nodes, ..ChangeEffect::new(EffectKind::FootageUnknown, text) });
        }
        effects.extend(on_disks.found.iter().flat_map(forecast_effects));
        effects
    }

    /// Returns the forecasts, and the nodes that may lose footage but did not respond.
    async fn count_on_disks(&self, counts: &FootageCounts) -> Gathered<Vec<DiskStatus>> {
        let only_path = self.named.as_ref().filter(|paths| paths.len() == 1).and_then(BTreeSet::first);
        let mut nodes = self.archive.nodes(ArchiveScope::Cluster, only_path);
        nodes.holders.retain(|holder| !self.change.keys.within(&self.scope_of(&holder.label)).is_empty());
        let starts = |path: &&PathName| self.new.has_name(path) && self.change.new.record(path).enabled;
        let starting: &Vec<_> = &self.named.iter().flatten().filter(starts).collect();
        let node_count = nodes.holders.len();
        let answers = nodes.ask_until(self.deadline, |holder| async move {
            let scope = self.scope_of(&holder.label);
            // New sources are spread over the nodes.
            let share = starting.iter().filter(|path| scope.contains(path.as_str())).take(starting.len() / node_count);
            let trial = DiskTrial {
                change: self.change.keys.within(&scope),
                starting: share.map(ToString::to_string).collect(),
                may_try_places: self.change.may_try_places,
            };
            self.try_at(&holder, trial).await.ok_or(ArchiveError::NoAnswer)
        });
        let Gathered { found, mut missing } = answers.await;
        let mut footage = BTreeMap::new();
        let mut disks = Vec::new();
        for (holder, effects) in found {
            footage.extend(effects.footage);
            disks.extend(effects.disks.into_iter().map(|disk| DiskStatus { node: holder.label.clone(), ..disk }));
        }
        for (AffectedFootage { path, fate, .. }, amount) in footage {
            let Ok(path) = PathName::new(&path) else { continue };
            let key = if fate == PlannedFate::Evicted { "recordMinFree" } else { Tier::Disk.key() };
            counts.lock().entry((key, fate)).or_default().add(&path, amount);
        }
        let shortened = self.shortened_entries(Tier::Disk);
        missing.retain(|label| {
            let scope = self.scope_of(label);
            shortened.iter().any(|entry| may_concern(&scope, entry))
        });
        Gathered { found: disks, missing }
    }

    /// Returns the label of the storages if one may lose footage, but did not respond.
    async fn count_in_storages(&self, counts: &FootageCounts) -> BTreeSet<String> {
        // A storage charges for each listing.
        let stored =
            |config: &Config, path| Some(config.record(path)).map(|it| (it.upload().cloned(), it.upload_delete_after));
        let is_same = |path| stored(self.change.old, self.old_name(path)) == stored(&self.change.new, path);
        if self.named.as_ref().is_some_and(|paths| paths.iter().all(is_same)) {
            return BTreeSet::new();
        }
        let storages = self.archive.storages(ArchiveScope::Cluster);
        let answers = storages.ask_until(self.deadline, |holder| async move {
            let HolderKind::Storage(storage) = &holder.kind else { return Ok(()) };
            self.count_in(&storage.bucket, counts).await.map_err(|_| ArchiveError::NoAnswer)
        });
        let missing = answers.await.missing;
        if self.shortened_entries(Tier::Storage).is_empty() { BTreeSet::new() } else { missing }
    }

    async fn count_in(&self, bucket: &Arc<Bucket>, counts: &FootageCounts) -> io::Result<()> {
        if bucket.claim().await? == Claim::Foreign {
            return Ok(());
        }
        let revision = self.retention.revision.load(Ordering::Relaxed);
        let config = &self.change.new;
        let clock = &self.retention.timekeeper.read();
        let round =
            StorageRound { retention: self.retention, bucket, config, revision, clock, release: None, deletes: false };
        let present =
            ConfigHistory { previous: self.change.old, config: &self.archive.config(), revision, removed: &[] };
        let (mut notes, _) = read_notes(bucket).await?;
        let mut names = BTreeSet::new();
        match &self.named {
            None => names.extend(bucket.paths().await?),
            Some(paths) => {
                let on_disks = self.retention.notes.load();
                for path in paths {
                    names.extend(self.new.footage_of(path).into_iter().map(|footage| footage.name));
                    let noted = on_disks.values().chain([&notes]).flat_map(|notes| notes.names_following(path));
                    names.extend(noted.flat_map(|name| PathName::new(name)));
                }
            }
        }
        for path in &names {
            round.rules(&mut notes, path, present);
            let own = notes.paths.get_key_value(path.as_str()).map(|(name, series)| (name.clone(), series.clone()));
            let mut own =
                RetentionNotes { paths: own.into_iter().collect(), ..RetentionNotes::of(None, notes.is_lost) };
            let earlier = round.rules(&mut own, path, present.followed_by(self.change.old));
            let Some(applied) = round.rules(&mut notes, path, present.followed_by(config)) else { continue };
            let mut cursor = Some(i64::MIN);
            while let Some(from) = cursor {
                let judged;
                (judged, cursor) = round.judge_page(path, &applied.rules, from).await?;
                for object in &judged {
                    let before = earlier.as_ref().map(|earlier| round.judge(path, &earlier.rules, &object.entry).1);
                    let fate = match object.fate {
                        _ if before == Some(SegmentFate::Delete) || before == Some(object.fate) => continue,
                        SegmentFate::Delete => PlannedFate::Expired,
                        SegmentFate::Held(_) => PlannedFate::Held,
                        SegmentFate::Keep | SegmentFate::NeedsKey(_) => continue,
                    };
                    counts
                        .lock()
                        .entry((Tier::Storage.key(), fate))
                        .or_default()
                        .add(path, Amount::of(object.entry.bytes));
                }
            }
        }
        Ok(())
    }
}

fn describe(key: &str, fate: PlannedFate, amounts: &PathAmounts, is_complete: bool) -> Option<ChangeEffect> {
    let (are, keep, they) = if amounts.total().segments == 1 { ("is", "keeps", "it") } else { ("are", "keep", "they") };
    let (kind, fate) = match fate {
        PlannedFate::Expired => {
            (EffectKind::FootageExpires, format!("{are} older than the new `{key}`, and will be deleted"))
        }
        PlannedFate::Evicted => (EffectKind::FootageExpires, format!("will be deleted at once to keep `{key}` free")),
        PlannedFate::Held => (
            EffectKind::FootageHeld,
            format!(
                "{are} older than the new `{key}`, but {keep} the retention that {they} had, or {are} held for another reason, until `weft recordings release`"
            ),
        ),
    };
    let at_least = if is_complete { "" } else { "at least " };
    let effect = amounts.effect(kind, format!("{at_least}{amounts} {fate}"))?;
    Some(ChangeEffect { key: Some(key.to_owned()), ..effect })
}

fn forecast_effects(disk: &DiskStatus) -> impl Iterator<Item = ChangeEffect> {
    let sentence = |cause: String| format!("on {}, {cause}: {}", disk.node, DiskStatus::REMEDY);
    let stop = disk.stop_cause().map(|cause| ChangeEffect::new(EffectKind::RecordingWillStop, sentence(cause)));
    let short = ChangeEffect::on_paths(EffectKind::RetentionShort, &disk.short_paths, |names| {
        sentence(disk.short_cause(names))
    });
    stop.into_iter().chain(short)
}
