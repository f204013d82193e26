//! `weft-chaos load --scenario capacity`: adds viewers in steps, until they lose frames or get them late.

mod plot;
mod search;

use std::fmt::Display;
use std::time::Duration;

use serde::Serialize;

pub(super) use self::plot::text;
use self::search::{CapacityLimit, CapacitySearch, CapacityStep, NextStep};
use super::cases::LoadCase;
use super::server::{Contender, LocalServers, ViewerAdmission};
use super::{LoadError, LoadRun, print};
use crate::cli::{LoadArgs, Scenario};
use crate::probe::ProbeError;
use crate::probe::reader::{EndpointMeter, ReaderThread};
use crate::sys::{cores, process};

/// The new viewers of a step join within this time, or faster if `--join-rate` says so.
const JOIN_TIME: Duration = Duration::from_secs(3);

/// A viewer that has not begun to join this much later counts as refused.
const JOIN_LATENESS_MAX: Duration = Duration::from_secs(10);

/// The result of the scenario, and the structure of its `--json` output.
#[derive(Debug, Serialize)]
pub(super) struct CapacityReport {
    rows: Vec<CapacityRow>,
}

/// The capacity of one server for one protocol.
#[derive(Debug, Serialize)]
struct CapacityRow {
    case: String,
    server: String,
    /// The most viewers that were served well.
    viewers: u32,
    /// The fewest viewers above that which were tried. The capacity lies below it.
    tried: Option<u32>,
    limit: CapacityLimit,
    /// The last error of a server, a publisher or a viewer.
    error: Option<String>,
    steps: Vec<CapacityStep>,
}

impl CapacityReport {
    /// Whether any server has served a viewer.
    pub(super) fn has_results(&self) -> bool {
        self.rows.iter().any(|row| row.viewers > 0)
    }
}

/// Measures the server at `--read`, or else each program for each protocol. A server that fails gets a row too.
pub(super) fn measure(args: &LoadArgs) -> Result<CapacityReport, LoadError> {
    let allowed = cores::allowed().map_err(cores_error)?;
    process::catch_interrupts();
    if let Some(url) = args.read.first() {
        let mut row = CapacityRow::announce(url.to_string(), url.authority.clone(), args.quiet);
        let generator = CapacityGenerator::new(args.clone(), allowed.len())?;
        generator.search(&mut row, args.quiet).stop();
        return Ok(CapacityReport { rows: vec![row] });
    }
    let others = args.comparison.against.iter().map(|program| Contender::other(program));
    let contenders: Vec<_> = [Contender::weft(args.comparison.weft.as_deref())].into_iter().chain(others).collect();
    let mut rows = Vec::new();
    for case in LoadCase::select(Scenario::Capacity, &args.comparison.case).map_err(LoadError::Usage)? {
        let contenders = if case.setup.is_compared() { &contenders[..] } else { &contenders[..1] };
        for contender in (0..args.comparison.rounds).flat_map(|_| contenders).take_while(|_| !process::is_interrupted())
        {
            rows.push(measure_program(contender, &case, args, &allowed)?);
        }
    }
    Ok(CapacityReport { rows })
}

/// The server gets the last of the `allowed` cores, and the generator the others, if there are any.
fn measure_program(
    contender: &Contender,
    case: &LoadCase,
    args: &LoadArgs,
    allowed: &[usize],
) -> Result<CapacityRow, LoadError> {
    let last = allowed.len() - 1;
    let generator_cores = &allowed[..last.max(1)];
    let mut row = CapacityRow::announce(case.name.into(), contender.name.clone(), args.quiet);
    cores::restrict_to(&allowed[last..]).map_err(cores_error)?;
    let started = LocalServers::start(contender, case.setup, ViewerAdmission::Measured);
    cores::restrict_to(generator_cores).map_err(cores_error)?;
    let mut servers = match started {
        Ok(servers) => servers,
        Err(error) => return Ok(CapacityRow { error: Some(error.to_string()), ..row }),
    };
    let aimed = LoadArgs { read_transport: Some(case.setup.transport()), ..servers.aim(args) };
    let generator = match CapacityGenerator::new(aimed, generator_cores.len()) {
        Ok(generator) => generator.search(&mut row, args.quiet),
        Err(error) => return Ok(CapacityRow { error: Some(error.to_string()), ..row }),
    };
    if !servers.are_running() && !process::is_interrupted() {
        row.limit = CapacityLimit::Error;
        row.error = Some("the server has ended".to_owned());
    }
    // Without a server, the viewers leave at once.
    drop(servers);
    generator.stop();
    Ok(row)
}

fn cores_error(error: impl Display) -> LoadError {
    LoadError::Usage(format!("cannot choose the cores: {error}"))
}

impl CapacityRow {
    /// Starts a row that has no result yet.
    fn announce(case: String, server: String, is_quiet: bool) -> Self {
        if !is_quiet {
            print::announce(&format!("{case}: {server}"));
        }
        Self { case, server, viewers: 0, tried: None, limit: CapacityLimit::Error, error: None, steps: Vec::new() }
    }
}

/// The publisher and the viewers of one search.
struct CapacityGenerator {
    run: LoadRun,
    args: LoadArgs,
    /// The number of cores that it runs on.
    cores: usize,
    /// The viewers that earlier steps have seen disconnected.
    ended: u64,
}

impl CapacityGenerator {
    fn new(args: LoadArgs, cores: usize) -> Result<Self, LoadError> {
        let args = LoadArgs { quiet: true, ..args };
        Ok(Self { run: LoadRun::new(&args)?, args, cores, ended: 0 })
    }

    /// Runs the steps, and fills in the row. The viewers stay connected.
    fn search(mut self, row: &mut CapacityRow, is_quiet: bool) -> Self {
        let mut search = CapacitySearch::new(self.args.max_latency, self.args.comparison.viewers_max);
        row.error = self.run.publish(&self.args).err().map(|error| error.to_string());
        while let Some(publishers) = &self.run.publishers {
            let interrupt = process::is_interrupted().then(|| "interrupted".to_owned());
            if let Some(failure) = interrupt.or_else(|| publishers.failures().pop()) {
                row.error = Some(failure);
                break;
            }
            let asked = match search.next_step() {
                NextStep::Measure(asked) => asked,
                NextStep::End(limit) => {
                    row.limit = limit;
                    break;
                }
            };
            let refused = self.join(asked - search.viewers());
            row.error = refused.first().map(|(_, error)| error.to_string()).or(row.error.take());
            let step = self.measure_step(asked, asked - refused.len() as u32);
            if !is_quiet {
                print::announce(&plot::step_line(&step));
            }
            search.steps.push(step);
        }
        row.viewers = search.capacity();
        row.tried = search.steps.iter().map(|step| step.asked).filter(|asked| *asked > row.viewers).min();
        row.steps = search.steps;
        self
    }

    fn stop(self) {
        self.run.readers.into_iter().for_each(|reader| drop(reader.stop()));
    }

    /// Adds viewers, and returns those that failed.
    fn join(&self, readers: u32) -> Vec<(u16, ProbeError)> {
        let join_rate = self.args.join_rate.max(f64::from(readers) / JOIN_TIME.as_secs_f64());
        self.run.join(&LoadArgs { readers, join_rate, ..self.args.clone() }, JOIN_LATENESS_MAX)
    }

    fn measure_step(&mut self, asked: u32, viewers: u32) -> CapacityStep {
        let Self { run, args, cores, ended } = self;
        let (begin, end) = run.measure(args);
        let mut latency = EndpointMeter::new(0).latency;
        let mut starved = 0;
        for sample in run.readers.iter().filter_map(ReaderThread::take_sample) {
            sample.latency.iter().for_each(|histogram| latency += histogram);
            starved += sample.starved as u64;
        }
        let percent = |cpu: Duration| cpu.as_nanos() as f64 * 100.0 / (end.at_ns - begin.at_ns) as f64;
        let server = begin.server.zip(end.server);
        let of_cores = percent(end.own_cpu - begin.own_cpu) / *cores as f64;
        let of_threads = percent(end.reader_cpu.saturating_sub(begin.reader_cpu)) / run.readers.len() as f64;
        CapacityStep {
            asked,
            viewers,
            latency_p50_ms: latency.value_at_quantile(0.5) as f64 / 1e3,
            latency_p99_ms: latency.value_at_quantile(0.99) as f64 / 1e3,
            units_lost: end.counts.lost - begin.counts.lost,
            viewers_without_video: starved + end.counts.ended - std::mem::replace(ended, end.counts.ended),
            server_cpu_percent: server.map(|(begin, end)| percent(end.cpu.saturating_sub(begin.cpu))),
            server_resident_mb: server.map(|(_, end)| end.rss as f64 / 1e6),
            generator_cpu_percent: of_cores.max(of_threads),
        }
    }
}
