//! Hooks: commands and webhooks for the events of clients and paths.
//!
//! Each [`HookKind`] is a state that begins and ends, and an [`ActiveHook`] lives as long as the state. Creating or
//! dropping one never blocks: processes and requests are handled on the hooks' own thread.
//!
//! | File | Job |
//! |---|---|
//! | `clients`, `paths` | Turn events from sessions and the fabric into states |
//! | `segments` | The events of recorded files |
//! | `demand` | Finds the query of the reader that wants an on-demand path |
//! | `subject` | A state's details, as variables and as JSON |
//! | `command_line`, `runner` | Build the arguments; start, restart and stop the processes |
//! | `access` | Lets a command publish without credentials |
//! | `webhooks`, `webhook_target` | Queue events; sign and deliver one |
//! | `usage_outbox` | Repeats each path's newest record of usage until it is acknowledged |

mod access;
mod clients;
mod command_line;
mod demand;
mod local_readers;
mod paths;
mod runner;
mod segments;
mod subject;
#[cfg(test)]
mod tests;
mod usage_outbox;
mod webhook_target;
mod webhooks;

use std::collections::HashMap;
use std::fmt;
use std::sync::{Arc, Weak};
use std::time::Duration;

use actix_rt::ArbiterHandle;
use arc_swap::ArcSwap;
use parking_lot::Mutex;
use serde_json::Value;
use tokio::sync::Notify;
use tokio::time::{Instant, MissedTickBehavior};
use uuid::Uuid;
use weft_cluster::path::EndReason;
use weft_config::Config;
use weft_config::hooks::{HookConfig, HookKind};

pub use self::access::HookAuthenticator;
pub(crate) use self::clients::SessionHooks;
pub use self::demand::{HookPeers, ReaderDemand};
pub use self::subject::HookClient;

use self::demand::DemandTable;
use self::paths::PathStates;
use self::runner::{CommandHandle, CommandRunner};
use self::subject::HookSubject;
use self::webhook_target::EdgeScopes;
use self::webhooks::Webhooks;
use crate::usage::UsageLedger;

/// The hooks of one node.
pub struct Hooks {
    /// The totals of each path, for the event `usage`.
    pub usage: Arc<UsageLedger>,
    config: Arc<ArcSwap<Config>>,
    reconfigured: Notify,
    runner: Arc<CommandRunner>,
    webhooks: Webhooks,
    edge_scopes: Mutex<EdgeScopes>,
    peers: Option<Box<dyn HookPeers>>,
    demands: Mutex<DemandTable>,
    /// Sessions that may become a path's publisher, by id. The fabric does not know their queries.
    publishers: Mutex<HashMap<String, HookClient>>,
    paths: Mutex<PathStates>,
}

/// An active state. Dropping it stops the command, runs the end command and sends the end event.
pub struct ActiveHook {
    hooks: Arc<Hooks>,
    subject: Arc<HookSubject>,
    config: HookConfig,
    command: Option<CommandHandle>,
    /// When the command was last started.
    started_at: Instant,
    /// Why the fabric has ended its publisher, if it has.
    end_cause: Option<EndReason>,
}

/// How long a stopping node waits for its last commands and deliveries.
const FINISH_TIMEOUT: Duration = Duration::from_secs(3);

/// It waits longer while its last totals are being acknowledged, but not until Docker kills it after 10 s.
const FINISH_TIME_MAX: Duration = Duration::from_secs(8);

const USAGE_INTERVAL: Duration = Duration::from_mins(1);

impl Hooks {
    /// Creates hooks that run on `thread`, which they may block briefly. `node` is the node's label.
    pub fn new(
        config: Arc<ArcSwap<Config>>,
        node: &str,
        thread: ArbiterHandle,
        peers: Option<Box<dyn HookPeers>>,
    ) -> Arc<Self> {
        let timer_thread = thread.clone();
        let hooks = Arc::new(Self {
            usage: Arc::default(),
            runner: Arc::new(CommandRunner::new(config.clone(), thread.clone())),
            webhooks: Webhooks::new(node, thread, peers.as_ref().map(|peers| peers.uplink()).unwrap_or_default()),
            config,
            reconfigured: Notify::new(),
            peers,
            edge_scopes: Mutex::default(),
            demands: Mutex::default(),
            publishers: Mutex::default(),
            paths: Mutex::default(),
        });
        hooks.reconfigure();
        timer_thread.spawn(Self::report_usage(Arc::downgrade(&hooks)));
        hooks
    }

    async fn report_usage(hooks: Weak<Self>) {
        let mut minutes = tokio::time::interval_at(Instant::now() + USAGE_INTERVAL, USAGE_INTERVAL);
        minutes.set_missed_tick_behavior(MissedTickBehavior::Skip);
        loop {
            minutes.tick().await;
            let Some(hooks) = hooks.upgrade() else { return };
            hooks.webhooks.send_usage(&hooks.usage);
        }
    }

    /// Applies the current configuration.
    pub fn reconfigure(&self) {
        let billing = self.webhooks.billing_endpoints();
        self.webhooks.configure(&self.config.load().webhooks);
        // The new endpoint may replace one that has never acknowledged anything.
        if !self.webhooks.billing_endpoints().iter().all(|new| billing.iter().any(|old| Arc::ptr_eq(old, new))) {
            self.usage.repeat_all();
        }
        self.reconfigured.notify_one();
    }

    /// Whether any command is running or queued.
    pub(crate) fn has_commands(&self) -> bool {
        !self.runner.is_idle()
    }

    /// The counters of commands, for the API.
    pub fn command_status(&self) -> Value {
        self.runner.status()
    }

    /// The id and the counters of each webhook.
    pub fn webhook_status(&self) -> Vec<(Uuid, Value)> {
        self.webhooks.status()
    }

    /// Sends an event that no command has, such as the start of a problem.
    pub fn send_event(&self, name: &str, data: &Value) {
        self.webhooks.send_data(name, 0, || data.clone());
    }

    /// Sends an event wherever more than `reserve` places of the queue are free.
    pub(crate) fn send_event_leaving(&self, name: &str, reserve: usize, data: impl Fn() -> Value) {
        self.webhooks.send_data(name, reserve, data);
    }

    /// Waits briefly for the last commands and deliveries after all sessions have ended. The reaper kills the rest.
    pub async fn finish(&self) {
        self.webhooks.send_usage(&self.usage);
        let begun = Instant::now();
        let mut deadline = begun + FINISH_TIMEOUT;
        let mut records = self.webhooks.waiting_records();
        while !(self.runner.is_idle() && self.webhooks.is_idle() && records == 0) && Instant::now() < deadline {
            tokio::time::sleep(Duration::from_millis(10)).await;
            let remaining = self.webhooks.waiting_records();
            if remaining < records {
                deadline = (Instant::now() + FINISH_TIMEOUT).min(begun + FINISH_TIME_MAX);
            }
            records = remaining;
        }
        self.webhooks.configure(&[]);
    }

    fn begin(self: &Arc<Self>, mut subject: HookSubject) -> ActiveHook {
        let node_config = self.config.load();
        subject.match_groups(&node_config);
        let config = subject.hook(&node_config).cloned().unwrap_or_default();
        self.webhooks.send(subject.kind.start().event, subject.kind, || subject.to_json());
        let mut hook = ActiveHook {
            hooks: self.clone(),
            subject: Arc::new(subject),
            config,
            command: None,
            started_at: Instant::now(),
            end_cause: None,
        };
        hook.start_command();
        hook
    }

    /// Begins a client's state only if a command or webhook uses it, because there can be many clients.
    fn begin_if_used(self: &Arc<Self>, subject: HookSubject) -> Option<Box<ActiveHook>> {
        let config = self.config.load();
        let has_command = subject.hook(&config).is_some_and(|hook| *hook != HookConfig::default());
        (has_command || !config.webhooks.is_empty()).then(|| Box::new(self.begin(subject)))
    }

    /// Begins the hook for a new client connection.
    pub fn connected(self: &Arc<Self>, client: HookClient) -> Option<Box<ActiveHook>> {
        self.begin_if_used(HookSubject::new(HookKind::Connect, None, client))
    }
}

impl ActiveHook {
    /// Starts the command, replacing any that is running.
    fn start_command(&mut self) {
        self.started_at = Instant::now();
        self.command = self.hooks.runner.start(&self.subject, &self.config);
    }

    /// Restarts the command if it has changed. A path that was removed keeps its hook until the state ends.
    fn reconfigure(&mut self, config: &Config) {
        if self.subject.path.as_ref().is_some_and(|path| config.path(path).is_none()) {
            return;
        }
        let old = std::mem::replace(&mut self.config, self.subject.hook(config).cloned().unwrap_or_default());
        if old.command != self.config.command || old.restart != self.config.restart {
            self.start_command();
        }
    }
}

impl Drop for ActiveHook {
    fn drop(&mut self) {
        self.command = None;
        if let Some(name) = self.subject.kind.end() {
            self.hooks.webhooks.send(name.event, self.subject.kind, || self.subject.to_closing_json(self.end_cause));
            self.hooks.runner.run_once(&self.subject, name.key, &self.config.end_command);
        }
    }
}

impl fmt::Debug for Hooks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Hooks").finish_non_exhaustive()
    }
}
