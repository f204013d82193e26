//! `weft recordings events`: searches the events on the playback server.

use std::collections::BTreeSet;

use clap::Args;
use serde::Deserialize;
use serde_json::Value;
use url::{Url, form_urlencoded};
use weft_proto::id::PathName;

use super::export::playback_server;
use super::{IntervalArgs, path_name};
use crate::cli::client::{ApiClient, ApiClientError};
use crate::cli::complain;
use crate::cli::list::ItemList;
use crate::cli::table::{table, text};

/// The largest page that the server returns.
const PAGE_EVENTS_MAX: usize = 1000;

#[derive(Debug, Args)]
pub(in crate::cli) struct EventsArgs {
    /// The path [default: all that you may play back]
    #[arg(value_parser = path_name)]
    path: Option<PathName>,
    /// Only events with one of these labels, separated by commas
    #[arg(long, value_name = "LABELS")]
    label: Option<String>,
    #[command(flatten)]
    interval: IntervalArgs,
    /// The number of events to list
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..))]
    limit: u32,
    /// The playback server of any node [default: that of the node at --api]
    #[arg(long, value_name = "URL")]
    playback: Option<Url>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct FoundEvents {
    items: Vec<Value>,
    next: Option<String>,
    missing_nodes: BTreeSet<String>,
}

pub(super) fn run(args: &EventsArgs, api: &ApiClient) -> Result<(), ApiClientError> {
    let server = args.playback.clone().map_or_else(|| playback_server(api), Ok)?;
    let mut list = ItemList::default();
    let mut cursor = Some(String::new());
    while let Some(from) = &cursor
        && let wanted @ 1.. = (args.limit as usize).saturating_sub(list.items.len())
    {
        let page = fetch(api, &server, args, from, wanted.min(PAGE_EVENTS_MAX))?;
        list.items.extend(page.items);
        list.missing_nodes.extend(page.missing_nodes);
        cursor = page.next;
    }
    list.print(api.json, |events| table(&["DATE", "PATH", "LABEL", "SCORE", "START", "END"], events.iter().map(row)));
    if cursor.is_some() {
        complain("There may be older events: raise --limit, or give an earlier --end.");
    }
    Ok(())
}

fn fetch(
    api: &ApiClient,
    server: &Url,
    args: &EventsArgs,
    cursor: &str,
    limit: usize,
) -> Result<FoundEvents, ApiClientError> {
    let query = form_urlencoded::Serializer::new(args.interval.query())
        .append_pair("path", args.path.as_ref().map_or("", PathName::as_str))
        .append_pair("label", args.label.as_deref().unwrap_or_default())
        .append_pair("cursor", cursor)
        .append_pair("limit", &limit.to_string())
        .finish();
    let mut body = Vec::new();
    api.download(server, &format!("/events/search?{query}"), |_, bytes| {
        body.extend_from_slice(bytes);
        Ok(())
    })?;
    serde_json::from_slice(&body).map_err(|error| ApiClientError::BadAnswer(error.to_string()))
}

fn row(event: &Value) -> Vec<String> {
    ["date", "path", "label", "score", "start", "end"].map(|key| text(&event[key])).into()
}
