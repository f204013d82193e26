//! One attempt to deliver an event. The headers and signature follow the Standard Webhooks specification.
//!
//! An edge has no secret to sign with, and usually no URL. A core node does that for it, but only for events that carry
//! the edge's name and concern its paths.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use aws_lc_rs::hmac;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use hyper::{Request, StatusCode};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use uuid::Uuid;
use weft_base::query::{Caller, Callers, PeerQuery, QueryRouter};
use weft_cluster::membership::Cluster;
use weft_cluster::ownership::PathScope;
use weft_config::webhooks::WebhookConfig;

use super::Hooks;
use crate::io::client::HttpClient;
use crate::limits::WEBHOOK_RESPONSE_BYTES_MAX;
use crate::uplink::{NO_CORE, Uplink};

/// How long one attempt may take.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);

/// The same through a core node.
const DELEGATED_TIMEOUT: Duration = Duration::from_secs(12);

/// For this long, an edge may report the end of the streams that have left its scope.
const SCOPE_GRACE: Duration = Duration::from_secs(60);

/// An endpoint as it is configured now.
pub(super) struct WebhookTarget {
    pub(super) config: WebhookConfig,
    pub(super) name: WebhookName,
    client: HttpClient,
}

/// An endpoint's origin, and the number of earlier endpoints with that origin.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct WebhookName(String, usize);

#[derive(Clone)]
pub(super) struct WebhookEvent {
    pub(super) id: Uuid,
    pub(super) body: Bytes,
}

/// Posts an edge's event. The response is the status, or the error.
#[derive(Serialize, Deserialize)]
struct PostWebhook(WebhookName, Value);

impl PeerQuery for PostWebhook {
    const NAME: &str = "postWebhook";
    const CALLERS: Callers = Callers::Any;
    type Response = Result<u16, String>;
}

/// Signs an edge's event, for an endpoint on the edge's machine.
#[derive(Serialize, Deserialize)]
struct SignWebhook(WebhookName, Value);

impl PeerQuery for SignWebhook {
    const NAME: &str = "signWebhook";
    const CALLERS: Callers = Callers::Any;
    type Response = SignedEvent;
}

#[derive(Serialize, Deserialize)]
struct SignedEvent {
    id: Uuid,
    body: String,
    timestamp: u64,
    signature: String,
}

/// The scope with which each edge last sent an event, and the one before it with the time of the change.
#[derive(Default)]
pub(super) struct EdgeScopes(HashMap<String, (PathScope, Option<(PathScope, Instant)>)>);

impl EdgeScopes {
    /// Returns the edge's earlier scope if that has just been replaced.
    fn note(&mut self, edge: &str, scope: &PathScope, now: Instant) -> Option<PathScope> {
        let (known, earlier) = self.0.entry(edge.to_owned()).or_insert_with(|| (scope.clone(), None));
        if known != scope {
            *earlier = Some((std::mem::replace(known, scope.clone()), now));
        }
        earlier.clone().filter(|(_, changed)| now - *changed < SCOPE_GRACE).map(|(scope, _)| scope)
    }
}

impl WebhookTarget {
    pub(super) fn new(config: &WebhookConfig, earlier: &[WebhookConfig]) -> Self {
        let client = HttpClient::new(config.fingerprint.into()).with_trust_setting("fingerprint");
        let origin = config.origin();
        let position = earlier.iter().filter(|other| other.origin() == origin).count();
        Self { config: config.clone(), name: WebhookName(origin, position), client }
    }

    pub(super) async fn deliver(&self, event: &WebhookEvent, uplink: &Uplink) -> Result<StatusCode, String> {
        if !self.config.is_signed_at_core() {
            return self.post(self.sign(event)).await;
        }
        let (name, body) = (self.name.clone(), serde_json::from_slice(&event.body).unwrap_or_default());
        if !self.config.is_posted_at_core() {
            let signed = uplink.ask(&SignWebhook(name, body), ATTEMPT_TIMEOUT).await;
            return self.post(signed.ok_or(NO_CORE)?).await;
        }
        let response = uplink.ask(&PostWebhook(name, body), DELEGATED_TIMEOUT).await;
        StatusCode::from_u16(response.ok_or(NO_CORE)??).map_err(|error| error.to_string())
    }

    fn sign(&self, event: &WebhookEvent) -> SignedEvent {
        let timestamp = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        let (body, signature) =
            (String::from_utf8_lossy(&event.body).into(), signature(&self.config.secret, event, timestamp));
        SignedEvent { id: event.id, body, timestamp, signature }
    }

    async fn post(&self, event: SignedEvent) -> Result<StatusCode, String> {
        let request = Request::post(self.config.url.as_str())
            .header("content-type", "application/json")
            .header("webhook-id", event.id.to_string())
            .header("webhook-timestamp", event.timestamp)
            .header("webhook-signature", event.signature)
            .body(event.body.into())
            .map_err(|error| error.to_string())?;
        let sending = self.client.send_for_status(request, WEBHOOK_RESPONSE_BYTES_MAX);
        match tokio::time::timeout(ATTEMPT_TIMEOUT, sending).await {
            Ok(response) => response.map(|response| response.status()).map_err(|error| error.to_string()),
            Err(_) => Err(format!("no response within {} s", ATTEMPT_TIMEOUT.as_secs())),
        }
    }
}

impl Hooks {
    /// Signs and posts events for edges.
    pub fn add_queries(self: &Arc<Self>, router: &mut QueryRouter, cluster: &Cluster) {
        let context = (self.clone(), cluster.clone());
        router.add(&context, async |(hooks, cluster), edge, SignWebhook(name, body)| {
            let target = hooks.webhooks.target(&name)?;
            hooks.sign_for(&cluster, edge, &target, &body)
        });
        router.add(&context, async |(hooks, cluster), edge, PostWebhook(name, body)| {
            let target = hooks.webhooks.target(&name)?;
            let status = match hooks.sign_for(&cluster, edge, &target, &body) {
                Some(signed) => target.post(signed).await,
                // The edge gives such an event up at once.
                None => Ok(StatusCode::FORBIDDEN),
            };
            Some(status.map(|status| status.as_u16()))
        });
    }

    /// Returns `None` if the edge may not report this event, or the target does not want it.
    fn sign_for(&self, cluster: &Cluster, edge: Caller, target: &WebhookTarget, body: &Value) -> Option<SignedEvent> {
        let label = cluster.state().read().members().get(edge.node)?.facts.name.clone();
        let id = body["id"].as_str()?.parse().ok()?;
        let earlier = self.edge_scopes.lock().note(&label, &edge.scope, Instant::now());
        let is_in_scope = [edge.scope].into_iter().chain(earlier).any(|scope| may_report(&label, &scope, body));
        let is_permitted = is_in_scope && target.config.wants(body["type"].as_str()?);
        is_permitted.then(|| target.sign(&WebhookEvent { id, body: body.to_string().into() }))
    }
}

fn may_report(edge: &str, scope: &PathScope, event: &Value) -> bool {
    let is_in_scope = match &event["data"]["path"] {
        Value::Null => !scope.is_empty(),
        path => path.as_str().is_some_and(|path| scope.contains(path)),
    };
    let subject = &event["data"]["subject"];
    let is_own = |name: &Value| match subject["type"].as_str() {
        Some("path") => name.as_str().is_some_and(|path| scope.contains(path)),
        Some("node") => name == edge,
        _ => true,
    };
    event["node"] == edge && is_in_scope && subject["names"].as_array().into_iter().flatten().all(is_own)
}

fn signature(secret: &[u8], event: &WebhookEvent, timestamp: u64) -> String {
    let signed = [format!("{}.{timestamp}.", event.id).as_bytes(), &event.body].concat();
    format!("v1,{}", STANDARD.encode(hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, secret), &signed)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn earlier_scope_counts_for_a_minute() {
        let (mut scopes, start) = (EdgeScopes::default(), Instant::now());
        assert_eq!(scopes.note("shop", PathScope::all(), start), None);
        let earlier =
            [0, 59, 60].map(|seconds| scopes.note("shop", PathScope::none(), start + Duration::from_secs(seconds)));
        assert_eq!(earlier, [Some(PathScope::all().clone()), Some(PathScope::all().clone()), None]);
    }

    #[test]
    fn edge_reports_only_under_its_name_and_about_its_paths() {
        let scope = PathScope::parse(&["shop/*".into()]).unwrap();
        let event = |node: &str, path: Value| serde_json::json!({"node": node, "data": {"path": path}});
        assert!(may_report("shop", &scope, &event("shop", "shop/door".into())));
        assert!(may_report("shop", &scope, &event("shop", Value::Null)));
        assert!(!may_report("shop", &scope, &event("shop", "bank/door".into())));
        assert!(!may_report("shop", &scope, &event("shop", vec!["bank/door"].into())));
        assert!(!may_report("shop", &scope, &event("bank", "shop/door".into())));
        assert!(!may_report("shop", PathScope::none(), &event("shop", Value::Null)));
    }

    #[test]
    fn edge_reports_only_its_own_problems() {
        let scope = PathScope::parse(&["shop/*".into()]).unwrap();
        let may_name = |kind: &str, name: &str| {
            let event = serde_json::json!({"node": "shop", "data": {"subject": {"type": kind, "names": [name]}}});
            may_report("shop", &scope, &event)
        };
        assert!(may_name("path", "shop/door") && may_name("node", "shop"));
        assert!(!may_name("path", "bank/door") && !may_name("node", "bank"));
    }
}
