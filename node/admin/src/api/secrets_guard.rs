//! Restricts backups and join tokens. A backup contains every password; a node that joins receives them too, and
//! can set commands.

use axum::response::{IntoResponse, Response};

use super::config::{RequestUser, is_privileged};
use super::needs_credentials;

/// Requires credentials even from the node's machine, where any user's program can reach the API.
pub(super) async fn guard_secrets(caller: RequestUser, answer: impl Future<Output: IntoResponse>) -> Response {
    if !is_privileged(&caller) {
        return needs_credentials("backups and join tokens need credentials");
    }
    answer.await.into_response()
}
