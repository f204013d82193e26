//! `weft recordings evacuate`.

use std::time::Duration;

use axum::http::Method;
use clap::Args;
use serde_json::json;
use url::form_urlencoded;
use weft_base::text::{sanitize, size};
use weft_proto::id::PathName;
use weft_recording::evacuation::EvacuationProgress;

use super::{DISK_TIMEOUT, path_name};
use crate::cli::client::{ApiClient, ApiClientError};
use crate::cli::progress::ProgressBar;
use crate::cli::say;

const POLL_EVERY: Duration = Duration::from_millis(500);

#[derive(Debug, Args)]
pub(in crate::cli) struct EvacuateArgs {
    /// The node's name or id
    node: String,
    /// Only this path, even if it has left an edge's scope [default: all]
    #[arg(value_parser = path_name)]
    path: Option<PathName>,
}

pub(super) fn run(args: &EvacuateArgs, api: &ApiClient) -> Result<(), ApiClientError> {
    let progress = follow(&args.node, args.path.as_ref(), api)?;
    let EvacuationProgress { total, saved, error, .. } = &progress;
    if api.json {
        say(&json!(progress).to_string());
    } else if error.is_none() {
        let footage = args.path.as_ref().map_or_else(|| "footage".to_owned(), |path| format!("footage of {path}"));
        say(&sanitize(&format!("Saved {saved}. No {footage} is only on {}.", args.node)));
    }
    let describe = |error| sanitize(&format!("saved {saved} of {total}; {error}; run the command again to continue"));
    error.as_ref().map_or(Ok(()), |error| Err(ApiClientError::Refused(describe(error))))
}

/// Runs an evacuation to its end, with a progress bar.
pub(in crate::cli) fn follow(
    node: &str,
    path: Option<&PathName>,
    api: &ApiClient,
) -> Result<EvacuationProgress, ApiClientError> {
    let mut query = form_urlencoded::Serializer::new(String::new());
    query.append_pair("node", node).extend_pairs(path.map(|path| ("path", path.as_str())));
    let query = query.finish();
    let start = || api.send_within(Method::POST, &format!("/v3/recordings/evacuate?{query}"), DISK_TIMEOUT);
    let mut progress: EvacuationProgress = start()?;
    let mut bar = None;
    while !progress.finished {
        std::thread::sleep(POLL_EVERY);
        // The node may have restarted.
        progress = api.get(&format!("/v3/recordings/evacuation?{query}")).or_else(|_| start())?;
        let total = progress.total.bytes;
        if total > 0 {
            bar.get_or_insert_with(|| ProgressBar::new("Saving", total, size)).set(progress.saved.bytes, total);
        }
    }
    Ok(progress)
}
