//! The requests that a node sends to webhooks, one for each type of event.

#![expect(dead_code, reason = "the types only describe what other crates serialize")]

use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::{Map, Value, json};
use utoipa::ToSchema;
use weft_config::hooks::HookKind;
use weft_config::webhooks::{
    AUDIT, CAMERA_EVENT, LABELLED_EVENT, PROBLEM_END, PROBLEM_START, RECORD_RESUME, RECORD_STOP, USAGE,
};
use weft_recording::archive::EventView;
use weft_serve::audit::AuditEntry;
use weft_serve::usage::UsageRecord;

use super::Schema;
use super::schema::scalar;
use crate::problems::ProblemEntry;

/// The `data` of an event of a client, a path or a segment. A connection has only `connection`.
#[derive(ToSchema)]
struct HookData {
    path: Option<String>,
    /// The capture groups of the path's regular expression.
    groups: Option<Vec<String>>,
    /// The client's query, without passwords and tokens.
    query: Option<String>,
    connection: Option<WebhookClient>,
    source: Option<WebhookClient>,
    reader: Option<WebhookClient>,
    segment: Option<WebhookSegment>,
    /// At a session's end: what a reader has got, a publisher has sent, or a connection has carried in both directions.
    bytes: Option<u64>,
    /// At its end: how long it has lasted.
    seconds: Option<f64>,
    /// At its end: its protocol, as the log names it.
    protocol: Option<String>,
    /// Why it has ended, in the words of the log.
    reason: Option<String>,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct WebhookClient {
    /// Its type in the API.
    r#type: String,
    id: String,
    remote_addr: Option<String>,
    user: String,
}

#[derive(ToSchema)]
struct WebhookSegment {
    /// The name of its file.
    path: String,
    /// In seconds, once it is complete.
    duration: Option<f64>,
}

/// The `data` of a recording that stops or resumes.
#[derive(ToSchema)]
struct RecordStateData {
    path: String,
    reason: Option<String>,
}

/// The `data` of something that an ONVIF camera has detected.
#[derive(ToSchema)]
struct CameraEventData {
    path: String,
    /// Such as `motion`.
    kind: String,
    /// `start`, `end` or `instant`.
    phase: String,
    topic: String,
    source: BTreeMap<String, String>,
    data: BTreeMap<String, String>,
}

/// Returns the document's `webhooks`, and adds their schemas to `components`.
pub(super) fn describe(components: &mut Map<String, Value>) -> Map<String, Value> {
    let of_hooks = HookKind::ALL.into_iter().flat_map(|kind| [Some(kind.start()), kind.end()]).flatten();
    let others = [
        (RECORD_STOP, Schema::of::<RecordStateData>()),
        (RECORD_RESUME, Schema::of::<RecordStateData>()),
        (CAMERA_EVENT, Schema::of::<CameraEventData>()),
        (LABELLED_EVENT, Schema::of::<EventView>()),
        (PROBLEM_START, Schema::of::<ProblemEntry>()),
        (PROBLEM_END, Schema::of::<ProblemEntry>()),
        (AUDIT, Schema::of::<AuditEntry>()),
        (USAGE, Schema::of::<UsageRecord>()),
    ];
    let all = of_hooks.map(|name| (name.event, Schema::of::<HookData>())).chain(others);
    all.map(|(event, data)| (event.to_owned(), request(event, &data, components))).collect()
}

fn request(event: &str, data: &Schema, components: &mut Map<String, Value>) -> Value {
    let body = json!({
        "type": "object",
        "required": ["id", "type", "timestamp", "node", "data"],
        "properties": {
            "id": scalar("uuid"),
            "type": {"type": "string", "enum": [event]},
            "timestamp": scalar("date-time"),
            "node": scalar("string"),
            "data": data.render(components),
        },
    });
    // A generator makes types only of named schemas.
    let name = format!("{}{}Webhook", event[..1].to_uppercase(), &event[1..]);
    let reference = json!({"$ref": format!("#/components/schemas/{name}")});
    components.insert(name, body);
    let header = |name| json!({"in": "header", "name": name, "required": true, "schema": scalar("string")});
    let headers = ["webhook-id", "webhook-timestamp", "webhook-signature"].map(header);
    json!({"post": {
        "security": [],
        "parameters": headers,
        "requestBody": {"required": true, "content": {"application/json": {"schema": reference}}},
        "responses": {"2XX": {"description": "The event is delivered"}},
    }})
}
