//! The arguments of `weft-chaos drill`, and its results.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use clap::Args;
use serde_json::{Map, Value, json};

use super::cameras::Cameras;
use super::full_disk::DiskTurn;
use super::judge::DrillRule;
use super::kind::DrillTurn;
use super::reduce::reduce;
use super::run::DrillOutcome;
use super::site::DrillOptions;
use super::step::Turn;
use crate::experiment::Result;
use crate::experiment::schema::{Time, Tolerance};
use crate::report;
use crate::report::journal::{Journal, ProbeResult, RunStatus};
use crate::report::terminal::{self, print, print_error};
use crate::sys::process;

const FILE_BYTES_MAX: usize = 1 << 20;

/// Arguments of `weft-chaos drill`.
#[derive(Debug, Args)]
pub struct DrillArgs {
    /// Replay the steps in this file, as a failed drill has saved them.
    #[arg(conflicts_with_all = ["seed", "steps", "runs"])]
    file: Option<PathBuf>,
    /// The seed of the first run [default: random]
    #[arg(long)]
    seed: Option<u32>,
    /// The number of runs, with consecutive seeds.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    runs: u32,
    /// The number of steps in each run.
    #[arg(long, default_value_t = 40, value_parser = clap::value_parser!(u16).range(..=1000))]
    steps: u16,
    /// The server binary [default: weft next to this program, or in PATH]
    #[arg(long, value_name = "PROGRAM")]
    weft: Option<PathBuf>,
    /// An earlier release, which nodes run until a step upgrades them.
    #[arg(long, value_name = "PROGRAM")]
    upgrade_from: Option<PathBuf>,
    /// Administer a standalone node whose disk is full of old footage.
    #[arg(long, conflicts_with = "upgrade_from")]
    full_disk: bool,
    /// How long the cluster may take to reach a state.
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = time)]
    patience: Duration,
    /// How long to search for fewer steps after a failure.
    #[arg(long, value_name = "TIME", default_value = "15m", value_parser = time)]
    reduce_for: Duration,
    /// The folder for journals, reports and failed steps.
    #[arg(long, value_name = "FOLDER", default_value = "chaos-results")]
    out: PathBuf,
    /// Only serve the drill's cameras on this port of localhost, for repeating its commands by hand.
    #[arg(long, value_name = "PORT", exclusive = true)]
    cameras: Option<u16>,
    /// Do not print progress.
    #[arg(long, short)]
    quiet: bool,
}

impl DrillArgs {
    /// Returns the journal of each run.
    pub(in crate::experiment) fn run_all(&self) -> Result<Vec<Journal>> {
        if let Some(port) = self.cameras {
            let _cameras = Cameras::start(port).map_err(|error| format!("cannot start the cameras: {error}"))?;
            loop {
                std::thread::park();
            }
        }
        if self.full_disk { self.run_seeds::<DiskTurn>() } else { self.run_seeds::<Turn>() }
    }

    fn run_seeds<T: DrillTurn>(&self) -> Result<Vec<Journal>> {
        let DrillOptions { weft, old_weft, .. } = self.options();
        check_program(&weft, "--weft")?;
        old_weft.iter().try_for_each(|old| check_program(old, "--upgrade-from"))?;
        let given = self
            .file
            .as_deref()
            .map(|file| load::<T>(file, &self.options()).map_err(|error| format!("{}: {error}", file.display())))
            .transpose()?;
        std::fs::create_dir_all(&self.out).map_err(|error| format!("{}: {error}", self.out.display()))?;
        process::catch_interrupts();
        let first = u64::from(self.seed.unwrap_or_else(|| if given.is_some() { 0 } else { rand::random() }));
        let mut counts: BTreeMap<_, _> = T::all_kinds().into_iter().map(|kind| (kind, 0)).collect();
        let mut journals = Vec::new();
        for seed in (first..first + u64::from(self.runs)).take_while(|_| !process::is_interrupted()) {
            let journal = self.run_one(seed, given.as_deref())?;
            journal.weft.steps.iter().for_each(|(kind, count)| *counts.entry(kind.clone()).or_default() += count);
            journals.push(journal);
        }
        if self.runs > 1 {
            counts.iter().for_each(|(kind, count)| print(&format!("{count:6}  {kind}")));
            print(&format!(
                "{} of {} runs passed",
                journals.iter().filter(|journal| journal.has_passed()).count(),
                journals.len()
            ));
        }
        Ok(journals)
    }

    fn run_one<T: DrillTurn>(&self, seed: u64, given: Option<&[T]>) -> Result<Journal> {
        let name = if given.is_some() { format!("{}-replay", T::NAME) } else { format!("{}-{seed}", T::NAME) };
        let stem = self.out.join(&name);
        self.progress()(&name);
        let mut journal = Journal::named(name, seed, "local processes");
        let outcome = match given {
            Some(turns) => T::replay(&self.options(), self.progress(), turns),
            None => T::run_seed(&self.options(), self.progress(), seed, self.steps),
        };
        match &outcome {
            Ok(outcome) => record(outcome, &mut journal),
            Err(why) => journal.stop(RunStatus::Failed, why.clone()),
        }
        let taken = outcome.as_ref().map_or(0, |outcome| outcome.turns.len());
        let journal = journal.finish();
        let page = report::save(&journal, &stem)?;
        if journal.has_verdict()
            && let Ok(outcome) = outcome
            && let Some((rule, _)) = outcome.violation
        {
            let mut file = stem.with_added_extension("steps");
            if self.file.as_ref().is_some_and(|input| input.canonicalize().ok() == file.canonicalize().ok()) {
                file.set_extension("reduced.steps");
            }
            self.save_failure(rule, outcome, &file)?;
        } else if journal.has_verdict()
            && let Some(skipped @ 1..) = given.map(|turns| turns.len() - taken)
        {
            print(&format!("steps that were left out, because they were not possible at their place: {skipped}"));
        }
        terminal::results(&journal).iter().for_each(|line| print(line));
        print(&format!("report: {}\n{}", page.display(), terminal::verdict(&journal)));
        Ok(journal)
    }

    /// Reduces the steps, saves them, and prints their commands.
    fn save_failure<T: DrillTurn>(&self, rule: DrillRule, mut shortest: DrillOutcome<T>, file: &Path) -> Result<()> {
        let begun = Instant::now();
        let turns_of =
            |outcome: &DrillOutcome<T>| outcome.turns.iter().map(|(turn, _)| turn.clone()).collect::<Vec<_>>();
        let turns = reduce(turns_of(&shortest), |turns| {
            (begun.elapsed() < self.reduce_for && !process::is_interrupted()).then_some(())?;
            self.progress()(&format!("trying {} of the steps", turns.len()));
            let fails_alike = |it: &DrillOutcome<T>| it.violation.as_ref().is_some_and(|(broken, _)| *broken == rule);
            shortest = T::replay(&self.options(), |_| {}, turns)
                .ok()
                .filter(|it| fails_alike(it) && !process::is_interrupted())?;
            Some(turns_of(&shortest))
        });
        let lines: Vec<_> = turns.iter().filter_map(|turn| serde_json::to_string(turn).ok()).collect();
        report::write(file, &(lines.join("\n") + "\n"))?;
        print(&shortest.transcript.join("\n"));
        if begun.elapsed() >= self.reduce_for {
            print("# --reduce-for has run out, so fewer steps may fail too.");
        }
        let DrillOptions { weft, old_weft, patience } = self.options();
        let old = old_weft.map(|old| format!(" --upgrade-from '{}'", old.display())).unwrap_or_default();
        let full_disk = if self.full_disk { " --full-disk" } else { "" };
        print(&format!(
            "\nreplay: weft-chaos drill '{}' --weft '{}'{old}{full_disk} --patience {}s",
            file.display(),
            weft.display(),
            patience.as_secs()
        ));
        print("The run before its reduction:");
        Ok(())
    }

    fn options(&self) -> DrillOptions {
        DrillOptions {
            weft: process::weft_program(self.weft.as_deref()),
            old_weft: self.upgrade_from.as_deref().map(process::absolute_program),
            patience: self.patience,
        }
    }

    fn progress(&self) -> fn(&str) {
        if self.quiet { |_| {} } else { print_error }
    }
}

fn record<T: DrillTurn>(outcome: &DrillOutcome<T>, journal: &mut Journal) {
    let turns: Vec<_> = outcome.turns.iter().map(|(turn, seconds)| json!({"turn": turn, "seconds": seconds})).collect();
    journal.experiment = json!({"turns": turns, "commands": outcome.transcript});
    journal.logs.clone_from(&outcome.logs);
    for kind in outcome.turns.iter().flat_map(|(turn, _)| turn.kinds()) {
        *journal.weft.steps.entry(kind).or_default() += 1;
    }
    if process::is_interrupted() {
        return journal.stop(RunStatus::Interrupted, "by the operator".into());
    }
    // The verdict comes from these counts, so the broken rule must be among them.
    let unlisted = outcome.violation.iter().map(|(rule, _)| rule).filter(|rule| !T::RULES.contains(rule));
    for &rule in T::RULES.iter().chain(unlisted) {
        let count = outcome.violation.iter().filter(|(broken, _)| *broken == rule).count();
        journal.weft.rules.push(ProbeResult::count(
            format!("violations of \"{}\"", rule.title()),
            count,
            Tolerance::Exactly(0.0),
        ));
    }
    if let Some((_, why)) = &outcome.violation {
        journal.stop(RunStatus::Completed, format!("after step {}, {why}", outcome.turns.len()));
    }
}

/// Reads one JSON object for each turn, in UTF-8 or with a byte order mark.
fn load<T: DrillTurn>(file: &Path, options: &DrillOptions) -> Result<Vec<T>> {
    let mut bytes = Vec::new();
    File::open(file)
        .and_then(|file| file.take(FILE_BYTES_MAX as u64 + 1).read_to_end(&mut bytes))
        .map_err(|error| error.to_string())?;
    if bytes.len() > FILE_BYTES_MAX {
        return Err("the file is larger than 1 MB".into());
    }
    let (text, ..) = encoding_rs::UTF_8.decode(&bytes);
    let mut turns = Vec::new();
    for (number, value) in (1..).zip(serde_json::Deserializer::from_str(&text).into_iter::<Map<String, Value>>()) {
        let fields = value.map_err(|error| error.to_string())?;
        let turn: T =
            serde_json::from_value(fields.clone().into()).map_err(|error| format!("step {number}: {error}"))?;
        let known = json!(turn);
        if let Some(key) = fields.keys().find(|key| *key != T::OPTIONAL_KEY && known.get(key).is_none()) {
            return Err(format!("step {number}: unknown key {key:?}"));
        }
        turns.push(turn);
    }
    if let Some(index) = T::first_impossible(options, &turns) {
        return Err(format!("step {} is not possible at its place: {}", index + 1, json!(turns[index])));
    }
    Ok(turns)
}

fn check_program(program: &Path, flag: &str) -> Result<()> {
    let why = match Command::new(program).arg("--version").output() {
        Ok(output) if output.status.success() => return Ok(()),
        Ok(output) => output.status.to_string(),
        Err(error) => error.to_string(),
    };
    Err(format!("cannot run {}: {why}; check {flag}", program.display()))
}

fn time(text: &str) -> Result<Duration> {
    Time::try_from(text.to_owned()).map(|time| time.0)
}
