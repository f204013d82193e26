//! The `run`, `suite`, `drill`, `validate` and `list` commands.

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, Subcommand};

use super::drill::command::DrillArgs;
use super::run::{RunOptions, run};
use super::schema::{Experiment, Time};
use super::suite::Suite;
use super::target::TargetSpec;
use super::{Result, guardian, library, schedule};
use crate::access::AccessArgs;
use crate::report::journal::{Journal, RunStatus};
use crate::report::terminal::{self, print, print_error};
use crate::report::{self, table};
use crate::sys::process;

const FAILED: u8 = 1;
const USAGE: u8 = 2;
const NOT_RUN: u8 = 3;

/// Subcommands for chaos experiments.
#[derive(Debug, Subcommand)]
pub enum ExperimentCommand {
    /// Run experiments once each, and write a journal and a report for each.
    ///
    /// Exit codes: 0 passed, 1 failed or aborted, 2 usage error or invalid file, 3 not run or interrupted.
    #[command(mut_arg("files", |files| files.required(true)))]
    Run(Box<RunArgs>),
    /// Run experiments repeatedly and write a summary table. Defaults to all built-in ones not labelled suite=long.
    ///
    /// When restarted with the same --out, only the missing runs are executed. Exit codes are the same as for `run`.
    Suite(Box<SuiteArgs>),
    /// Administer a new local cluster at random, with faults, and check what clients get after each step.
    ///
    /// A failure is reduced to few steps, which are printed and saved. Exit codes are the same as for `run`.
    Drill(Box<DrillArgs>),
    /// Check experiment files without running them.
    #[command(mut_arg("files", |files| files.required(true)))]
    Validate(ExperimentChoice),
    /// List experiments with their descriptions. Defaults to the built-in library.
    List(ExperimentChoice),
    /// Clean up after the tool exits. Started automatically.
    #[command(hide = true)]
    Guardian,
}

/// Selects experiments by file, name or label.
#[derive(Debug, Args)]
pub struct ExperimentChoice {
    /// YAML files, folders of YAML files, or names of built-in experiments.
    #[arg(value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Only experiments with this label, such as suite=short.
    #[arg(long, value_name = "KEY=VALUE")]
    label: Vec<String>,
}

/// Arguments of `weft-chaos run`.
#[derive(Debug, Args)]
pub struct RunArgs {
    #[command(flatten)]
    choice: ExperimentChoice,
    /// Random seed for timing, node selection and packet faults. Overrides the seed in the file.
    #[arg(long)]
    seed: Option<u64>,
    /// How long repeating steps continue. Overrides their `until`.
    #[arg(long, value_name = "TIME", value_parser = |text: &str| Time::try_from(text.to_owned()).map(|time| time.0))]
    until: Option<Duration>,
    /// Print the schedule without running anything.
    #[arg(long)]
    dry_run: bool,
    /// The folder for journals and reports.
    #[arg(long, value_name = "FOLDER", default_value = "chaos-results")]
    out: PathBuf,
    /// Do not print progress.
    #[arg(long, short)]
    quiet: bool,
    #[command(flatten)]
    target: TargetArgs,
    #[command(flatten)]
    access: AccessArgs,
}

/// Arguments of `weft-chaos suite`.
#[derive(Debug, Args)]
pub struct SuiteArgs {
    /// Runs of each experiment [default: its `runs`, or 10]
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    runs: Option<u32>,
    /// Number of local clusters to run in parallel.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..=32), conflicts_with = "existing")]
    jobs: u8,
    #[command(flatten)]
    run: RunArgs,
}

#[derive(Debug, Args)]
#[command(next_help_heading = "Target (default: local processes started by the tool)")]
struct TargetArgs {
    /// The server binary to start [default: weft next to this program, or in PATH]
    #[arg(long, value_name = "PROGRAM", conflicts_with = "existing")]
    weft: Option<PathBuf>,
    /// The server binary that replaces it after a kill or restart.
    #[arg(long, value_name = "PROGRAM", conflicts_with = "existing")]
    upgrade_to: Option<PathBuf>,
    /// Give each node a network namespace, for sites behind NAT and faults in the kernel. Needs root, ip, nft and tc.
    #[arg(long, conflicts_with = "existing")]
    namespaces: bool,
    /// A running Compose project. Repeat to spread a suite's runs over several projects.
    #[arg(long, value_name = "PROJECT", group = "existing")]
    compose: Vec<String>,
    /// The pods in this namespace of kubectl's current context.
    #[arg(long, value_name = "NAMESPACE", group = "existing")]
    kubernetes: Option<String>,
    /// Label selector for the pods.
    #[arg(long, value_name = "LABELS", default_value = "app.kubernetes.io/name=weft", requires = "kubernetes")]
    pods: String,
    /// API URL of an existing cluster. Give one node, or repeat for every node.
    #[arg(long, value_name = "URL", group = "existing")]
    api: Vec<String>,
}

impl ExperimentCommand {
    /// Runs the command and prints its results.
    pub fn execute(&self) -> ExitCode {
        let code = match self {
            Self::Run(args) => args.run_each(),
            Self::Suite(args) => args.run_suite(),
            Self::Drill(args) => args.run_all().map(|journals| exit_code(journals.iter(), Journal::has_passed)),
            Self::Validate(choice) => choice.print_each(|experiment| {
                schedule::plan(&experiment.method, experiment.seed)
                    .map(|_| format!("{} is valid", experiment.metadata.name))
            }),
            Self::List(choice) => choice.print_each(|experiment| Ok(terminal::listing(&experiment.metadata))),
            Self::Guardian => {
                guardian::main();
                Ok(0)
            }
        };
        code.inspect_err(|error| print_error(&format!("weft-chaos: {error}"))).unwrap_or(USAGE).into()
    }
}

impl ExperimentChoice {
    fn load(&self) -> Result<Vec<Experiment>> {
        let mut experiments = library::load(&self.files)?;
        experiments.retain(|experiment| self.label.iter().all(|label| has_label(experiment, label)));
        if experiments.is_empty() { Err("no experiment matches".into()) } else { Ok(experiments) }
    }

    fn print_each(&self, describe: impl Fn(&Experiment) -> Result<String>) -> Result<u8> {
        self.load()?.iter().try_for_each(|experiment| describe(experiment).map(|text| print(&text))).map(|()| 0)
    }
}

fn has_label(experiment: &Experiment, label: &str) -> bool {
    experiment.metadata.labels.iter().any(|(key, value)| label.split_once('=') == Some((key, value)))
}

impl RunArgs {
    /// Loads the experiments and applies the command-line overrides.
    fn load(&self) -> Result<Vec<Experiment>> {
        let mut experiments = self.choice.load()?;
        for experiment in &mut experiments {
            experiment.seed = self.seed.unwrap_or(experiment.seed);
            for (index, step) in experiment.method.iter_mut().enumerate() {
                if let Some(until) = step.until.and(self.until) {
                    step.until = Some(Time(until));
                    let written = experiment.source.pointer_mut(&format!("/method/{index}/until"));
                    written.into_iter().for_each(|written| *written = format!("{until:?}").into());
                }
            }
        }
        Ok(experiments)
    }

    /// Checks the credentials and the output folder up front, so that a long run is not wasted.
    fn prepare(&self) -> Result<()> {
        process::catch_interrupts();
        self.access.apply(std::iter::empty())?;
        std::fs::create_dir_all(&self.out).map_err(|error| format!("{}: {error}", self.out.display()))
    }

    fn progress(&self) -> fn(&str) {
        if self.quiet { |_| {} } else { print_error }
    }

    fn run_each(&self) -> Result<u8> {
        let (experiments, target, mut journals) = (self.load()?, &self.target.specs(1)[0], Vec::new());
        if self.dry_run {
            return print_schedules(&experiments, target);
        }
        self.prepare()?;
        for experiment in experiments.iter().take_while(|_| !process::is_interrupted()) {
            let (name, seed, progress) = (&experiment.metadata.name, experiment.seed, self.progress());
            progress(&format!("{name} on {}, seed {seed}", target.kind()));
            let journal = run(experiment, &RunOptions { target, access: &self.access, seed, progress });
            terminal::results(&journal).iter().for_each(|line| print(line));
            let saved = report::save(&journal, &self.out.join(name));
            if let Ok(page) = &saved {
                print(&format!("report: {}", page.display()));
            }
            // The verdict is the last line, even if the report could not be saved.
            print(&terminal::verdict(&journal));
            saved?;
            journals.push(journal);
        }
        Ok(exit_code(journals.iter(), Journal::has_passed))
    }
}

impl SuiteArgs {
    fn run_suite(&self) -> Result<u8> {
        let RunArgs { choice, access, out, .. } = &self.run;
        let (mut experiments, targets) = (self.run.load()?, self.run.target.specs(self.jobs));
        if choice.files.is_empty() && choice.label.is_empty() {
            experiments.retain(|experiment| !has_label(experiment, "suite=long"));
        }
        if self.run.dry_run {
            return print_schedules(&experiments, &targets[0]);
        }
        self.run.prepare()?;
        let progress = self.run.progress();
        let suite =
            Suite { experiments: &experiments, targets: &targets, access, runs: self.runs, folder: out, progress };
        let journals = suite.complete()?;
        let table = table::markdown(&journals);
        print(&table);
        report::write(&out.join("table.md"), &table)?;
        Ok(exit_code(
            journals.iter().flatten().filter(|journal| journal.status != RunStatus::Skipped),
            Journal::is_as_expected,
        ))
    }
}

fn print_schedules(experiments: &[Experiment], target: &TargetSpec) -> Result<u8> {
    for experiment in experiments {
        print(&format!("{}, seed {}", experiment.metadata.name, experiment.seed));
        target.unsupported_reason(experiment).inspect(|reason| print(&format!("  would be skipped: {reason}")));
        for planned in schedule::plan(&experiment.method, experiment.seed)? {
            let (at, name) = (planned.at.as_secs_f64(), experiment.method[planned.step].name());
            let written = experiment.source.get("spec").unwrap_or(&experiment.source["method"][planned.step]);
            let nodes = written.get("selector").map(|selector| format!(" on {selector}")).unwrap_or_default();
            print(&format!("{at:9.3} s  {name} for {:?}{}", planned.duration, nodes.replace('"', "")));
        }
    }
    Ok(0)
}

/// A failed run takes precedence over one that did not run.
fn exit_code<'a>(journals: impl Iterator<Item = &'a Journal>, is_good: fn(&Journal) -> bool) -> u8 {
    let (judged, not_run): (Vec<_>, Vec<_>) = journals.partition(|journal| journal.has_verdict());
    if !judged.iter().copied().all(is_good) {
        return FAILED;
    }
    if judged.is_empty() || !not_run.is_empty() || process::is_interrupted() { NOT_RUN } else { 0 }
}

impl TargetArgs {
    /// Returns one target per parallel job, and always at least one.
    fn specs(&self, jobs: u8) -> Vec<TargetSpec> {
        if let Some(namespace) = self.kubernetes.clone() {
            return vec![TargetSpec::Kubernetes { namespace, selector: self.pods.clone() }];
        }
        if !self.api.is_empty() {
            return vec![TargetSpec::Api { urls: self.api.clone() }];
        }
        if !self.compose.is_empty() {
            return self.compose.iter().map(|project| TargetSpec::Compose { project: project.clone() }).collect();
        }
        let weft = process::weft_program(self.weft.as_deref());
        let upgrade_to = self.upgrade_to.as_deref().map(process::absolute_program);
        vec![TargetSpec::Local { weft, upgrade_to, in_namespaces: self.namespaces }; jobs.into()]
    }
}
