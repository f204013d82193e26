//! `POST PATH/data.json`: adds messages of timed data to a stream.

use std::time::Duration;

use axum::body::{Body, to_bytes};
use axum::http::header::{ALLOW, RETRY_AFTER};
use axum::http::{Method, StatusCode};
use tokio::time::timeout;
use weft_proto::credentials::ClientCredentials;
use weft_serve::auth::Action;
use weft_serve::data::{POST_BYTES_MAX, PostFailure};
use weft_serve::session::Services;

use crate::request::WebRequest;
use crate::respond::{WebError, WebResponse, empty};

const BODY_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) async fn post(
    services: &Services,
    head: &WebRequest,
    path: &str,
    body: Body,
) -> Result<WebResponse, WebError> {
    if head.method != Method::POST {
        return Err(WebError { header: Some((ALLOW, "OPTIONS, POST")), ..WebError::wrong_method() });
    }
    let credentials = head.authorization.as_deref().and_then(ClientCredentials::from_header);
    let request = head.permit_request(path, &head.query, credentials.as_ref());
    // The body of a stranger is never buffered.
    let permit = services.permit_action(Action::Data, request).await?;
    let body = timeout(BODY_TIMEOUT, to_bytes(body, POST_BYTES_MAX)).await;
    let body = body.map_err(|_| WebError::unlogged(StatusCode::REQUEST_TIMEOUT, "the body has not arrived"))?;
    let body = body.map_err(|_| WebError::unlogged(StatusCode::PAYLOAD_TOO_LARGE, "a post may have at most 512 KB"))?;
    let body =
        str::from_utf8(&body).map_err(|_| WebError::unlogged(StatusCode::BAD_REQUEST, "the body must be UTF-8"))?;
    match services.posts.post(&permit.path, body).await {
        Ok(()) => Ok(empty(StatusCode::NO_CONTENT, [])),
        Err(failure @ PostFailure::NoPublisher) => Err(WebError::unlogged(StatusCode::NOT_FOUND, failure)),
        Err(failure @ PostFailure::Invalid(_)) => Err(WebError::unlogged(StatusCode::BAD_REQUEST, failure)),
        Err(failure @ (PostFailure::Unconfirmed | PostFailure::CutOff)) => {
            Err(WebError::unlogged(StatusCode::GATEWAY_TIMEOUT, failure))
        }
        Err(failure @ PostFailure::TooFast(_)) => Err(WebError {
            header: Some((RETRY_AFTER, "1")),
            ..WebError::unlogged(StatusCode::TOO_MANY_REQUESTS, failure)
        }),
    }
}
