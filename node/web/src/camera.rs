//! `PATH/.camera/VERB`: the player's PTZ. Changes use `PUT`, for which the page of another site needs a login.

use axum::http::Method;
use weft_proto::credentials::ClientCredentials;
use weft_serve::http::Body;
use weft_serve::ptz::PtzError;

use super::head::RequestHead;
use super::respond::{HttpError, HttpResponse, NO_CACHE, done, ok};
use super::server::HlsServer;

/// The path and the verb of such a request.
pub(super) fn target(url_path: &str) -> Option<(&str, &str)> {
    url_path.strip_prefix('/')?.rsplit_once("/.camera/")
}

impl RequestHead {
    pub(super) async fn control_camera(&self, server: &HlsServer, (path, verb): (&str, &str)) -> HttpResponse {
        let credentials = self.authorization.as_deref().and_then(ClientCredentials::from_header);
        let request = self.permit_request(path, &self.query, credentials.as_ref());
        let result = match (&self.method, verb) {
            (&Method::GET, "controls") => server.services.camera_controls(request).await.map(|controls| {
                ok("application/json", NO_CACHE, Body::from(serde_json::to_string(&controls).unwrap_or_default()))
            }),
            (&Method::PUT, _) => server.services.steer_camera(verb, request).await.map(|()| done()),
            _ => return HttpError::Method.into(),
        };
        result.unwrap_or_else(|error| match error {
            PtzError::Auth(error) => self.refuse(HttpError::Auth(error)),
            error => {
                let mut response = HttpResponse::from(HttpError::Bad(error.to_string().into()));
                *response.status_mut() = error.status();
                response
            }
        })
    }
}
