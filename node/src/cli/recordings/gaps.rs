//! `weft recordings gaps`.

use std::collections::BTreeSet;
use std::time::Duration;

use clap::Args;
use serde::Deserialize;
use serde_json::Value;
use weft_base::text::length;
use weft_proto::id::PathName;
use weft_proto::time::parse_iso8601;

use super::{DISK_TIMEOUT, IntervalArgs, path_name};
use crate::cli::client::{ApiClient, ApiClientError};
use crate::cli::list::ItemList;
use crate::cli::table::{table, text};

#[derive(Debug, Args)]
pub(in crate::cli) struct GapsArgs {
    /// The path
    #[arg(value_parser = path_name)]
    path: PathName,
    #[command(flatten)]
    interval: IntervalArgs,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct GapList {
    items: Vec<Value>,
    missing_nodes: BTreeSet<String>,
}

pub(super) fn run(GapsArgs { path, interval }: &GapsArgs, api: &ApiClient) -> Result<(), ApiClientError> {
    let gaps: GapList = api.get_within(&format!("/v3/recordings/gaps/{path}?{}", interval.query()), DISK_TIMEOUT)?;
    let mut list = ItemList::default();
    list.items = gaps.items;
    list.missing_nodes = gaps.missing_nodes;
    list.print(api.json, |gaps| table(&["START", "LENGTH", "NODE", "CAUSE"], gaps.iter().map(row)));
    Ok(())
}

fn row(gap: &Value) -> Vec<String> {
    let micros = |key: &str| gap[key].as_str().and_then(parse_iso8601).map_or(0, |date| date.unix_micros());
    let lost = Duration::from_micros(micros("end").abs_diff(micros("start")));
    vec![text(&gap["start"]), length(lost), text(&gap["node"]), text(&gap["reason"])]
}
