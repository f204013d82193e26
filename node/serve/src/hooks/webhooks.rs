//! Posts events to HTTP endpoints: one queue and one task per endpoint, so events arrive in order and a slow endpoint
//! delays no other.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use actix_rt::ArbiterHandle;
use arc_swap::ArcSwap;
use hyper::StatusCode;
use parking_lot::{Mutex, RwLock};
use serde::Serialize;
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tracing::{info, warn};
use uuid::Uuid;
use weft_base::clock::rfc3339_millis;
use weft_config::hooks::HookKind;
use weft_config::webhooks::{USAGE, WebhookConfig};

use super::usage_outbox::UsageOutbox;
use super::webhook_target::{WebhookEvent, WebhookName, WebhookTarget};
use crate::limits::WEBHOOK_QUEUE_MAX;
use crate::uplink::Uplink;
use crate::usage::UsageLedger;

/// Seconds between the attempts for one event. In total they outlast a server restart.
const RETRY_SECONDS: [u64; 6] = [1, 2, 4, 8, 16, 32];

/// Queue capacity reserved for path events, so that a flood of connections cannot displace them.
const RESERVED_FOR_PATHS: usize = WEBHOOK_QUEUE_MAX / 4;

/// The configured endpoints.
pub(super) struct Webhooks {
    node: String,
    thread: ArbiterHandle,
    uplink: Uplink,
    queues: RwLock<Vec<WebhookQueue>>,
}

struct WebhookQueue {
    endpoint: Arc<WebhookEndpoint>,
    events: mpsc::Sender<WebhookEvent>,
}

pub(super) struct WebhookEndpoint {
    id: Uuid,
    origin: String,
    target: ArcSwap<WebhookTarget>,
    uplink: Uplink,
    counters: Mutex<WebhookCounters>,
    usage: UsageOutbox,
}

#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct WebhookCounters {
    /// Events that are queued or being sent.
    pending: u64,
    delivered: u64,
    retries: u64,
    /// Events abandoned after their last attempt.
    failed: u64,
    /// Events dropped because the queue was full.
    dropped: u64,
    /// Why the last attempt failed, if it did.
    error: Option<String>,
}

impl Webhooks {
    pub(super) fn new(node: &str, thread: ArbiterHandle, uplink: Uplink) -> Self {
        Self { node: node.to_owned(), thread, uplink, queues: RwLock::default() }
    }

    /// Applies the configuration. An endpoint whose URL is unchanged keeps its queue and counters.
    pub(super) fn configure(&self, configs: &[WebhookConfig]) {
        let mut queues = self.queues.write();
        let mut old = std::mem::take(&mut *queues);
        for (position, config) in configs.iter().enumerate() {
            let target = Arc::new(WebhookTarget::new(config, &configs[..position]));
            if let Some(index) = old.iter().position(|queue| queue.endpoint.target.load().config.url == config.url) {
                old[index].endpoint.target.store(target);
                queues.push(old.swap_remove(index));
                continue;
            }
            let endpoint = Arc::new(WebhookEndpoint {
                id: Uuid::new_v4(),
                origin: config.origin(),
                target: target.into(),
                uplink: self.uplink.clone(),
                counters: Mutex::default(),
                usage: UsageOutbox::default(),
            });
            let (events, receiver) = mpsc::channel(WEBHOOK_QUEUE_MAX);
            let delivering = endpoint.clone();
            self.thread.spawn_fn(move || drop(actix_rt::spawn(delivering.run(receiver))));
            queues.push(WebhookQueue { endpoint, events });
        }
        for WebhookQueue { endpoint, .. } in old {
            if let events @ 1.. = endpoint.pending() {
                warn!(endpoint = endpoint.origin, events, "webhook closed with undelivered events");
            }
        }
    }

    /// Queues an event for the endpoints that want it.
    pub(super) fn send(&self, name: &str, kind: HookKind, data: impl Fn() -> Value) {
        self.send_data(name, if kind.is_per_client() { RESERVED_FOR_PATHS } else { 0 }, data);
    }

    /// Sends the totals of the active paths to the endpoints that name `usage`.
    pub(super) fn send_usage(&self, ledger: &UsageLedger) {
        let endpoints = self.billing_endpoints();
        if endpoints.is_empty() {
            return ledger.forget_inactive();
        }
        let records =
            ledger.report().into_iter().map(|record| (record.path.clone(), self.event(USAGE, &json!(record))));
        let records: Vec<_> = records.collect();
        endpoints.iter().for_each(|endpoint| endpoint.usage.add(&records));
    }

    /// Queues an event wherever more than `reserve` places are free.
    pub(super) fn send_data(&self, name: &str, reserve: usize, data: impl Fn() -> Value) {
        let mut event = None;
        for queue in self.queues.read().iter().filter(|queue| queue.endpoint.target.load().config.wants(name)) {
            queue.push(event.get_or_insert_with(|| self.event(name, &data())).clone(), reserve);
        }
    }

    /// Finds the target that an edge means.
    pub(super) fn target(&self, name: &WebhookName) -> Option<Arc<WebhookTarget>> {
        self.queues.read().iter().map(|queue| queue.endpoint.target.load_full()).find(|target| target.name == *name)
    }

    /// The endpoints that name `usage`.
    pub(super) fn billing_endpoints(&self) -> Vec<Arc<WebhookEndpoint>> {
        let queues = self.queues.read();
        let all = queues.iter().map(|queue| &queue.endpoint);
        all.filter(|endpoint| endpoint.target.load().config.wants(USAGE)).cloned().collect()
    }

    /// The records of usage that have not been acknowledged.
    pub(super) fn waiting_records(&self) -> usize {
        self.queues.read().iter().map(|queue| queue.endpoint.usage.len()).sum()
    }

    /// Whether no working endpoint has events left in its queue.
    pub(super) fn is_idle(&self) -> bool {
        let is_idle = |counters: &WebhookCounters| counters.pending == 0 || counters.error.is_some();
        self.queues.read().iter().all(|queue| is_idle(&queue.endpoint.counters.lock()))
    }

    pub(super) fn status(&self) -> Vec<(Uuid, Value)> {
        let status = |queue: &WebhookQueue| {
            let mut status = json!(*queue.endpoint.counters.lock());
            status["pending"] = queue.endpoint.pending().into();
            status["endpoint"] = queue.endpoint.origin.as_str().into();
            (queue.endpoint.id, status)
        };
        self.queues.read().iter().map(status).collect()
    }

    fn event(&self, name: &str, data: &Value) -> WebhookEvent {
        let (id, timestamp) = (Uuid::new_v4(), rfc3339_millis(SystemTime::now()));
        let body = json!({"id": id, "type": name, "timestamp": timestamp, "node": self.node, "data": data});
        WebhookEvent { id, body: body.to_string().into() }
    }
}

impl WebhookQueue {
    fn push(&self, event: WebhookEvent, reserve: usize) {
        let mut counters = self.endpoint.counters.lock();
        if self.events.capacity() > reserve && self.events.try_send(event).is_ok() {
            counters.pending += 1;
            return;
        }
        counters.dropped += 1;
        if counters.dropped.is_power_of_two() {
            let (endpoint, total) = (&self.endpoint.origin, counters.dropped);
            warn!(
                endpoint,
                total, "webhook event dropped: the queue is full; check the endpoint, or list fewer `events`"
            );
        }
    }
}

impl WebhookEndpoint {
    /// Runs until the endpoint is removed.
    async fn run(self: Arc<Self>, events: mpsc::Receiver<WebhookEvent>) {
        let deliver_usage = async |event: WebhookEvent, is_retried: bool| {
            let result = self.target.load_full().deliver(&event, &self.uplink).await;
            let is_acknowledged = result.as_ref().is_ok_and(StatusCode::is_success);
            self.count(result, is_retried);
            is_acknowledged
        };
        tokio::select! {
            () = self.deliver_in_order(events) => {}
            () = self.usage.run(deliver_usage) => {}
        }
    }

    /// The events and the records of usage that are waiting or being sent.
    fn pending(&self) -> u64 {
        self.counters.lock().pending + self.usage.len() as u64
    }

    async fn deliver_in_order(&self, mut events: mpsc::Receiver<WebhookEvent>) {
        while let Some(event) = events.recv().await {
            let mut pauses = RETRY_SECONDS.into_iter();
            while !events.is_closed() {
                let result = self.target.load_full().deliver(&event, &self.uplink).await;
                let pause = pauses.next().filter(|_| result.as_ref().ok().is_none_or(|status| is_temporary(*status)));
                self.count(result, pause.is_some());
                let Some(seconds) = pause else { break };
                tokio::time::sleep(Duration::from_secs(seconds)).await;
            }
            self.counters.lock().pending -= 1;
        }
    }

    /// Counts an attempt, and logs only changes of state.
    fn count(&self, result: Result<StatusCode, String>, is_retried: bool) {
        let error =
            result.map_or_else(Some, |status| (!status.is_success()).then(|| format!("the response is {status}")));
        let (mut counters, endpoint) = (self.counters.lock(), &self.origin);
        match (&error, &counters.error) {
            (Some(error), None) => warn!(endpoint, "webhook failed: {error}"),
            (None, Some(_)) => info!(endpoint, "webhook recovered"),
            _ => {}
        }
        match &error {
            None => counters.delivered += 1,
            Some(_) if is_retried => counters.retries += 1,
            Some(error) => {
                counters.failed += 1;
                if counters.failed.is_power_of_two() {
                    warn!(endpoint, total = counters.failed, "webhook event given up: {error}");
                }
            }
        }
        counters.error = error;
    }
}

fn is_temporary(status: StatusCode) -> bool {
    status.is_server_error() || matches!(status, StatusCode::REQUEST_TIMEOUT | StatusCode::TOO_MANY_REQUESTS)
}
