//! The `/v3` API and its OpenAPI description.

mod backends_edit_paths;
mod commands_and_files_need_credentials;
mod readers_count_from_setup;
mod routes_keep_to_their_description;
mod sessions_are_kicked;
mod the_console_shows_the_cluster;
mod the_only_node_stays;

use std::time::Duration;

use serde_json::Value;
use weft_tests::http::{self, Answer};
use weft_tests::server::Server;

/// Sends JSON to `METHOD /path` with extra header lines.
fn send(server: &Server, route: &str, headers: &str, body: &Value) -> Answer {
    let (method, path) = route.split_once(' ').expect("a method and a path");
    http::send_with(method, server.api_address(), path, headers, &body.to_string(), Duration::from_secs(20)).unwrap()
}
