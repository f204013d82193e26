//! `weft recordings delete`.

use axum::http::Method;
use clap::Args;
use serde_json::json;
use weft_base::text::count;
use weft_proto::id::PathName;
use weft_serve::http::ErrorCode;

use super::{IntervalArgs, SegmentRow, SegmentRows, path_name, require_all, size};
use crate::cli::client::{ApiClient, ApiClientError, CodedError};
use crate::cli::progress::ProgressBar;
use crate::cli::prompt::confirm;
use crate::cli::say;

#[derive(Debug, Args)]
pub(in crate::cli) struct DeleteArgs {
    /// The path
    #[arg(value_parser = path_name)]
    path: PathName,
    #[command(flatten)]
    interval: IntervalArgs,
    /// Delete all of its segments
    #[arg(long, conflicts_with_all = ["start", "end"], required_unless_present_any = ["start", "end"])]
    all: bool,
    /// Only show how much would be deleted
    #[arg(long)]
    dry_run: bool,
    /// Do not ask; a script needs it
    #[arg(long, short)]
    yes: bool,
}

pub(super) fn run(args: &DeleteArgs, api: &ApiClient) -> Result<(), ApiClientError> {
    let rows = SegmentRows::fetch(api, &args.path, args.interval)?;
    let (protected, doomed): (Vec<_>, Vec<_>) =
        within(&rows.items, args.interval.end_micros()).partition(|it| it.protected);
    let bytes = doomed.iter().map(|segment| segment.bytes).sum();
    let amount = format!("{} of {} ({})", count(doomed.len(), "segment"), args.path, size(bytes));
    let mut incomplete = None;
    if !args.dry_run && !doomed.is_empty() {
        if !args.yes && !confirm(&format!("This deletes {amount}.")) {
            return Err(ApiClientError::Refused("Nothing was deleted.".into()));
        }
        let mut bar = ProgressBar::new("Deleting", doomed.len() as u64, |number| number.to_string());
        for (deleted, SegmentRow { start, .. }) in doomed.iter().enumerate() {
            let route = format!("/v3/recordings/deletesegment?path={}&start={start}", args.path);
            match api.ask_with_code(Method::DELETE, &route, None) {
                // The cleaner was faster.
                Err(CodedError { code: Some(ErrorCode::NoSegment | ErrorCode::PathNotConfigured), .. }) => {}
                Err(CodedError { code: Some(ErrorCode::PartlyDeleted), error }) => incomplete = Some(error),
                Err(CodedError { error, .. }) => {
                    let done = count(deleted, "segment");
                    return Err(ApiClientError::Refused(format!("stopped at {start}, after deleting {done}: {error}")));
                }
                Ok(_) => {}
            }
            bar.advance(1);
        }
    }
    if api.json {
        let (segments, protected) = (doomed.len(), protected.len());
        say(&json!({"segments": segments, "bytes": bytes, "protected": protected, "dryRun": args.dry_run}).to_string());
    } else {
        let kept = (!protected.is_empty()).then(|| format!(" Kept: {}.", count(protected.len(), "protected segment")));
        say(&format!(
            "{} {amount}.{}",
            if args.dry_run { "Would delete" } else { "Deleted" },
            kept.unwrap_or_default()
        ));
    }
    require_all(&rows.missing_nodes)?;
    incomplete.map_or(Ok(()), Err)
}

/// Leaves out the segments that reach beyond `end`. One of unknown duration is taken to last until the next.
fn within(segments: &[SegmentRow], end: Option<i64>) -> impl Iterator<Item = &SegmentRow> {
    let ends_in_time = move |(index, segment): &(usize, &SegmentRow)| {
        let own_end = segment.start_micros().zip(segment.duration).map(|(at, seconds)| at + (seconds * 1e6) as i64);
        end.is_none_or(|end| own_end.map_or(index + 1 < segments.len(), |own_end| own_end <= end))
    };
    segments.iter().enumerate().filter(ends_in_time).map(|(_, segment)| segment)
}
