//! The `clap` definition of the command line, and the mapping from flags to configuration keys.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Arg, ArgMatches, Args, Command, CommandFactory, FromArgMatches, Parser, Subcommand};
use weft_config::value::parse_duration;
use weft_config::{LoadSource, Override, OverrideValue, suggestion};

use super::cameras::CamerasCommand;
use super::credentials::CredentialArgs;
use super::inspect::InspectArgs;
use super::node_plan::PlanArgs;
use super::paths::PathFilter;
use super::recordings::RecordingsCommand;
use super::service::ServiceCommand;
use super::sessions::SessionFilter;
use super::top::TopArgs;
use super::trust::TrustArgs;

/// Clustered live-media server.
#[derive(Debug, Parser)]
#[command(name = "weft", bin_name = "weft", version, after_help = AFTER_HELP, subcommand_negates_reqs = true)]
pub(super) struct Cli {
    #[command(subcommand)]
    pub(super) command: Option<CliCommand>,
    #[command(flatten)]
    pub(super) serve: ServeArgs,
}

/// Subcommands. Without one, `weft` runs a node.
#[derive(Debug, Subcommand)]
pub(super) enum CliCommand {
    /// Check, import, compare and roll back the configuration
    #[command(subcommand)]
    Config(ConfigCommand),
    /// Inspect and manage a cluster through any of its nodes
    #[command(subcommand)]
    Cluster(ClusterCommand),
    /// List what is wrong on any node: exit code 6 for a warning, 7 for an error
    Problems(ApiArgs),
    /// List the paths of the cluster with their publishers and readers
    Paths {
        #[command(flatten)]
        filter: PathFilter,
        #[command(flatten)]
        ask: ApiArgs,
    },
    /// List the clients of all protocols and nodes
    Sessions {
        #[command(flatten)]
        filter: SessionFilter,
        #[command(flatten)]
        ask: ApiArgs,
    },
    /// List, export, delete and verify recordings, and show their state
    #[command(subcommand)]
    Recordings(RecordingsCommand),
    /// Watch nodes and paths with their bitrates, live
    Top {
        #[command(flatten)]
        args: TopArgs,
        #[command(flatten)]
        ask: ApiArgs,
    },
    /// Measure a stream, list the players that cannot play it, and suggest encoder settings
    Inspect {
        #[command(flatten)]
        args: InspectArgs,
        #[command(flatten)]
        ask: ApiArgs,
    },
    /// Find cameras
    #[command(subcommand)]
    Cameras(CamerasCommand),
    /// Print a link that creates the first administrator in a browser
    Setup {
        /// Print a link that sets a new password for this user instead
        #[arg(long, value_name = "USER")]
        reset: Option<String>,
        #[command(flatten)]
        ask: ApiArgs,
    },
    /// Check this machine for problems that keep a node from starting or working well
    Doctor(ApiArgs),
    /// Install and control Weft as a service of systemd or Windows
    #[command(subcommand)]
    Service(ServiceCommand),
    /// Print the completion script for a shell
    Completions {
        /// The shell
        shell: clap_complete::Shell,
    },
    /// Write the man pages
    Man {
        /// The output folder, such as /usr/local/share/man/man1
        folder: PathBuf,
    },
    /// Check whether a node is up: exit code 0 or 1, for health checks
    Health {
        /// Also check that it accepts publishers: its cluster has a quorum and it is not shutting down
        #[arg(long)]
        ready: bool,
        #[command(flatten)]
        ask: ApiArgs,
    },
}

/// Subcommands of `weft cluster`.
#[derive(Debug, Subcommand)]
pub(super) enum ClusterCommand {
    /// Show the members, the leader and whether there is a quorum
    Status(ApiArgs),
    /// List the nodes and the connections to them
    Nodes(ApiArgs),
    /// Show which node owns each path
    Paths(ApiArgs),
    /// Explain which node owns a path, and why
    Why {
        /// The path
        path: String,
        #[command(flatten)]
        ask: ApiArgs,
    },
    /// Move a path's source to another node
    Move {
        /// The path
        path: String,
        /// The node, by its label or its id
        node: String,
        #[command(flatten)]
        ask: ApiArgs,
    },
    /// Even out the sources now, by moving them
    Rebalance {
        /// Only show the plan
        #[arg(long)]
        dry_run: bool,
        #[command(flatten)]
        ask: ApiArgs,
    },
    /// Create a join token
    Token {
        #[command(flatten)]
        token: TokenArgs,
        #[command(flatten)]
        ask: ApiArgs,
    },
    /// List the join tokens that can still be used
    Tokens(ApiArgs),
    /// Revoke a join token; the nodes that it has admitted stay, except pool nodes
    Revoke {
        /// Its id, from `weft cluster tokens`
        id: String,
        #[command(flatten)]
        ask: ApiArgs,
    },
    /// Replace the paths that an edge may publish, read, list and play back
    Scope {
        /// Its name or its id
        node: String,
        /// A name, a prefix such as 'shop-1/*', or '~' and a regular expression; may be repeated
        #[arg(long, value_name = "PATTERN", required_unless_present = "none")]
        paths: Vec<String>,
        /// Take all paths away
        #[arg(long, conflicts_with = "paths")]
        none: bool,
        #[command(flatten)]
        plan: PlanArgs,
        #[command(flatten)]
        ask: ApiArgs,
    },
    /// Let an edge in again after `restore`
    Approve {
        /// Its name or its id
        node: String,
        /// Its paths, as for `scope` [default: those in the backup]
        #[arg(long, value_name = "PATTERN")]
        paths: Vec<String>,
        #[command(flatten)]
        ask: ApiArgs,
    },
    /// Rotate the cluster's keys without a restart, after a node was removed or a disk was lost
    Rekey(ApiArgs),
    /// Take a running node out for good: drain it, save the footage that only it has, and remove it
    Retire {
        /// Its name or its id
        node: String,
        /// Disconnect its remaining clients after this time
        #[arg(long, value_name = "TIME", value_parser = duration, default_value = "60s")]
        deadline: Duration,
        #[command(flatten)]
        plan: PlanArgs,
        #[command(flatten)]
        ask: ApiArgs,
    },
    /// Remove a node permanently, without saving its footage
    Remove {
        /// Its name or its id
        node: String,
        /// Remove it even if the cluster loses its quorum
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        plan: PlanArgs,
        #[command(flatten)]
        ask: ApiArgs,
    },
    /// Empty a node before stopping it: refuse new clients, transfer leadership, ask clients to reconnect elsewhere
    Drain {
        /// Its name or its id [default: the node at --api]
        node: Option<String>,
        /// Wait until the node has no publishers or readers
        #[arg(long)]
        wait: bool,
        /// Disconnect the remaining clients after this time
        #[arg(long, value_name = "TIME", value_parser = duration)]
        deadline: Option<Duration>,
        /// Only show what would happen to the quorum, to cameras and to footage
        #[arg(long)]
        dry_run: bool,
        #[command(flatten)]
        ask: ApiArgs,
    },
    /// Return a drained node to service
    Undrain {
        /// Its name or its id [default: the node at --api]
        node: Option<String>,
        #[command(flatten)]
        ask: ApiArgs,
    },
    /// Write the cluster's state to a file, without keys and tokens
    Backup {
        /// The file; - is standard output
        file: PathBuf,
        #[command(flatten)]
        ask: ApiArgs,
    },
    /// Create a new cluster on this machine from a backup; the data folder must be new
    Restore {
        /// The file
        file: PathBuf,
    },
    /// Set the cluster of this machine's stopped node aside, so that it can join another; recordings stay
    Leave {
        /// Do not ask; a script needs it if access to the node changes
        #[arg(long, short)]
        yes: bool,
        /// Leave even if the other members may lose their quorum for good
        #[arg(long)]
        force: bool,
    },
    /// Make this machine's node the only member, when a majority of the voters is permanently lost
    Recover {
        /// Confirm that changes stored only on the lost nodes are discarded
        #[arg(long, required = true)]
        force: bool,
    },
}

/// The properties of a new join token.
#[derive(Debug, Args)]
pub(super) struct TokenArgs {
    /// How long it is valid, in seconds; at most a day without --uses or --pool [default: 3600; 100 years with --pool]
    #[arg(long, value_name = "SECONDS", value_parser = number)]
    pub(super) valid_for: Option<u64>,
    /// For any number of pool nodes, which serve viewers and need no volume
    #[arg(long, group = "many", conflicts_with_all = ["edge", "paths"])]
    pub(super) pool: bool,
    /// For an edge node, which never votes and needs no inbound port; needs --paths or --uses
    #[arg(long, requires = "scope")]
    pub(super) edge: bool,
    /// The edge's paths: a name, a prefix such as 'shop-1/*', '~' and a regular expression, or 'all'; may be repeated
    #[arg(long, value_name = "PATTERN", group = "scope", requires = "edge")]
    pub(super) paths: Vec<String>,
    /// For one image on many boxes: admit this many edges, each without paths until `weft cluster scope`
    #[arg(long, value_name = "COUNT", value_parser = number, groups = ["many", "scope"], requires = "edge", conflicts_with = "paths")]
    pub(super) uses: Option<u64>,
    /// The last day on which it is valid, in UTC, such as 2030-12-31
    #[arg(long, value_name = "DATE", value_parser = super::fleet::end_of_day, requires = "many", conflicts_with = "valid_for")]
    pub(super) until: Option<std::time::SystemTime>,
}

/// Options for connecting to a node's API.
#[derive(Debug, Args)]
pub(super) struct ApiArgs {
    /// The API of any node, or unix://FILE for its socket [default: `apiAddress` in this machine's file]
    #[arg(long, value_name = "URL", env = "WEFT_API")]
    pub(super) api: Option<String>,
    /// Print JSON
    #[arg(long)]
    pub(super) json: bool,
    #[command(flatten)]
    pub(super) credentials: CredentialArgs,
    #[command(flatten)]
    pub(super) trust: TrustArgs,
}

pub(super) fn duration(text: &str) -> Result<Duration, String> {
    parse_duration(text).ok_or_else(|| "expected a duration like 30s or 2m".to_owned())
}

fn port_number(text: &str) -> Result<u16, String> {
    text.parse().map_err(|_| "a port is a number from 0 to 65535".to_owned())
}

/// Compose sets a variable that has no value to the empty text.
fn switch(text: &str) -> Result<bool, String> {
    match text.to_ascii_lowercase().as_str() {
        "1" | "yes" | "true" | "on" => Ok(true),
        "" | "0" | "no" | "false" | "off" => Ok(false),
        _ => Err("expected 1 or 0".to_owned()),
    }
}

fn number(text: &str) -> Result<u64, String> {
    text.parse().map_err(|_| "expected a whole number".to_owned())
}

/// Subcommands of `weft config`.
#[derive(Debug, Subcommand)]
pub(super) enum ConfigCommand {
    /// Check a configuration file and list all its errors
    Check {
        /// The file [default: the one that `weft` would use]
        file: Option<PathBuf>,
    },
    /// Import paths, users and the other cluster-wide settings from a file
    Import {
        /// The file
        file: PathBuf,
        /// Keep the paths, named users and settings that the file does not mention
        #[arg(long)]
        merge: bool,
        #[command(flatten)]
        change: ChangeArgs,
        #[command(flatten)]
        ask: ApiArgs,
    },
    /// Print the settings in effect as a configuration file
    Export {
        /// Include passwords, their hashes, and keys; needs credentials
        #[arg(long)]
        secrets: bool,
        #[command(flatten)]
        ask: ApiArgs,
    },
    /// Compare two revisions of the cluster-wide configuration
    Diff {
        /// The older revision [default: compare the current one with the file of the node at --api]
        #[arg(value_parser = number)]
        from: Option<u64>,
        /// The newer revision [default: the current one]
        #[arg(value_parser = number)]
        to: Option<u64>,
        #[command(flatten)]
        ask: ApiArgs,
    },
    /// Show who changed the cluster-wide configuration, and when
    History(ApiArgs),
    /// Restore an earlier revision, as a new revision
    Rollback {
        /// Its number; on a standalone node, 0 is the file without API changes, and works while the node is stopped too
        #[arg(value_parser = number)]
        revision: u64,
        #[command(flatten)]
        change: ChangeArgs,
        #[command(flatten)]
        ask: ApiArgs,
    },
    /// Print a configuration file with every key, its default and what it does
    Sample,
    /// Print the table of keys as Markdown
    #[command(hide = true)]
    Docs,
}

/// Flags of an import or a rollback.
#[derive(Clone, Copy, Debug, Args)]
pub(super) struct ChangeArgs {
    /// Only show what would change
    #[arg(long)]
    pub(super) dry_run: bool,
    /// Do not ask; a script needs it to remove users, open access or delete footage
    #[arg(long, short)]
    pub(super) yes: bool,
}

/// Flags of a node.
#[derive(Debug, Args)]
pub(super) struct ServeArgs {
    /// Configuration file [default: the first that exists of weft.yml, mediamtx.yml, /etc/weft/weft.yml,
    /// /etc/mediamtx/mediamtx.yml, /usr/local/etc/weft.yml, /usr/local/etc/mediamtx.yml, /usr/etc/mediamtx.yml,
    /// /weft.yml, /mediamtx.yml; on Windows, the first two names here, beside weft.exe, and in the service's folder]
    #[arg(long, value_name = "FILE", global = true)]
    pub(super) config: Option<PathBuf>,
    /// The configuration file as a positional argument, as in MediaMTX
    #[arg(value_name = "FILE", hide = true, conflicts_with = "config")]
    pub(super) file: Option<PathBuf>,
    /// Check a file and exit, like `weft config check FILE`
    #[arg(long, value_name = "FILE")]
    pub(super) validate_conf: Option<PathBuf>,
    /// Where the node keeps its state [default: weft-data]
    #[arg(long, value_name = "DIR", global = true)]
    data: Option<String>,
    /// Run a standalone node without a data folder, as test suites do: API changes end with the process
    #[arg(long, env = "WEFT_EPHEMERAL", value_parser = switch)]
    ephemeral: bool,
    /// standalone, cluster, witness, edge or pool [default: cluster with a `cluster` section or --join, else standalone]
    #[arg(long, value_name = "MODE")]
    mode: Option<String>,
    /// Join a cluster with a token from `weft cluster token`, unless the node is already in one
    #[arg(long, value_name = "TOKEN", env = "WEFT_JOIN", hide_env_values = true)]
    join: Option<String>,
    /// Set any key: --set logLevel=debug --set paths.cam.maxReaders=5
    #[arg(long = "set", value_name = "KEY=VALUE", value_parser = key_value, global = true)]
    set: Vec<(String, String)>,
}

const AFTER_HELP: &str = "Without a file or flags, weft serves on MediaMTX's ports.

Exit codes: 0 ok; 1 runtime failure; 2 wrong usage or configuration; 3 a port is in use; 4 the data folder cannot be used; 5 differences found; 6 and 7 the list of problems has warnings or errors.";

/// Port flags and the keys whose port they replace. A flag with several keys assigns consecutive ports.
const PORTS: [(&str, &[&str]); 13] = [
    ("rtsp-port", &["rtspAddress"]),
    ("rtsps-port", &["rtspsAddress"]),
    ("rtp-port", &["rtpAddress", "rtcpAddress"]),
    ("srtp-port", &["srtpAddress", "srtcpAddress"]),
    ("rtmp-port", &["rtmpAddress"]),
    ("rtmps-port", &["rtmpsAddress"]),
    ("hls-port", &["hlsAddress"]),
    ("webrtc-port", &["webrtcAddress"]),
    ("webrtc-udp-port", &["webrtcLocalUDPAddress"]),
    ("srt-port", &["srtAddress"]),
    ("api-port", &["apiAddress"]),
    ("metrics-port", &["metricsAddress"]),
    ("playback-port", &["playbackAddress"]),
];

/// Builds the command, including the port flags.
pub(super) fn command() -> Command {
    let port = |(flag, keys): &(&'static str, &[&str])| {
        let help = format!("Port of `{}`; 0 picks a free port", keys.join("`, then `"));
        Arg::new(*flag).long(*flag).value_name("N").value_parser(port_number).help(help)
    };
    Cli::command()
        .args(PORTS.iter().map(port))
        .mut_arg("api-port", |flag| flag.visible_alias("port"))
        .term_width(HELP_WIDTH)
}

/// A fixed width, because help is read on narrow terminals and pasted into tickets.
const HELP_WIDTH: usize = 80;

/// Returns an error with a suggestion if the first argument is neither a command nor a file, as in `weft pahts`.
/// Arguments that look like file names are left to the loader.
pub(super) fn no_command(first: &OsStr) -> Option<String> {
    let word = first.to_str().filter(|word| !word.is_empty() && !word.starts_with('-'))?;
    let mut command = command();
    command.build();
    if command.find_subcommand(word).is_some() || word.contains(['/', '\\', '.']) || Path::new(word).exists() {
        return None;
    }
    let commands: Vec<&str> = command.get_subcommands().map(Command::get_name).collect();
    let near = |names: &[&str], before: &str| {
        let found = suggestion(word, names.iter().copied());
        found.split('`').nth(1).map(|name| format!("did you mean `weft {before}{name}`?"))
    };
    let below = |parent: &&Command| -> Option<String> {
        let names: Vec<&str> = parent.get_subcommands().map(Command::get_name).collect();
        near(&names, &format!("{} ", parent.get_name()))
    };
    let parents = || command.get_subcommands().filter(|parent| parent.get_name() != "help");
    let hint = near(&commands, "").or_else(|| parents().find_map(|parent| below(&parent)));
    let hint = hint.unwrap_or_else(|| "`weft --help` lists the commands".to_owned());
    Some(format!("no such command or file `{word}`: {hint}"))
}

/// Returns the parsed flags and the configuration's source.
pub(super) fn understand(matches: &ArgMatches) -> Result<(Cli, LoadSource), clap::Error> {
    let cli = Cli::from_arg_matches(matches)?;
    let mut source = LoadSource::standard();
    source.file = cli.serve.config.clone().or_else(|| cli.serve.file.clone());
    source.is_ephemeral = cli.serve.ephemeral;
    source.overrides = overrides(&cli.serve, matches);
    Ok((cli, source))
}

fn overrides(serve: &ServeArgs, matches: &ArgMatches) -> Vec<Override> {
    let set = |flag: &str, key: &str, value: &str| Override {
        flag: flag.to_owned(),
        change: OverrideValue::Set(key.to_owned(), value.to_owned()),
    };
    let mut overrides = Vec::new();
    overrides.extend(serve.data.iter().map(|value| set("--data", "dataDir", value)));
    overrides.extend(serve.join.iter().map(|value| set("--join", "cluster.join", value)));
    overrides.extend(serve.mode.iter().map(|value| set("--mode", "mode", value)));
    for (flag, keys) in &PORTS {
        let Some(first) = matches.get_one::<u16>(flag) else { continue };
        for (key, above) in keys.iter().zip(0u16..) {
            // 0 picks a free port for every key.
            let port = if *first == 0 { 0 } else { first.saturating_add(above) };
            overrides.push(Override { flag: format!("--{flag}"), change: OverrideValue::Port(key, port) });
        }
    }
    overrides.extend(serve.set.iter().map(|(key, value)| set("--set", key, value)));
    overrides
}

fn key_value(text: &str) -> Result<(String, String), String> {
    let (key, value) = text.split_once('=').ok_or("expected KEY=VALUE")?;
    Ok((key.trim().to_owned(), value.to_owned()))
}
