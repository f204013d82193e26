//! The `/v3` API and its OpenAPI description.

mod compatibility;
pub(crate) mod console;
pub(crate) mod console_tasks;
mod first_administrator;
mod forms;
mod guarded_keys;
mod kick;
mod last_node;
mod openapi;
mod pages;
mod path_edits;
mod path_parts;
mod player;
mod privileged_callers;
mod reader_limit;
mod unix_socket;
mod users;
mod wall;

use std::time::Duration;

use serde_json::Value;
use weft_tests::http::{self, Answer};
use weft_tests::server::Server;

/// Sends JSON to `METHOD /path` with extra header lines.
fn send(server: &Server, route: &str, headers: &str, body: &Value) -> Answer {
    let (method, path) = route.split_once(' ').expect("a method and a path");
    http::send_with(method, server.api_address(), path, headers, &body.to_string(), Duration::from_secs(20)).unwrap()
}
