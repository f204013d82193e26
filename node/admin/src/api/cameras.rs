//! `/v3/cameras`: searching a node's networks, which needs the permission `api`, and PTZ, which needs `ptz` instead.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, Query, Request, State};
use axum::response::{IntoResponse, Response};
use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use weft_serve::audit::AuditAct;
use weft_serve::camera::DiscoveredCamera;
use weft_serve::ptz::{CameraControls, PtzError};
use weft_serve::session::Services;

use super::access::{AccessRules, CallerDetails, refusal};
use super::openapi::{Routes, Schema, get, post};
use super::{ApiError, OK, OkBody, failure};

/// Finds cameras.
pub trait CameraSearch: Send + Sync {
    /// Searches the networks of the node with this name, or else of this one.
    fn discover(&self, node: Option<String>) -> BoxFuture<'_, Result<Vec<DiscoveredCamera>, ApiError>>;
}

type ControlState = State<(Arc<Services>, Arc<AccessRules>)>;

#[derive(Deserialize)]
struct DiscoveryQuery {
    node: Option<String>,
}

#[derive(Serialize, ToSchema)]
struct DiscoveryView {
    items: Vec<DiscoveredCamera>,
}

pub(super) fn discovery_routes<S>(search: Arc<dyn CameraSearch>) -> Routes<S> {
    let operation = post("/v3/cameras/discover", "Search a node's networks for ONVIF cameras, for three seconds")
        .audited_as(AuditAct::Probe)
        .query("node", "string", "The node that searches; by default, this one")
        .returns(Schema::of::<DiscoveryView>());
    Routes::default().route(operation, discover).with_state(search)
}

pub(super) fn control_routes<S>(services: Arc<Services>, rules: Arc<AccessRules>) -> Routes<S> {
    let speed = |direction| format!("The speed {direction}, from -1 to 1");
    let operation = |verb, summary| {
        post(&format!("/v3/cameras/{verb}/{{*name}}"), summary).unaudited().returns(Schema::of::<OkBody>())
    };
    let moves = operation("move", "Move a camera; needs the permission `ptz`")
        .query("pan", "number", &speed("to the right"))
        .query("tilt", "number", &speed("upwards"))
        .query("zoom", "number", &speed("inwards"))
        .query("seconds", "number", "When it stops unless the request is repeated: 1.5 by default, at most 10");
    let verbs = [
        ("move", moves),
        ("stop", operation("stop", "Stop a camera")),
        ("goto", operation("goto", "Move a camera to a preset").required_query("preset", "string")),
        ("save", operation("save", "Save a camera's position as a preset").required_query("name", "string")),
    ];
    let shows = get("/v3/cameras/controls/{*name}", "What the caller can do with a camera, and its presets");
    let routes = Routes::default().route(shows.returns(Schema::of::<CameraControls>()), controls);
    let routes = verbs.into_iter().fold(routes, |routes, (verb, operation)| {
        routes.route(operation, move |state, name, request| steer(state, name, request, verb))
    });
    routes.with_state((services, rules))
}

async fn discover(
    State(search): State<Arc<dyn CameraSearch>>,
    Query(query): Query<DiscoveryQuery>,
) -> Result<Json<DiscoveryView>, ApiError> {
    Ok(Json(DiscoveryView { items: search.discover(query.node.filter(|node| !node.is_empty())).await? }))
}

async fn controls(State((services, rules)): ControlState, Path(name): Path<String>, request: Request) -> Response {
    let caller = CallerDetails::of(&rules, request);
    respond(services.camera_controls(caller.permit_request(&name)).await)
}

async fn steer(
    State((services, rules)): ControlState,
    Path(name): Path<String>,
    request: Request,
    verb: &str,
) -> Response {
    let caller = CallerDetails::of(&rules, request);
    respond(services.steer_camera(verb, caller.permit_request(&name)).await.map(|()| OK))
}

fn respond(result: Result<impl Serialize, PtzError>) -> Response {
    match result {
        Ok(body) => Json(body).into_response(),
        Err(PtzError::Auth(error)) => refusal(error),
        Err(error) => failure(error.status(), &error.to_string()),
    }
}
