//! Runs many seeds, and verifies that deliberately broken invariants are detected.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use parking_lot::Mutex;

use super::checker::Coverage;
use super::world::{Options, Report, run};
use crate::failpoints::{NO_DEMOTION, NO_FENCING, NO_INCARNATION_CHECK};

/// The default number of seeds.
const SEEDS: u64 = 1000;

/// Events that must occur in at least one run for the coverage to be meaningful.
const REQUIRED_COVERAGE: &[&str] = &[
    "all killed at once",
    "degraded networks",
    "bridges",
    "claims granted",
    "claims refused",
    "claims without quorum",
    "clock jumps",
    "rejoins",
    "configurations",
    "cut links",
    "deaths",
    "deaths with a plan",
    "edges restarted without an uplink",
    "joins behind NAT",
    "nodes behind NAT",
    "thin lines",
    "uplinks cut",
    "false alarms",
    "founders killed after bootstrap",
    "founders killed during bootstrap",
    "frames",
    "frames fenced off",
    "full disks",
    "isolations",
    "kills",
    "kills that lost writes",
    "leaders killed",
    "late verdicts",
    "leadership handed over",
    "join responses repeated",
    "machines replaced",
    "tokens used twice",
    "guest connections",
    "rejoins under an unknown leader",
    "one-way partitions",
    "paths assigned",
    "paths reclaimed",
    "processes stopped",
    "promotions",
    "publishers refused here",
    "publishers replaced",
    "publishers replaced here",
    "reader holds expired",
    "reads",
    "releases",
    "removals",
    "restarts within 100 ms",
    "slow disks",
    "snapshots",
    "snapshots installed",
    "splits",
    "standbys",
    "takeover: claims for standbys",
    "takeover: demotions",
    "takeover: failbacks",
    "takeover: handovers",
    "takeover: promotions",
    "takeover: reclaims",
    "takeover: registrations withdrawn",
    "takeover: registrations",
];

/// Runs seeds on all cores, stopping at the first violation.
fn seeds(from: u64, count: u64, options: Options) -> Result<Coverage, (u64, Vec<String>)> {
    let next = AtomicU64::new(from);
    let coverage = Mutex::new(Coverage::new());
    let failure = Mutex::new(None);
    let work = || {
        while failure.lock().is_none() {
            let seed = next.fetch_add(1, Ordering::Relaxed);
            if seed >= from + count {
                break;
            }
            let report = run(seed, options);
            if !report.violations.is_empty() {
                *failure.lock() = Some((seed, report.violations));
                break;
            }
            let mut all = coverage.lock();
            report.coverage.into_iter().for_each(|(what, times)| *all.entry(what).or_default() += times);
        }
    };
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    std::thread::scope(|scope| (0..cores).for_each(|_| drop(scope.spawn(work))));
    failure.into_inner().map_or(Ok(coverage.into_inner()), Err)
}

fn number(name: &str) -> Option<u64> {
    std::env::var(name).ok()?.parse().ok()
}

#[test]
#[expect(clippy::print_stdout, reason = "prints the coverage report")]
fn invariants_hold_under_all_faults() {
    if let Some(seed) = number("WEFT_SEED") {
        let filter = tracing_subscriber::EnvFilter::from_default_env();
        tracing_subscriber::fmt().with_env_filter(filter).without_time().init();
        let report = run(seed, Options { verbose: true, ..Options::default() });
        panic!("seed {seed}: {:#?}", report.violations);
    }
    let (from, count) = (number("WEFT_FIRST_SEED").unwrap_or(0), number("WEFT_SEEDS").unwrap_or(SEEDS));
    let start = Instant::now();
    let coverage = seeds(from, count, Options::default())
        .unwrap_or_else(|(seed, violations)| panic!("WEFT_SEED={seed} breaks rules: {violations:#?}"));
    println!("{count} seeds in {:.0?}: {coverage:#?}", start.elapsed());
    let missing: Vec<_> = REQUIRED_COVERAGE.iter().filter(|what| !coverage.contains_key(**what)).collect();
    assert!(missing.is_empty(), "never happened: {missing:?}");
}

#[test]
fn same_seed_reproduces_run() {
    let fingerprints = |seed| (run(seed, Options::default()).fingerprint, run(seed, Options::default()).fingerprint);
    for seed in 0..5 {
        let (one, other) = fingerprints(seed);
        assert_eq!(one, other, "seed {seed}");
        assert!(one.1 > 100, "nothing happened: {one:?}");
    }
    assert_ne!(run(1, Options::default()).fingerprint, run(2, Options::default()).fingerprint);
}

/// Runs seeds until the checker reports a violation.
fn first_violations(options: Options, prepare: impl Fn()) -> Vec<String> {
    prepare();
    (0..200)
        .map(|seed| run(seed, options))
        .map(|Report { violations, .. }| violations)
        .find(|found| !found.is_empty())
        .unwrap_or_else(|| panic!("no violation detected in 200 runs"))
}

#[test]
fn detects_missing_fencing() {
    let violations = first_violations(Options::default(), || NO_FENCING.set(true));
    assert!(violations.iter().any(|what| what.contains("a reader took")), "{violations:#?}");
}

#[test]
fn detects_missing_incarnation_check() {
    let violations = first_violations(Options::default(), || NO_INCARNATION_CHECK.set(true));
    assert!(violations.iter().any(|what| what.contains("another process is up")), "{violations:#?}");
}

#[test]
fn detects_missing_demotion() {
    let violations = first_violations(Options::default(), || NO_DEMOTION.set(true));
    assert!(violations.iter().any(|what| what.contains("one publisher is active")), "{violations:#?}");
}

#[test]
fn detects_missing_fsync() {
    let lying = Options { lying_disks: true, ..Options::default() };
    let mut found = BTreeMap::new();
    for violation in first_violations(lying, || {}) {
        *found.entry(violation).or_insert(0) += 1;
    }
    assert!(!found.is_empty());
}
