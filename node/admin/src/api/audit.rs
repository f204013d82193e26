//! Records API requests in the audit trail.
//!
//! Each [`Operation`] declares its act, so a new route cannot be forgotten. The checks of access and the handlers add what
//! only they know, through the functions of this module.

use std::cell::RefCell;
use std::sync::Arc;

use axum::extract::{FromRequestParts as _, MatchedPath, RawPathParams, Request, State};
use axum::http::StatusCode;
use axum::middleware::Next;
use axum::response::Response;
use serde_json::Value;
use weft_base::text::redact_query;
use weft_config::{Edit, EffectiveConfig};
use weft_proto::query::query_value;
use weft_serve::audit::{AuditAct, AuditEvent, AuditResult, AuditTrail};
use weft_serve::auth::AuthError;

use super::access::AccessRules;
use super::openapi::Operation;

/// The parameters that an entry shows. Others may be secrets.
const SHOWN_PARAMETERS: [&str; 4] = ["start", "end", "force", "protect"];

tokio::task_local! {
    static REQUEST: RefCell<AuditedRequest>;
}

/// The state of the middleware.
pub(super) struct ApiAudit {
    pub(super) trail: Arc<AuditTrail>,
    pub(super) rules: Arc<AccessRules>,
    pub(super) operations: Arc<[Operation]>,
}

/// A request in progress. It is recorded when dropped, because a change continues if its client leaves.
struct AuditedRequest {
    trail: Arc<AuditTrail>,
    event: AuditEvent,
    /// Otherwise only a refusal is recorded.
    is_act: bool,
    is_admitted: bool,
}

/// The middleware.
pub(super) async fn record(State(audit): State<Arc<ApiAudit>>, request: Request, next: Next) -> Response {
    let mut event = audit.rules.attempt(&request);
    let (mut head, body) = request.into_parts();
    let variables = RawPathParams::from_request_parts(&mut head, &()).await;
    let variable = variables.iter().flatten().next().map(|(_, value)| value.to_owned());
    let query = head.uri.query().unwrap_or_default();
    let route = head.extensions.get().map_or("", MatchedPath::as_str);
    let act = audit.operations.iter().find_map(|operation| operation.act_at(&head.method, route));
    event.act = act.unwrap_or(event.act);
    event.object = variable.or_else(|| query_value(query, "path")).unwrap_or_default();
    event.detail = format!("{} {}", head.method, route.replace('*', ""));
    event
        .detail
        .extend(SHOWN_PARAMETERS.iter().filter_map(|name| Some(format!(" {name}={}", query_value(query, name)?))));
    // See `log_in`.
    let is_act = act.is_some_and(|act| act != AuditAct::Login);
    let is_change = !head.method.is_safe();
    let audited = AuditedRequest { trail: audit.trail.clone(), event, is_act, is_admitted: false };
    let respond = async {
        let response = next.run(Request::from_parts(head, body)).await;
        update(|request| request.conclude(response.status()));
        let was_attempted = REQUEST.with(|request| request.borrow().was_attempted());
        (response, was_attempted)
    };
    // The end of the scope records the request.
    let (response, was_attempted) = REQUEST.scope(RefCell::new(audited), respond).await;
    if is_change && was_attempted {
        // A change that was acknowledged must be in the trail, even if the node is killed right after.
        audit.trail.flush().await;
    }
    response
}

/// Notes that the caller was admitted.
pub(super) fn admit(user: Option<&str>) {
    update(|request| {
        request.is_admitted = true;
        request.event.user = user.unwrap_or_default().to_owned();
    });
}

/// Notes that the caller was refused.
pub(super) fn refuse(error: AuthError) {
    update(|request| request.event.result = AuditResult::Refused(error));
}

/// Names an object that is not in the URL.
pub(super) fn set_object(object: String) {
    update(|request| request.event.object = object);
}

/// Adds the note of the link that is made or revoked.
pub(super) fn set_note(note: &str) {
    update(|request| note.clone_into(&mut request.event.note));
}

/// Describes the act in place of its route.
pub(super) fn set_detail(detail: &str) {
    update(|request| detail.clone_into(&mut request.event.detail));
}

/// Names the object of an edit.
pub(super) fn set_edit(edit: &Edit, before: &EffectiveConfig) {
    set_object(edit.subject(before));
}

/// Notes that the request is a dry run.
pub(super) fn skip() {
    update(|request| request.is_act = false);
}

/// Notes that the request asks for secrets.
pub(super) fn read_secrets() {
    update(|request| {
        request.is_act = true;
        request.event.act = AuditAct::Secrets;
        request.event.set_series(request.event.detail.clone());
    });
}

/// Notes a row of a response, whose query may have a client's password.
pub(super) fn show_session(row: &Value) {
    if row["query"].as_str().is_some_and(|query| redact_query(query) != query) {
        read_secrets();
    }
}

/// Records a login. The console repeats its request, and marks the one that follows its form as `is_new`.
pub(super) fn log_in(is_new: bool) {
    update(|AuditedRequest { trail, event, .. }| {
        event.result = AuditResult::Done;
        if is_new { trail.record_first(event) } else { trail.record(event) }
    });
}

fn update(change: impl FnOnce(&mut AuditedRequest)) {
    // A router without services has no trail.
    let _ = REQUEST.try_with(|request| change(&mut request.borrow_mut()));
}

impl AuditedRequest {
    /// Whether it is an act that has reached its handler.
    const fn was_attempted(&self) -> bool {
        self.is_act && self.is_admitted
    }

    fn conclude(&mut self, status: StatusCode) {
        self.event.result = match (self.event.result, status) {
            (refused @ AuditResult::Refused(_), _) => refused,
            (_, StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN) if self.is_act => {
                AuditResult::Refused(AuthError::Forbidden)
            }
            _ => AuditResult::of(status.is_success() || status == StatusCode::NOT_MODIFIED),
        };
    }
}

impl Drop for AuditedRequest {
    fn drop(&mut self) {
        let is_recorded = match self.event.result {
            AuditResult::Refused(error) => self.is_act || error != AuthError::NoCredentials,
            _ => self.was_attempted(),
        };
        if is_recorded {
            self.trail.record(&self.event);
        }
    }
}
