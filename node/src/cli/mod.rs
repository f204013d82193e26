//! The `weft` command: flags, subcommands and exit codes. The caller of [`run`] supplies the function that serves.

mod args;
mod balance;
mod cameras;
mod change_summary;
mod client;
mod cluster;
mod config;
mod configuration;
mod credentials;
mod data_folder;
mod doctor;
mod drain;
mod filter;
mod fleet;
mod generate;
mod health;
mod inspect;
mod list;
mod local_node;
mod node_plan;
mod paths;
mod problems;
mod progress;
mod prompt;
mod reach;
mod recordings;
mod retire;
mod service;
mod sessions;
mod setup;
mod table;
#[cfg(test)]
mod tests;
mod top;
mod trust;

use std::ffi::OsString;
use std::io::Write;

use clap::error::ErrorKind;
use weft_base::exit::Exit;
use weft_base::sys;
use weft_config::{Config, ConfigErrors, LoadSource, LoadedConfig};

use args::{CliCommand, ConfigCommand};
use client::{ApiClient, ApiClientError};

/// Runs a command line that starts with the program's name. Without a subcommand, loads the configuration and calls
/// `serve`.
///
/// Warnings are not printed here: `serve` receives them in [`LoadedConfig`] and logs them once logging is set up. Its
/// second argument is the source for reloads.
pub fn run<T>(arguments: T, serve: impl FnOnce(LoadedConfig, LoadSource) -> Exit) -> Exit
where
    T: IntoIterator<Item: Into<OsString> + Clone>,
{
    let arguments: Vec<OsString> = arguments.into_iter().map(Into::into).collect();
    if let Some(message) = arguments.get(1).and_then(|first| args::no_command(first)) {
        complain(&message);
        return Exit::Configuration;
    }
    let parsed = args::command().try_get_matches_from(arguments).and_then(|matches| args::understand(&matches));
    let (cli, source) = match parsed {
        Ok(parsed) => parsed,
        Err(error) => return usage(&error),
    };
    let api = |args| ApiClient::new(args, &source);
    let run_node = |source: LoadSource| match Config::load(&source) {
        Ok(loaded) => serve(loaded, source),
        Err(errors) => refuse(&errors),
    };
    match cli.command {
        Some(CliCommand::Config(ConfigCommand::Check { file })) => config::check(file, source),
        Some(CliCommand::Config(ConfigCommand::Import { file, merge, change, ask })) => {
            configuration::import(&api(ask), &source, &file, merge, change)
        }
        Some(CliCommand::Config(ConfigCommand::Diff { from, to, ask })) => configuration::diff(&api(ask), from, to),
        Some(CliCommand::Config(ConfigCommand::Export { secrets, ask })) => configuration::export(&api(ask), secrets),
        Some(CliCommand::Config(ConfigCommand::History(ask))) => configuration::history(&api(ask)),
        Some(CliCommand::Config(ConfigCommand::Rollback { revision, change, ask })) => {
            configuration::rollback(ask, &source, revision, change)
        }
        Some(CliCommand::Config(ConfigCommand::Sample)) => config::sample(),
        Some(CliCommand::Config(ConfigCommand::Docs)) => config::docs(),
        Some(CliCommand::Cluster(task)) => cluster::run(task, &source),
        Some(CliCommand::Problems(ask)) => problems::run(&api(ask)),
        Some(CliCommand::Paths { filter, ask }) => finish(paths::run(&filter, &api(ask))),
        Some(CliCommand::Sessions { filter, ask }) => finish(sessions::run(&filter, &api(ask))),
        Some(CliCommand::Recordings(command)) => recordings::run(command, &source),
        Some(CliCommand::Top { args, ask }) => finish(top::run(args, api(ask))),
        Some(CliCommand::Inspect { args, ask }) => inspect::run(&args, &api(ask), &source),
        Some(CliCommand::Cameras(command)) => cameras::run(command, &source),
        Some(CliCommand::Setup { reset, ask }) => setup::run(&api(ask), reset),
        Some(CliCommand::Doctor(ask)) => doctor::run(ask, &source),
        Some(CliCommand::Completions { shell }) => generate::completions(shell),
        Some(CliCommand::Man { folder }) => generate::man_pages(&folder),
        Some(CliCommand::Health { ready, ask }) => health::run(&api(ask), ready),
        Some(CliCommand::Service(command)) => service::run(command, source, run_node),
        None if cli.serve.validate_conf.is_some() => config::validate(cli.serve.validate_conf, source),
        None => run_node(source),
    }
}

/// Prints clap's message. Help and version requests succeed; anything else is a usage error.
fn usage(error: &clap::Error) -> Exit {
    let _ = error.print();
    match error.kind() {
        ErrorKind::DisplayHelp | ErrorKind::DisplayVersion => Exit::Ok,
        _ => Exit::Configuration,
    }
}

/// Converts a read-only command's result to an exit code. The error is escaped because it may quote a camera.
fn finish(result: Result<(), ApiClientError>) -> Exit {
    let Err(error) = result else { return Exit::Ok };
    error.to_string().lines().for_each(|line| complain(&weft_base::text::sanitize(line)));
    Exit::Failure
}

fn refuse(errors: &ConfigErrors) -> Exit {
    complain(&errors.to_string());
    Exit::Configuration
}

/// Writes to standard output, ignoring a closed pipe.
fn say(text: &str) {
    let _ = writeln!(std::io::stdout().lock(), "{text}");
}

/// Writes to standard error, or to the event log in its place, for messages that cannot be logged.
pub fn complain(text: &str) {
    if sys::service::logs_to_events() {
        let _ = sys::event_log::report(tracing::Level::ERROR, text);
    }
    let _ = writeln!(std::io::stderr().lock(), "{text}");
}
