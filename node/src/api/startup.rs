//! The API of a node that is in no cluster yet: it lives, and says what it waits for.

use std::sync::Arc;
use std::time::Instant;

use axum::http::header::CONNECTION;
use axum::http::{HeaderValue, StatusCode};
use axum::middleware::map_response;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Json, Router};
use serde_json::json;

use super::{failure, no_sniffing};

/// What a node waits for, in words.
pub type WaitReason = Arc<dyn Fn() -> String + Send + Sync>;

/// Answers `/health` and `/ready`, and all else with what the node waits for.
pub fn waiting(version: &'static str, since: Instant, reason: WaitReason) -> Router {
    let health = move || async move {
        Json(json!({"status": "up", "version": version, "uptime": since.elapsed().as_secs()})).into_response()
    };
    let why = reason.clone();
    let ready = move || async move {
        (StatusCode::SERVICE_UNAVAILABLE, Json(json!({"status": "not ready", "reason": why()}))).into_response()
    };
    let other = move || async move { unavailable(&reason()) };
    Router::new()
        .route("/health", get(health))
        .route("/ready", get(ready))
        .fallback(other)
        .layer(map_response(no_sniffing))
        .layer(map_response(last))
}

/// The next request may find the node in its cluster: it comes on another connection.
async fn last(mut response: Response) -> Response {
    response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    response
}

fn unavailable(reason: &str) -> Response {
    failure(StatusCode::SERVICE_UNAVAILABLE, reason)
}

#[cfg(test)]
mod tests {
    use axum::body::{Body, to_bytes};
    use axum::http::Request;
    use serde_json::Value;
    use tower::ServiceExt as _;

    use super::*;

    #[tokio::test]
    async fn a_node_that_waits_lives_and_says_for_what() {
        let router = waiting("1", Instant::now(), Arc::new(|| "waits for b".into()));
        for (path, status, key, said) in [
            ("/health", StatusCode::OK, "status", "up"),
            ("/ready", StatusCode::SERVICE_UNAVAILABLE, "reason", "waits for b"),
            ("/v3/paths/list", StatusCode::SERVICE_UNAVAILABLE, "error", "waits for b"),
        ] {
            let answer = router.clone().oneshot(Request::get(path).body(Body::empty()).unwrap()).await.unwrap();
            assert_eq!(answer.status(), status, "{path}");
            let body = to_bytes(answer.into_body(), 1000).await.unwrap();
            assert_eq!(serde_json::from_slice::<Value>(&body).unwrap()[key], said, "{path}");
        }
    }
}
