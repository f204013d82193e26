//! Deletes the segments on this node that began more than `recordDeleteAfter` ago. With a second storage, a segment
//! stays until it is safe there.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};
use tracing::{debug, warn};
use weft_base::clock::from_unix_micros;
use weft_base::sys::fs::is_in_use;

use super::Retention;
use crate::files::FoundSegment;
use crate::files::zone::{self, ZONE_ERROR_MICROS_MAX};
use crate::local::is_protected;

/// Rounds are half the shortest `recordDeleteAfter` apart, within these bounds.
const ROUND_MIN: Duration = Duration::from_secs(1);
const ROUND_MAX: Duration = Duration::from_secs(30 * 60);

/// The first round waits, so that a returning node first learns whether the cluster's retention has been raised.
const FIRST_ROUND_WITHIN: Duration = Duration::from_secs(10);

/// How much earlier than the node's start a segment can be dated, by a rounded name or an initial burst.
const BACKDATING_MAX: Duration = Duration::from_secs(10);

/// The keys that allow a deletion which earlier releases did not make.
const WHEN_OFF: &str = "recordDeleteWhenOff";
const THROUGH_LINKS: &str = "recordDeleteThroughLinks";

/// The expired segments that one round kept, by the key that would delete them. Each has a count and an example.
pub(crate) type KeptSegments = BTreeMap<&'static str, (u64, String)>;

impl Retention {
    /// Runs until the node stops. `reconfigured` reschedules the next round.
    pub(crate) async fn clean_disks(self: Arc<Self>, mut reconfigured: watch::Receiver<()>) {
        let started = Instant::now();
        let (mut last, mut longest, mut reported) = (started, FIRST_ROUND_WITHIN, KeptSegments::new());
        loop {
            let shortest = self.files.config.load().paths.records().filter_map(|(_, record)| record.delete_after).min();
            let pause = shortest.map_or(longest, |shortest| (shortest / 2).clamp(ROUND_MIN, longest));
            if timeout_at(last + pause, reconfigured.changed()).await.is_ok() && Instant::now() < last + pause {
                // Looking at all paths after each of many changes would cost more than the changes do.
                tokio::time::sleep(ROUND_MIN).await;
                continue;
            }
            let cleaner = self.clone();
            let round = tokio::task::spawn_blocking(move || cleaner.clean(SystemTime::now(), started.elapsed()));
            // A panic has been logged.
            let kept = round.await.unwrap_or_default();
            for (key, (segments, example)) in kept.iter().filter(|(key, _)| !reported.contains_key(*key)) {
                let cause = if *key == WHEN_OFF { "their path has `record: no`" } else { "their folder is a link" };
                warn!(
                    segments,
                    example,
                    "recordings older than `recordDeleteAfter` are kept because {cause}: set `{key}: yes` to delete \
                     them, or `recordDeleteAfter: 0s` to keep them"
                );
            }
            (last, longest, reported) = (Instant::now(), ROUND_MAX, kept);
        }
    }

    /// Runs one round, `uptime` after the node started. Blocks.
    pub(crate) fn clean(&self, now: SystemTime, uptime: Duration) -> KeptSegments {
        let (config, mut first_failure, mut kept) = (self.files.config.load_full(), None, KeptSegments::new());
        let begun = std::time::Instant::now();
        self.files.visit_all(&config, |path, mut segment| {
            let Some(settings) = config.path(&path).map(|(_, path)| &path.record) else { return };
            let Some(after) = settings.delete_after.or(settings.ignored_delete_after) else { return };
            let Ok(template) = &settings.template else { return };
            if settings.uses_capture_time && segment.date_by_last_write().is_err() {
                return;
            }
            // No time zone can make a much younger segment expire.
            if self.age(&segment, now, uptime) + Duration::from_micros(ZONE_ERROR_MICROS_MAX as u64) < after {
                return;
            }
            if !settings.uses_capture_time {
                zone::correct(template, &mut segment);
            }
            if self.age(&segment, now, uptime) < after || self.files.is_open(&segment.file) {
                return;
            }
            let FoundSegment { file, is_linked, .. } = segment;
            if is_protected(&file) {
                return;
            }
            let is_protected_link = is_linked && !settings.deletes_through_links;
            let missing_key = settings.ignored_delete_after.map(|_| WHEN_OFF);
            if let Some(key) = missing_key.or(is_protected_link.then_some(THROUGH_LINKS)) {
                kept.entry(key).or_insert((0, file)).0 += 1;
                return;
            }
            if !self.confirm_safe(settings, &path, &file).unwrap_or(false) {
                return;
            }
            match self.files.remove(template, &file) {
                Ok(()) => {
                    self.metrics.expired.inc();
                    debug!(%path, file, "expired segment deleted");
                }
                // Another node that shares the folder was faster.
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                // A player has it open. The next round tries again.
                Err(error) if is_in_use(&error) => debug!(%path, file, "expired segment is in use"),
                Err(error) => {
                    self.metrics.errors.inc();
                    first_failure.get_or_insert((file, error));
                }
            }
        });
        self.files.index.forget_unvisited(begun);
        if let Some((file, error)) = first_failure {
            warn!("cannot delete expired recordings: {file}: {error}: let this node's user write its folder");
        }
        kept
    }

    /// A segment that this process recorded before its clock was set forward looks old, but cannot be older than the
    /// process.
    fn age(&self, segment: &FoundSegment, now: SystemTime, uptime: Duration) -> Duration {
        let start = from_unix_micros(segment.start.unix_micros());
        let age = now.duration_since(start).unwrap_or_default();
        let since_boot = (start + BACKDATING_MAX).duration_since(self.started);
        let is_own = since_boot.is_ok_and(|since| since <= uptime + BACKDATING_MAX);
        if is_own { age.min(uptime + BACKDATING_MAX) } else { age }
    }
}
