//! The API of a node that has not joined a cluster yet. It reports that the node is alive and what it is waiting for.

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

/// Describes what the node is waiting for.
pub type WaitReason = Arc<dyn Fn() -> String + Send + Sync>;

/// Serves `/health`, and answers `/ready` and all other routes with 503 and the reason.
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
        .layer(map_response(close_connection))
}

/// Closes the connection, so that the next request reaches the full API once the node has joined.
async fn close_connection(mut response: Response) -> Response {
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
    async fn waiting_node_is_healthy_but_not_ready() {
        let router = waiting("1", Instant::now(), Arc::new(|| "waits for b".into()));
        for (path, status, key, expected) in [
            ("/health", StatusCode::OK, "status", "up"),
            ("/ready", StatusCode::SERVICE_UNAVAILABLE, "reason", "waits for b"),
            ("/v3/paths/list", StatusCode::SERVICE_UNAVAILABLE, "error", "waits for b"),
        ] {
            let answer = router.clone().oneshot(Request::get(path).body(Body::empty()).unwrap()).await.unwrap();
            assert_eq!(answer.status(), status, "{path}");
            let body = to_bytes(answer.into_body(), 1000).await.unwrap();
            assert_eq!(serde_json::from_slice::<Value>(&body).unwrap()[key], expected, "{path}");
        }
    }
}
