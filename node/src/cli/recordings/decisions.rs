//! `weft recordings release`, `adopt` and `forget`: the decisions that a node leaves to a person.

use axum::http::Method;
use clap::Args;
use serde_json::{Value, json};
use url::form_urlencoded;
use weft_base::text::sanitize;
use weft_proto::id::PathName;
use weft_recording::Amount;
use weft_recording::status::RecordingStatus;

use super::{DISK_TIMEOUT, path_name, status};
use crate::cli::client::{ApiClient, ApiClientError};
use crate::cli::prompt::confirm;
use crate::cli::table::text;
use crate::cli::{complain, say};

#[derive(Debug, Args)]
pub(in crate::cli) struct ReleaseArgs {
    /// The path [default: all, and the nodes believe their clocks from now on]
    #[arg(value_parser = path_name)]
    path: Option<PathName>,
    /// Only show how much would be deleted
    #[arg(long)]
    dry_run: bool,
    /// Do not ask; a script needs it
    #[arg(long, short)]
    yes: bool,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct AdoptArgs {
    /// Its location, as `weft recordings status` shows it [default: the one that is foreign or down]
    storage: Option<String>,
    /// Do not ask; a script needs it
    #[arg(long, short)]
    yes: bool,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct ForgetArgs {
    /// The storage or folder, as `weft recordings status` shows it
    location: String,
    /// Do not ask; a script needs it
    #[arg(long, short)]
    yes: bool,
}

pub(super) fn release(args: &ReleaseArgs, api: &ApiClient) -> Result<(), ApiClientError> {
    let name = args.path.as_ref().map(PathName::as_str);
    if let Some(name) = name {
        // A dry run refuses an unknown path too.
        api.get_within::<Value>(&format!("/v3/recordings/segments/{name}?limit=1"), DISK_TIMEOUT)?;
    }
    let RecordingStatus { paths, missing_nodes, .. } = status::fetch(api)?;
    if !missing_nodes.is_empty() {
        complain(&sanitize(&format!("warning: {} could not be asked, and may hold more", missing_nodes.join(", "))));
    }
    let mut held: Amount =
        paths.iter().filter(|path| name.is_none_or(|name| name == path.name)).map(|path| path.held).sum();
    if !args.dry_run {
        if !args.yes && !confirm(&format!("This deletes {held} of held footage.")) {
            return Err(ApiClientError::Refused("Nothing was released.".into()));
        }
        held = api.send_within(Method::POST, &route("release", "path", name), DISK_TIMEOUT)?;
    }
    if api.json {
        say(&json!({"segments": held.segments, "bytes": held.bytes, "dryRun": args.dry_run, "missingNodes": missing_nodes}).to_string());
    } else {
        say(&format!("{} {held}.", if args.dry_run { "Would delete" } else { "The nodes are deleting" }));
    }
    Ok(())
}

pub(super) fn adopt(args: &AdoptArgs, api: &ApiClient) -> Result<(), ApiClientError> {
    let effect = "This installation will delete in the storage by its own retention, and any other will stop doing so. A \
                  share must be mounted.";
    if !args.yes && !confirm(effect) {
        return Err(ApiClientError::Refused("Nothing was adopted.".into()));
    }
    let answer: Value =
        api.send_within(Method::POST, &route("adopt", "storage", args.storage.as_deref()), DISK_TIMEOUT)?;
    say(&if api.json { answer.to_string() } else { sanitize(&format!("Adopted {}.", text(&answer["storage"]))) });
    Ok(())
}

pub(super) fn forget(args: &ForgetArgs, api: &ApiClient) -> Result<(), ApiClientError> {
    let effect = "The recordings there will be neither listed nor deleted, and no backlog will be uploaded there.";
    if !args.yes && !confirm(effect) {
        return Err(ApiClientError::Refused("Nothing was forgotten.".into()));
    }
    let answer: Value =
        api.send_within(Method::POST, &route("forget", "location", Some(&args.location)), DISK_TIMEOUT)?;
    say(&if api.json { answer.to_string() } else { sanitize(&format!("Forgot {}.", text(&answer["location"]))) });
    Ok(())
}

fn route(action: &str, parameter: &str, value: Option<&str>) -> String {
    let query =
        form_urlencoded::Serializer::new(String::new()).extend_pairs(value.map(|value| (parameter, value))).finish();
    format!("/v3/recordings/{action}?{query}")
}
