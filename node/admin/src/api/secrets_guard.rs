//! Restricts backups and join tokens. A backup contains every password; a node that joins receives them too, and
//! can set commands.

use std::sync::Arc;

use axum::Extension;
use axum::response::{IntoResponse, Response};
use weft_config::protected::has_users;

use super::access::LocalCaller;
use super::config::{ConfigSource, RequestUser, is_privileged};
use super::needs_credentials;

/// Requires credentials. While no users are configured, local callers are exempt so that existing scripts still work.
pub(super) async fn guard_secrets(
    config: Option<Arc<dyn ConfigSource>>,
    caller: RequestUser,
    local: Option<Extension<LocalCaller>>,
    answer: impl Future<Output: IntoResponse>,
) -> Response {
    if !is_privileged(&caller) {
        if local.is_none() {
            return needs_credentials("backups and join tokens need credentials from another host or through a proxy");
        }
        if config.is_some_and(|config| has_users(&config.in_force().shared)) {
            return needs_credentials("backups and join tokens need credentials once there are users");
        }
    }
    answer.await.into_response()
}
