//! Runs many seeds, and verifies that deliberately broken invariants are detected.

use std::collections::BTreeMap;

use super::checker::Coverage;
use super::world::{Options, Report, run};
use crate::failpoints::{NO_DEMOTION, NO_FENCING, NO_GRANT_GUARD, NO_INCARNATION_CHECK};

/// The number of seeds in one test.
const SEEDS_PER_TEST: u64 = 125;

/// The seeds below this number are the fixed ones.
const FIXED_SEEDS: u64 = 1000;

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
    "disks rolled back",
    "edges cloned",
    "recoveries",
    "upgrades with an edge",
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
    "grants refused",
    "hung disks",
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

/// Runs one seed, and panics if it breaks a rule.
fn checked(seed: u64) -> Coverage {
    let Report { violations, coverage, .. } = run(seed, Options::default());
    assert!(violations.is_empty(), "WEFT_SEED={seed} breaks rules: {violations:#?}");
    coverage
}

fn number(name: &str) -> Option<u64> {
    std::env::var(name).ok()?.parse().ok()
}

macro_rules! fixed_seeds {
    ($($name:ident: $first:literal),*) => {$(
        #[test]
        fn $name() {
            ($first..$first + SEEDS_PER_TEST).for_each(|seed| drop(checked(seed)));
        }
    )*};
}

/// The gate runs the first two; `.config/nextest.toml` puts the others into the long tier.
mod invariants_hold_under_all_faults {
    use super::*;

    fixed_seeds!(from_0: 0, from_125: 125, from_250: 250, from_375: 375);
    fixed_seeds!(from_500: 500, from_625: 625, from_750: 750, from_875: 875);

    /// Runs new seeds on all cores, or those that `WEFT_FIRST_SEED` and `WEFT_SEEDS`, or `WEFT_SEED`, name.
    #[test]
    #[expect(clippy::print_stdout, reason = "prints the seeds")]
    fn drawn_seeds() {
        if let Some(seed) = number("WEFT_SEED") {
            let filter = tracing_subscriber::EnvFilter::from_default_env();
            tracing_subscriber::fmt().with_env_filter(filter).without_time().init();
            let report = run(seed, Options { verbose: true, ..Options::default() });
            panic!("seed {seed}: {:#?}", report.violations);
        }
        let first = number("WEFT_FIRST_SEED").unwrap_or_else(|| FIXED_SEEDS + u64::from(rand::random::<u32>()));
        let count = number("WEFT_SEEDS").unwrap_or(2 * SEEDS_PER_TEST);
        println!("WEFT_FIRST_SEED={first} WEFT_SEEDS={count}");
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        std::thread::scope(|scope| {
            for core in 0..cores {
                let seeds = (first..first + count).skip(core).step_by(cores);
                scope.spawn(move || seeds.for_each(|seed| drop(checked(seed))));
            }
        });
    }
}

#[test]
fn recovery_from_a_slow_disk_keeps_a_new_edge() {
    checked(3_754_534_343);
}

#[test]
fn every_fault_and_outcome_occurs() {
    let mut missing = REQUIRED_COVERAGE.to_vec();
    for seed in 0..number("WEFT_SEEDS").unwrap_or(FIXED_SEEDS) {
        let coverage = checked(seed);
        missing.retain(|what| !coverage.contains_key(*what));
        if missing.is_empty() {
            return;
        }
    }
    panic!("never happened: {missing:?}");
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
fn detects_missing_guard_for_grants() {
    let violations = first_violations(Options::default(), || NO_GRANT_GUARD.set(true));
    assert!(violations.iter().any(|what| what.contains("which is another node's")), "{violations:#?}");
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
