//! `weft recordings`: lists, exports, deletes and verifies the recordings of all nodes, and shows their state.

mod decisions;
mod delete;
pub(super) mod evacuate;
mod events;
mod export;
mod gaps;
mod list;
pub(super) mod status;
mod verify;

use std::collections::BTreeSet;
use std::time::Duration;

use clap::{Args, Subcommand};
use serde::{Deserialize, Serialize};
use url::form_urlencoded;
use weft_base::clock::{from_unix_micros, rfc3339};
use weft_base::exit::Exit;
use weft_base::text::size;
use weft_config::LoadSource;
use weft_proto::id::PathName;
use weft_proto::time::parse_iso8601;

use super::args::{ApiArgs, duration};
use super::client::{ApiClient, ApiClientError};
use super::finish;

/// The timeout of a request that makes nodes search or read their disks.
const DISK_TIMEOUT: Duration = Duration::from_secs(330);

/// Subcommands of `weft recordings`.
#[derive(Debug, Subcommand)]
pub(super) enum RecordingsCommand {
    /// List the paths that have recordings, or the segments of one
    List {
        #[command(flatten)]
        selection: RecordingSelection,
        #[command(flatten)]
        ask: ApiArgs,
    },
    /// List the footage of a path that was not stored, or was deleted early
    Gaps {
        #[command(flatten)]
        args: gaps::GapsArgs,
        #[command(flatten)]
        ask: ApiArgs,
    },
    /// Search the events of one path or of all, newest first
    Events {
        #[command(flatten)]
        args: events::EventsArgs,
        #[command(flatten)]
        ask: ApiArgs,
    },
    /// Write an interval of a path to one MP4 file
    Export {
        #[command(flatten)]
        args: export::ExportArgs,
        #[command(flatten)]
        ask: ApiArgs,
    },
    /// Delete the segments that lie within an interval, except protected ones
    Delete {
        #[command(flatten)]
        args: delete::DeleteArgs,
        #[command(flatten)]
        ask: ApiArgs,
    },
    /// Read segments from their disks and report damaged ones
    Verify {
        #[command(flatten)]
        selection: RecordingSelection,
        /// Replace damaged files by intact ones from the second storage or another node
        #[arg(long)]
        repair: bool,
        #[command(flatten)]
        ask: ApiArgs,
    },
    /// Show whether each path is being recorded, its footage, the disks and any problems
    Status {
        #[command(flatten)]
        ask: ApiArgs,
    },
    /// Delete the footage that only an earlier retention or a doubtful clock keeps
    Release {
        #[command(flatten)]
        args: decisions::ReleaseArgs,
        #[command(flatten)]
        ask: ApiArgs,
    },
    /// Take over a second storage from another installation, or accept one that was emptied
    Adopt {
        #[command(flatten)]
        args: decisions::AdoptArgs,
        #[command(flatten)]
        ask: ApiArgs,
    },
    /// Save the footage that only one node has, in the second storage or on other nodes
    Evacuate {
        #[command(flatten)]
        args: evacuate::EvacuateArgs,
        #[command(flatten)]
        ask: ApiArgs,
    },
    /// Stop listing an earlier second storage, or reporting a missing disk or hidden footage
    Forget {
        #[command(flatten)]
        args: decisions::ForgetArgs,
        #[command(flatten)]
        ask: ApiArgs,
    },
}

/// The segments of one path or of all that start in an interval.
#[derive(Debug, Args)]
pub(super) struct RecordingSelection {
    /// The path [default: all]
    #[arg(value_parser = path_name)]
    path: Option<PathName>,
    #[command(flatten)]
    interval: IntervalArgs,
}

/// Times are Unix microseconds.
#[derive(Clone, Copy, Debug, Args)]
struct IntervalArgs {
    /// From this time, like 2026-05-04T12:00:00Z, or this long ago, like 10m
    #[arg(long, value_name = "TIME", value_parser = time)]
    start: Option<i64>,
    /// Until this time, or this long ago
    #[arg(long, value_name = "TIME", value_parser = time)]
    end: Option<i64>,
    /// For this long after --start
    #[arg(long, value_name = "TIME", value_parser = duration, requires = "start", conflicts_with = "end")]
    duration: Option<Duration>,
}

/// A segment as the API lists it.
#[derive(Debug, Deserialize, Serialize)]
struct SegmentRow {
    start: String,
    duration: Option<f64>,
    bytes: u64,
    protected: bool,
    nodes: Vec<String>,
}

/// One page of a path's segments, or all pages.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct SegmentRows {
    items: Vec<SegmentRow>,
    next: Option<String>,
    missing_nodes: BTreeSet<String>,
}

pub(super) fn run(command: RecordingsCommand, source: &LoadSource) -> Exit {
    let api = |args| ApiClient::new(args, source);
    finish(match command {
        RecordingsCommand::List { selection, ask } => list::run(&selection, &api(ask)),
        RecordingsCommand::Gaps { args, ask } => gaps::run(&args, &api(ask)),
        RecordingsCommand::Events { args, ask } => events::run(&args, &api(ask)),
        RecordingsCommand::Export { args, ask } => export::run(&args, &api(ask)),
        RecordingsCommand::Delete { args, ask } => delete::run(&args, &api(ask)),
        RecordingsCommand::Verify { selection, repair, ask } => verify::run(&selection, repair, &api(ask)),
        RecordingsCommand::Status { ask } => status::run(&api(ask)),
        RecordingsCommand::Release { args, ask } => decisions::release(&args, &api(ask)),
        RecordingsCommand::Forget { args, ask } => decisions::forget(&args, &api(ask)),
        RecordingsCommand::Evacuate { args, ask } => evacuate::run(&args, &api(ask)),
        RecordingsCommand::Adopt { args, ask } => decisions::adopt(&args, &api(ask)),
    })
}

impl IntervalArgs {
    fn end_micros(&self) -> Option<i64> {
        let after = |(start, duration): (i64, Duration)| start.saturating_add(micros(duration));
        self.end.or(self.start.zip(self.duration).map(after))
    }

    /// The parameters `start` and `end`, as far as they are given.
    fn query(&self) -> String {
        let bounds = [("start", self.start), ("end", self.end_micros())];
        let given = bounds.into_iter().filter_map(|(name, at)| Some((name, rfc3339(from_unix_micros(at?)))));
        form_urlencoded::Serializer::new(String::new()).extend_pairs(given).finish()
    }
}

impl SegmentRow {
    fn start_micros(&self) -> Option<i64> {
        Some(parse_iso8601(&self.start)?.unix_micros())
    }
}

impl SegmentRows {
    /// Fetches all segments of a path that start in an interval.
    fn fetch(api: &ApiClient, path: &PathName, mut interval: IntervalArgs) -> Result<Self, ApiClientError> {
        (interval.end, interval.duration) = (interval.end_micros(), None);
        let mut all = Self::default();
        loop {
            let route = format!("/v3/recordings/segments/{path}?limit=5000&{}", interval.query());
            let page: Self = api.get_within(&route, DISK_TIMEOUT)?;
            all.items.extend(page.items);
            all.missing_nodes.extend(page.missing_nodes);
            let Some(next) = page.next else { return Ok(all) };
            interval.start = Some(time(&next).map_err(ApiClientError::BadAnswer)?);
        }
    }
}

/// Fails if nodes did not answer, because the command has then not covered their segments.
fn require_all(missing: &BTreeSet<String>) -> Result<(), ApiClientError> {
    if missing.is_empty() {
        return Ok(());
    }
    let nodes = Vec::from_iter(missing.iter().cloned()).join(", ");
    Err(ApiClientError::Refused(format!("the segments of nodes that do not answer were left out: {nodes}")))
}

fn micros(duration: Duration) -> i64 {
    i64::try_from(duration.as_micros()).unwrap_or(i64::MAX)
}

fn path_name(text: &str) -> Result<PathName, String> {
    PathName::new(text).map_err(|error| error.to_string())
}

fn time(text: &str) -> Result<i64, String> {
    let now = micros(std::time::UNIX_EPOCH.elapsed().unwrap_or_default());
    let ago = || duration(text).ok().map(|ago| now.saturating_sub(micros(ago)));
    let parsed = parse_iso8601(text).map(|at| at.unix_micros()).or_else(ago);
    parsed.ok_or_else(|| "expected a time like 2026-05-04T12:00:00Z, or a duration like 10m".to_owned())
}
