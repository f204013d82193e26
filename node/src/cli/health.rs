//! `weft health`: reports a node's health as an exit code. It is meant for health checks where no other HTTP client
//! is available, as in the container image.

use std::time::Duration;

use serde_json::Value;
use weft_base::exit::Exit;

use super::client::{ApiClient, ApiClientError};
use super::table::text;
use super::{complain, say};

/// Health checks run often and should fail fast. A healthy node responds within milliseconds, although `/ready` may
/// briefly wait for other nodes.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

/// Requests `/health` or `/ready`. Fails on an error response or a timeout.
pub(super) fn run(client: &ApiClient, ready: bool) -> Exit {
    let path = if ready { "/ready" } else { "/health" };
    let answer = client.probe(path, REQUEST_TIMEOUT).and_then(|bytes| {
        serde_json::from_slice::<Value>(&bytes).map_err(|error| ApiClientError::BadAnswer(error.to_string()))
    });
    match answer {
        Ok(answer) if client.json => say(&answer.to_string()),
        Ok(answer) => say(&text(&answer["status"])),
        Err(error) => {
            complain(&error.to_string());
            return Exit::Failure;
        }
    }
    Exit::Ok
}
