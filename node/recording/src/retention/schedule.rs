//! Decides when the disks and the second storages are surveyed and cleaned.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::{Instant, sleep};
use tracing::debug;
use weft_cluster::membership::Cluster;
use weft_cluster::ownership::MemberState;
use weft_cluster::task::{BlockingTask, spawn_blocking};
use weft_config::Config;
use weft_config::record::RecordConfig;
use weft_problems::{ProblemCode, SubjectKind};

use super::Retention;
use super::memory::{FOREVER, Tier};
use super::plan::has_same_retention;
use super::redating::UnconfirmedFiles;
use super::storage::{StorageRound, StorageState};
use crate::amount::name_paths;
use crate::local::Reach;

/// Rounds are half the shortest retention apart, within these bounds.
const ROUND_MIN: Duration = Duration::from_secs(1);
const DISK_ROUND_MAX: Duration = Duration::from_secs(30 * 60);
const STORAGE_ROUND_MAX: Duration = Duration::from_secs(10 * 60);

/// The pause between rounds in the storages if no path has a retention there, but deleted paths may remember one.
const IDLE_STORAGE_ROUND: Duration = Duration::from_secs(6 * 3600);

/// The first round waits, so that a returning node first learns the cluster's retention and its time.
const FIRST_ROUND_WITHIN: Duration = Duration::from_secs(10);

/// After a change has made footage expire, there is this long to undo it, or else the pause between two rounds.
const GRACE_MAX: Duration = Duration::from_secs(60);

/// Surveys between rounds take at most this fraction of the time.
const SURVEY_SHARE: u32 = 20;

const HEAR_CLOCKS_EVERY: Duration = Duration::from_secs(10);

/// How long an upload waits for that, which takes two heartbeats on a metered line.
const EDGE_CLOCK_WITHIN: Duration = Duration::from_secs(20);

/// The least time between two searches for footage that nothing deletes, unless the configuration has changed.
const STRAY_SEARCH_EVERY: Duration = Duration::from_secs(60);

/// The times of one tier's rounds.
struct Schedule {
    started: Instant,
    last_round: Option<Instant>,
    pause: Duration,
    not_before: Instant,
    /// A survey is wanted, and may begin at this time.
    wants_survey: bool,
    next_survey: Instant,
    config: Weak<Config>,
}

impl Retention {
    /// Runs until the node stops.
    pub(crate) async fn keep_disks(self: Arc<Self>, cluster: Cluster) {
        let mut schedule = Schedule::new();
        let mut stray_search: Option<(Instant, BlockingTask<()>)> = None;
        loop {
            let config = self.files.config.load_full();
            let is_changed = schedule.follow(&config, |record| record.delete_after, DISK_ROUND_MAX, DISK_ROUND_MAX);
            let needs_survey = self.files.needs_survey.swap(false, Ordering::Relaxed);
            schedule.wants_survey |= is_changed || needs_survey;
            let release = self.take_release(Tier::Disk);
            let deletes = release.is_some() || schedule.is_due() && self.hear_clocks(&cluster, schedule.started).await;
            if deletes || schedule.is_survey_due() {
                let begun = Instant::now();
                // A panic has been logged.
                let is_settled = self.clean_disks(self.timekeeper.read(), deletes, release).await.unwrap_or(true);
                let is_wanted = |(at, search): &(Instant, BlockingTask<()>)| {
                    search.is_finished() && (!deletes || at.elapsed() > STRAY_SEARCH_EVERY)
                };
                if stray_search.as_ref().is_none_or(is_wanted) {
                    let retention = self.clone();
                    stray_search = Some((begun, spawn_blocking(move || retention.report_strays())));
                }
                schedule.conclude(begun, deletes, is_settled);
            }
            sleep(ROUND_MIN).await;
        }
    }

    /// Runs until the node stops.
    pub(crate) async fn keep_storages(self: Arc<Self>, cluster: Cluster) {
        let mut schedule = Schedule::new();
        let mut previous = self.files.config.load_full();
        let mut states = BTreeMap::<String, StorageState>::new();
        self.first_survey().await;
        loop {
            let removed = self.take_removed(Tier::Storage);
            let revision = self.revision.load(Ordering::Relaxed);
            let config = self.files.config.load_full();
            let buckets = self.buckets.cleaned_here(&cluster);
            let buckets: BTreeMap<_, _> =
                buckets.into_iter().map(|bucket| (bucket.target.identity(), bucket)).collect();
            let after = |record: &RecordConfig| record.upload().and(record.upload_delete_after);
            let has_earlier = buckets.len() > self.buckets.configured().len();
            let idle = if has_earlier { STORAGE_ROUND_MAX } else { IDLE_STORAGE_ROUND };
            if schedule.follow(&config, after, STORAGE_ROUND_MAX, idle) {
                schedule.wants_survey |= !removed.is_empty() || !has_same_retention(&previous.paths, &config.paths);
            }
            self.retain_storages(|place| buckets.contains_key(place));
            states.retain(|place, _| buckets.contains_key(place));
            for (place, bucket) in &buckets {
                let state = states.entry(place.clone()).or_insert_with(|| StorageState::new(previous.clone()));
                state.removed.extend(removed.iter().cloned());
                // A storage that returns gets the notes that it has missed.
                let is_down = bucket.check_up().is_err();
                schedule.wants_survey |= std::mem::replace(&mut state.was_down, is_down) && !is_down;
            }
            let release = self.take_release(Tier::Storage);
            let deletes = release.is_some() || schedule.is_due();
            if !buckets.is_empty() && (deletes || schedule.is_survey_due()) {
                let begun = Instant::now();
                // A bucket tells its time with any response.
                join_all(buckets.values().map(|bucket| bucket.claim())).await;
                let deletes = self.hear_clocks(&cluster, schedule.started).await && deletes;
                let clock = &self.timekeeper.read();
                let rounds = buckets.values().zip(states.values_mut()).map(|(bucket, state)| {
                    StorageRound {
                        retention: &self,
                        bucket,
                        config: &config,
                        revision,
                        clock,
                        release: release.as_ref(),
                        deletes,
                    }
                    .run(state)
                });
                let outcomes = join_all(rounds).await;
                for error in outcomes.iter().filter_map(|outcome| outcome.as_ref().err()) {
                    debug!("a round in the second storage failed: {error}");
                }
                schedule.conclude(begun, deletes, outcomes.iter().flatten().all(|is_settled| *is_settled));
            }
            previous = config;
            sleep(ROUND_MIN).await;
        }
    }

    /// Notices steps of the clock, saves its log, and corrects dates. Runs until the node stops.
    pub(crate) async fn keep_time(self: Arc<Self>, cluster: Cluster) {
        let started = Instant::now();
        let mut heard_at = started;
        let mut unconfirmed = UnconfirmedFiles::default();
        loop {
            sleep(ROUND_MIN).await;
            if heard_at.elapsed() >= HEAR_CLOCKS_EVERY {
                heard_at = Instant::now();
                self.hear_clocks(&cluster, started).await;
            }
            if self.timekeeper.is_due() {
                let retention = self.clone();
                // A panic has been logged.
                let _ = spawn_blocking(move || retention.timekeeper.save()).await;
            }
            let misdated = self.take_misdated(&mut unconfirmed);
            if !misdated.is_empty() {
                let retention = self.clone();
                // A panic has been logged.
                let _ = spawn_blocking(move || retention.redate_all(misdated)).await;
            }
        }
    }

    /// Compares the clock with those of the core nodes and of buckets. Returns `false` while a node that has just
    /// started still waits for them.
    async fn hear_clocks(&self, cluster: &Cluster, started: Instant) -> bool {
        let (offsets, peers) = peer_offsets(cluster).await;
        self.hear(&offsets, peers) || peers == 0 || started.elapsed() >= FIRST_ROUND_WITHIN
    }

    /// Makes an edge compare its clock before an upload. It may have just come back from a start without an uplink.
    pub(crate) async fn check_edge_clock(&self, cluster: &Cluster) {
        let started = Instant::now();
        while cluster.is_edge() && !cluster.query_client().nearest_cores().is_empty() {
            let (offsets, peers) = peer_offsets(cluster).await;
            if self.hear(&offsets, peers) || started.elapsed() >= EDGE_CLOCK_WITHIN {
                return;
            }
            sleep(ROUND_MIN).await;
        }
    }

    fn hear(&self, offsets: &[i64], peers: usize) -> bool {
        let buckets = self.buckets.configured();
        let times: Vec<_> = buckets.iter().filter_map(|bucket| bucket.now()).collect();
        self.timekeeper.hear(offsets, peers + 1, &times)
    }

    /// Reports the footage that lies where the configuration does not record, and that nothing deletes. Blocks.
    fn report_strays(&self) {
        let mut paths = BTreeSet::new();
        self.files.visit(&self.files.places(&self.files.config.load()), Reach::Nearby, |series, segment| {
            let date = segment.start.unix_micros();
            let expires =
                || self.rules_of(series, |rules| rules.at(date).retention.setting.effective_micros() != FOREVER);
            if !series.is_current && !paths.contains(&series.path) && expires() != Some(true) {
                paths.insert(series.path.clone());
            }
        });
        let warning = (!paths.is_empty()).then(|| {
            format!(
                "recordings of {} are left from another name, `recordPath` or `recordFormat`, and nothing deletes them: \
                 `weft recordings` lists and deletes them",
                name_paths(paths.iter())
            )
        });
        let problems = &self.files.problems;
        let remedy = "`weft recordings status` lists the footage";
        problems.set(ProblemCode::FootageUnconfigured, SubjectKind::Node, problems.node(), warning, remedy);
    }
}

impl Schedule {
    fn new() -> Self {
        let now = Instant::now();
        Self {
            started: now,
            last_round: None,
            pause: ROUND_MIN,
            not_before: now,
            wants_survey: true,
            next_survey: now,
            config: Weak::new(),
        }
    }

    /// Adapts the pause to a configuration. Returns whether that is a new one.
    fn follow(
        &mut self,
        config: &Arc<Config>,
        retention: impl Fn(&RecordConfig) -> Option<Duration>,
        longest: Duration,
        idle: Duration,
    ) -> bool {
        let is_new = self.config.as_ptr() != Arc::as_ptr(config);
        if is_new {
            let shortest = config.paths.records().filter_map(|(_, record)| retention(record)).min();
            self.pause = shortest.map_or(idle, |shortest| (shortest / 2).clamp(ROUND_MIN, longest));
            self.config = Arc::downgrade(config);
        }
        is_new
    }

    fn is_due(&self) -> bool {
        let due = self.last_round.map_or(self.started + self.pause.min(FIRST_ROUND_WITHIN), |last| last + self.pause);
        due.max(self.not_before) <= Instant::now()
    }

    fn is_survey_due(&self) -> bool {
        self.wants_survey && self.next_survey <= Instant::now()
    }

    fn conclude(&mut self, begun: Instant, has_deleted: bool, is_settled: bool) {
        let now = Instant::now();
        self.wants_survey = false;
        self.next_survey = now + ((now - begun) * SURVEY_SHARE).min(self.pause);
        if !is_settled {
            self.not_before = now + self.pause.min(GRACE_MAX);
            self.last_round = None;
        } else if has_deleted {
            self.last_round = Some(now);
        }
    }
}

/// Returns how far the clocks of the responding core nodes are ahead, and the number of all other core nodes.
async fn peer_offsets(cluster: &Cluster) -> (Vec<i64>, usize) {
    let nodes = cluster.status().await.map(|status| status.nodes).unwrap_or_default();
    let peers: Vec<_> = nodes.iter().filter(|node| node.id != cluster.id() && node.is_core()).collect();
    let responding = peers.iter().filter(|node| !node.suspect && node.state != MemberState::Down);
    (responding.filter_map(|node| Some(node.link?.offset_micros)).collect(), peers.len())
}
