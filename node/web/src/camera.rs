//! `PATH/.camera/VERB`: the player's PTZ, and the title of its page. Changes use `PUT`, for which the page of another site needs a login.

use axum::http::{Method, StatusCode};
use serde_json::{Value, json};
use weft_proto::credentials::ClientCredentials;
use weft_serve::ptz::PtzError;
use weft_serve::session::Services;

use crate::request::WebRequest;
use crate::respond::{WebError, WebResponse, empty, ok};

pub(crate) async fn control(
    services: &Services,
    head: &WebRequest,
    path: &str,
    verb: &str,
) -> Result<WebResponse, WebError> {
    let credentials = head.authorization.as_deref().and_then(ClientCredentials::from_header);
    let request = head.permit_request(path, &head.query, credentials.as_ref());
    let result = match (&head.method, verb) {
        (&Method::GET, "controls") => services.camera_controls(request).await.map(|controls| ok_json(&json!(controls))),
        (&Method::GET, "about") => services.describe_camera(request).await.map(|about| ok_json(&json!(about))),
        (&Method::PUT, _) => services.steer_camera(verb, request).await.map(|()| empty(StatusCode::NO_CONTENT, [])),
        _ => return Err(WebError::wrong_method()),
    };
    result.map_err(|error| match error {
        PtzError::Auth(error) => error.into(),
        error => WebError::unlogged(error.status(), error),
    })
}

fn ok_json(body: &Value) -> WebResponse {
    ok("application/json", body.to_string().into())
}
