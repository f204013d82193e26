//! `weft-chaos load`: publish, read, measure.

mod capacity;
mod cases;
mod endpoint;
mod outcome;
mod print;
mod ramp;
mod report;
mod scenario;
mod server;

pub use crate::sys::sampler::{ProcessSample, ProcessSampler};
pub use endpoint::{EndpointReport, HopLatency};
pub use outcome::{Percentiles, ReaderTotals};
pub use report::{Latency, Report, StallReport};

use std::process::ExitCode;
use std::thread;
use std::time::Duration;

use crate::baseline;
use crate::cli::{LoadArgs, Scenario};
use crate::probe::ProbeError;
use crate::probe::clock::{now_ns, process_cpu};
use crate::probe::publisher::{self, Publishers};
use crate::probe::reader::{Measurements, ReaderCounts, ReaderThread};
use ramp::ReaderRamp;

/// Time for in-flight media to arrive after the window closes.
const GRACE: Duration = Duration::from_secs(1);
/// Readers join after one GOP plus this delay, when the server's stream buffer is full and its memory use is stable.
const SETTLE: Duration = Duration::from_millis(1_500);
const JOIN_LATENESS_MAX: Duration = Duration::from_secs(60);
const BASELINE_DURATION: Duration = Duration::from_secs(4);
/// Each endpoint needs 200 KB of statistics per reader thread.
const ENDPOINTS_MAX: usize = 64;

/// An error that prevents a load test from producing a report.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum LoadError {
    /// The command-line arguments are invalid.
    #[error("{0}")]
    Usage(String),
    /// A publisher or all readers failed.
    #[error(transparent)]
    Probe(#[from] ProbeError),
}

/// Runs the command and prints its report or error.
pub fn main(args: &LoadArgs) -> ExitCode {
    let mut args = args.clone();
    let applied = args.access.apply(args.read.iter_mut().chain([&mut args.publish]));
    match applied.map_err(LoadError::Usage).and_then(|()| run_and_print(&args)) {
        Ok(has_passed) => ExitCode::from(u8::from(!has_passed)),
        Err(error) => {
            print::print_error(&error.to_string());
            ExitCode::from(if matches!(error, LoadError::Usage(_)) { 2 } else { 3 })
        }
    }
}

/// Returns whether all checks passed.
fn run_and_print(args: &LoadArgs) -> Result<bool, LoadError> {
    args.check_scenario().map_err(LoadError::Usage)?;
    if args.comparison.scenario == Some(Scenario::Capacity) {
        let report = capacity::measure(args)?;
        print::print(&report, args.json, capacity::text, &[]);
        return Ok(report.has_results());
    }
    if let Some(scenario) = args.comparison.scenario {
        let comparison = scenario::compare(scenario, args)?;
        print::print(&comparison, args.json, print::comparison_table, &comparison.failures);
        return Ok(comparison.failures.is_empty());
    }
    let report = run(args)?;
    print::print(&report, args.json, print::table, &report.failures);
    Ok(report.failures.is_empty())
}

/// A sample of all counters at one point in time.
#[derive(Clone, Copy, Debug)]
struct Snapshot {
    at_ns: u64,
    counts: ReaderCounts,
    sent: u64,
    server: Option<ProcessSample>,
    own_cpu: Duration,
    reader_cpu: Duration,
}

/// The publishers, readers and sampler of a running load test.
struct LoadRun {
    publishers: Option<Publishers>,
    readers: Vec<ReaderThread>,
    sampler: Option<ProcessSampler>,
    quiet: bool,
}

impl LoadRun {
    /// Starts the reader threads, without readers.
    fn new(args: &LoadArgs) -> Result<Self, LoadError> {
        if args.endpoints().len() > ENDPOINTS_MAX {
            return Err(LoadError::Usage(format!("more than {ENDPOINTS_MAX} URLs to read from")));
        }
        if args.publishers > 10_000 || args.gop.is_zero() || args.duration.is_zero() {
            let limits = "--publishers must be at most 10000; --gop and --duration must not be 0";
            return Err(LoadError::Usage(limits.into()));
        }
        let wrong_pid = |error| LoadError::Usage(format!("cannot inspect the server process: {error}"));
        let sampler = (!args.pid.is_empty()).then(|| ProcessSampler::new(&args.pid)).transpose().map_err(wrong_pid)?;
        let readers = (0..args.read_threads).map(|_| ReaderThread::start(args.late, args.endpoints().len()));
        Ok(Self { publishers: None, readers: readers.collect::<Result<_, _>>()?, sampler, quiet: args.quiet })
    }

    /// Starts the publishers, and waits until the server's buffers are full.
    fn publish(&mut self, args: &LoadArgs) -> Result<(), ProbeError> {
        if args.publishers == 0 {
            return Ok(());
        }
        self.publishers = Some(Publishers::start(&publisher::PublisherConfig {
            urls: (0..args.publishers).map(|index| args.publish_url(index)).collect(),
            transport: args.transport,
            bitrate: args.bitrate,
            fps: args.fps,
            group: args.gop,
            audio: args.with_audio(),
        })?);
        let settle = if args.publishers > 1 { args.gop * 2 } else { args.gop } + SETTLE;
        self.wait("settle", settle, || Some(String::new()));
        Ok(())
    }

    /// Adds `args.readers` readers, and returns those that failed. None begins over `lateness_max` behind the schedule.
    fn join(&self, args: &LoadArgs, lateness_max: Duration) -> Vec<(u16, ProbeError)> {
        let ramp = ReaderRamp::start(args, &self.readers);
        let planned = Duration::from_secs_f64(f64::from(args.readers) / args.join_rate);
        self.wait("join", planned + lateness_max, || ramp.progress());
        ramp.finish()
    }

    /// Measures for `args.duration` after the warm-up, and returns the counters at the start and at the end.
    fn measure(&self, args: &LoadArgs) -> (Snapshot, Snapshot) {
        self.wait("warm up", args.warmup, || Some(String::new()));
        self.readers.iter().for_each(|reader| reader.measure(true));
        let begin = self.snapshot();
        self.wait("measure", args.duration, || Some(String::new()));
        let end = self.snapshot();
        self.readers.iter().for_each(|reader| reader.measure(false));
        (begin, end)
    }

    fn snapshot(&self) -> Snapshot {
        Snapshot {
            at_ns: now_ns(),
            counts: self.readers.iter().map(ReaderThread::counts).fold(ReaderCounts::default(), |sum, one| sum + one),
            sent: self.publishers.as_ref().map_or(0, Publishers::sent_total),
            server: self.sampler.as_ref().and_then(|sampler| sampler.sample().ok()),
            own_cpu: process_cpu(),
            reader_cpu: self.readers.iter().map(ReaderThread::cpu).sum(),
        }
    }

    /// Waits until `done` returns `None` or `time` has elapsed, printing a progress line every second.
    fn wait(&self, phase: &str, time: Duration, mut done: impl FnMut() -> Option<String>) {
        let end_ns = now_ns() + time.as_nanos() as u64;
        let mut before = self.snapshot();
        loop {
            let left_ns = end_ns.saturating_sub(now_ns());
            let step_ns = left_ns.min((before.at_ns + 1_000_000_000).saturating_sub(now_ns())).min(50_000_000);
            thread::sleep(Duration::from_nanos(step_ns));
            let now = now_ns();
            let note = done();
            if now >= before.at_ns + 1_000_000_000 {
                let snapshot = self.snapshot();
                if !self.quiet {
                    print::progress(phase, &before, &snapshot, note.as_deref().unwrap_or_default());
                }
                before = snapshot;
            }
            if now >= end_ns || note.is_none() {
                return;
            }
        }
    }
}

/// Runs the load test and returns its report.
pub fn run(args: &LoadArgs) -> Result<Report, LoadError> {
    let mut running = LoadRun::new(args)?;
    let idle = running.snapshot();
    running.publish(args)?;
    let alone = running.snapshot();

    let join_failures = running.join(args, JOIN_LATENESS_MAX);
    if args.readers > 0 && join_failures.len() == args.readers as usize {
        let first = join_failures.into_iter().next();
        return Err(first.map_or(LoadError::Usage("no reader".into()), |(_, error)| LoadError::Probe(error)));
    }
    let (begin, end) = running.measure(args);

    let sent: Vec<u32> = match &running.publishers {
        Some(publishers) => (0..args.publishers as usize).map(|index| publishers.sent(index)).collect(),
        None => Vec::new(),
    };
    running.wait("drain", GRACE, || Some(String::new()));
    let measurements: Vec<Measurements> = running.readers.drain(..).filter_map(ReaderThread::stop).collect();
    let publish_failures = running.publishers.take().map(|publishers| publishers.failures()).unwrap_or_default();
    let total = ReaderTotals::of(&measurements, &sent);
    let endpoints: Vec<ReaderTotals> =
        (0..args.endpoints().len()).map(|endpoint| ReaderTotals::of_endpoint(&measurements, &sent, endpoint)).collect();
    drop(measurements);

    let bare = match args.bare && args.readers > 0 {
        true => vec![
            baseline::measure(&baseline_config(args, None))?,
            baseline::measure(&baseline_config(args, Some(args.fps)))?,
        ],
        false => Vec::new(),
    };
    let snapshots = report::Snapshots { idle, alone, begin, end };
    let outcome = report::Outcome { total, endpoints, refused: join_failures, publishers: publish_failures };
    Ok(Report::new(args, &snapshots, &outcome, bare))
}

fn baseline_config(args: &LoadArgs, fps: Option<u32>) -> baseline::BaselineConfig {
    baseline::BaselineConfig {
        transport: args.read_transport(),
        sockets: args.readers,
        frame_bytes: (args.bitrate / 8 / u64::from(args.fps)) as usize,
        fps,
        duration: BASELINE_DURATION,
        read_threads: args.read_threads,
    }
}
