//! Starts, restarts and stops the commands of hooks, within the limits on processes.
//!
//! The commands of one hook and one path or client take turns: `runOnUnavailable` starts after `runOnAvailable` has
//! stopped, and the next `runOnAvailable` after that.

use std::collections::HashMap;
use std::fmt::Display;
use std::pin::pin;
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use actix_rt::ArbiterHandle;
use arc_swap::ArcSwap;
use futures_util::FutureExt as _;
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::process::Command;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::time::{Instant, sleep, sleep_until, timeout_at};
use tracing::{debug, info, warn};
use weft_base::sys::process::{INTERRUPT, ProcessGroup, ProcessGroupId};
use weft_cluster::LogThrottle;
use weft_config::Config;
use weft_config::hooks::{HookConfig, HookKind};
use weft_proto::id::PathName;

use super::command_line::arguments;
use super::local_readers::LocalReaders;
use super::subject::HookSubject;
use crate::limits::{COMMANDS_WAITING_MAX, CONNECTION_COMMANDS_MAX, PATH_COMMANDS_MAX, READER_COMMANDS_MAX};

/// The pause before a restart, as in MediaMTX.
const RESTART_PAUSE: Duration = Duration::from_secs(5);

/// From `SIGINT` to `SIGKILL`: enough for ffmpeg to finish a file.
const STOP_GRACE: Duration = Duration::from_secs(10);

/// A command keeps its turn this long, so that a `curl` notification is sent even if the next event follows at once.
const SHORTEST_TURN: Duration = Duration::from_secs(1);

/// Runs commands on the hooks' thread.
pub(super) struct CommandRunner {
    config: Arc<ArcSwap<Config>>,
    thread: ArbiterHandle,
    pub(super) readers: LocalReaders,
    /// Separate pools for connections, readers and paths, so that a flood of clients cannot block a publisher's start.
    pools: [CommandPool; 3],
    /// The last command of each hook and path or client. The channel closes when its turn is over.
    turns: Mutex<HashMap<(HookKind, String), oneshot::Receiver<()>>>,
    started: AtomicU64,
    failed: AtomicU64,
    dropped: AtomicU64,
    /// Limits the warnings about clients' commands.
    client_warnings: Mutex<LogThrottle>,
}

/// Stops its command when it is dropped.
pub(super) struct CommandHandle {
    stop: oneshot::Sender<()>,
    pub(super) group: CurrentGroup,
}

/// The process group of a running command. It is locked during the spawn, so workers must not read it.
pub(super) type CurrentGroup = Arc<Mutex<Option<ProcessGroupId>>>;

struct CommandPool {
    size: usize,
    running: Semaphore,
    /// Running and waiting commands.
    admitted: Arc<Semaphore>,
}

/// One admitted command.
struct CommandTask {
    runner: Arc<CommandRunner>,
    subject: Arc<HookSubject>,
    key: &'static str,
    command: String,
    _admission: OwnedSemaphorePermit,
}

/// A command's position in its hook's queue. Dropping it lets the next command start.
struct CommandTurn {
    runner: Arc<CommandRunner>,
    key: (HookKind, String),
    previous: Option<oneshot::Receiver<()>>,
    done: Option<oneshot::Sender<()>>,
    queued_at: Instant,
}

impl CommandRunner {
    pub(super) fn new(config: Arc<ArcSwap<Config>>, thread: ArbiterHandle) -> Self {
        let pools = [CONNECTION_COMMANDS_MAX, READER_COMMANDS_MAX, PATH_COMMANDS_MAX].map(|size| CommandPool {
            size,
            running: Semaphore::new(size),
            admitted: Arc::new(Semaphore::new(size + COMMANDS_WAITING_MAX)),
        });
        let (turns, started, failed, dropped) = Default::default();
        let client_warnings = Mutex::new(LogThrottle::new(Duration::from_secs(1)));
        Self {
            config,
            thread,
            readers: LocalReaders::default(),
            pools,
            turns,
            started,
            failed,
            dropped,
            client_warnings,
        }
    }

    /// Runs a hook's command until the handle is dropped. `None` if there is no command or the queue is full.
    pub(super) fn start(self: &Arc<Self>, subject: &Arc<HookSubject>, hook: &HookConfig) -> Option<CommandHandle> {
        let task = self.admit(subject, subject.kind.start().key, &hook.command)?;
        let ((stop, stopped), group) = (oneshot::channel(), CurrentGroup::default());
        self.thread.spawn(task.supervise(self.next_turn(subject), hook.restart, stopped, group.clone()));
        Some(CommandHandle { stop, group })
    }

    /// Runs a command until it exits.
    pub(super) fn run_once(self: &Arc<Self>, subject: &Arc<HookSubject>, key: &'static str, command: &str) {
        if let Some(task) = self.admit(subject, key, command) {
            self.thread.spawn(task.run_once(self.next_turn(subject)));
        }
    }

    /// Whether no command is running or queued.
    pub(super) fn is_idle(&self) -> bool {
        self.pools.iter().all(|pool| pool.admitted.available_permits() == pool.size + COMMANDS_WAITING_MAX)
    }

    pub(super) fn status(&self) -> Value {
        let running: usize = self.pools.iter().map(|pool| pool.size - pool.running.available_permits()).sum();
        json!({"running": running, "started": self.started, "failed": self.failed, "dropped": self.dropped})
    }

    fn admit(self: &Arc<Self>, subject: &Arc<HookSubject>, key: &'static str, command: &str) -> Option<CommandTask> {
        if command.is_empty() {
            return None;
        }
        let Ok(_admission) = self.pool(subject).admitted.clone().try_acquire_owned() else {
            self.dropped.fetch_add(1, Ordering::Relaxed);
            self.warn(
                subject,
                key,
                "dropped: too many commands are running or waiting; use `webhooks` for notifications",
            );
            return None;
        };
        Some(CommandTask {
            runner: self.clone(),
            subject: subject.clone(),
            key,
            command: command.to_owned(),
            _admission,
        })
    }

    fn next_turn(self: &Arc<Self>, subject: &HookSubject) -> CommandTurn {
        let path = subject.path.as_ref().filter(|_| !subject.kind.is_per_client());
        let key = (subject.kind, path.map_or_else(|| subject.client.id.clone(), PathName::to_string));
        let (done, next) = oneshot::channel();
        let previous = self.turns.lock().insert(key.clone(), next);
        CommandTurn { runner: self.clone(), key, previous, done: Some(done), queued_at: Instant::now() }
    }

    const fn pool(&self, subject: &HookSubject) -> &CommandPool {
        let [connections, readers, paths] = &self.pools;
        match subject.kind {
            HookKind::Connect => connections,
            HookKind::Read => readers,
            _ => paths,
        }
    }

    /// Never logs arguments, which may contain credentials. Clients cause at most one line a second.
    fn warn(&self, subject: &HookSubject, hook: &str, what: impl Display) {
        if subject.kind.is_per_client() && !self.client_warnings.lock().allows(Instant::now()) {
            return;
        }
        warn!(hook, path = subject.path.as_ref().map(PathName::as_str), "command {what}");
    }
}

impl CommandHandle {
    /// Whether the command has exited and will not be restarted.
    pub(super) fn has_finished(&self) -> bool {
        self.stop.is_closed()
    }
}

impl CommandTask {
    async fn supervise(self, mut turn: CommandTurn, restart: bool, stop: oneshot::Receiver<()>, current: CurrentGroup) {
        turn.wait().await;
        let _slot = self.runner.pool(&self.subject).running.acquire().await;
        let earliest_stop = turn.earliest_end();
        let mut stopped = pin!(stop.then(|_| sleep_until(earliest_stop)));
        loop {
            if let Some(mut group) = self.spawn(&current) {
                let is_stopped = tokio::select! {
                    biased;
                    // With `restart`, leftover background processes are ended; otherwise they count as the command.
                    () = self.wait(&mut group, !restart) => false,
                    () = &mut stopped => true,
                };
                *current.lock() = None;
                let hold = if is_stopped { self.end_sessions(group.id()).await } else { Duration::ZERO };
                if !group.stop(STOP_GRACE + hold).await {
                    self.runner.warn(
                        &self.subject,
                        self.key,
                        format_args!("killed: it did not exit after {INTERRUPT}"),
                    );
                }
                if is_stopped {
                    return self.log("stopped");
                }
            }
            if !restart {
                return;
            }
            tokio::select! {
                biased;
                () = &mut stopped => return,
                () = sleep(RESTART_PAUSE) => {}
            }
        }
    }

    /// Ends the command's reading sessions. Returns how long it may still be held by one that was not recognized, as over SRT.
    async fn end_sessions(&self, group: ProcessGroupId) -> Duration {
        let Some(path) = &self.subject.path else { return Duration::ZERO };
        let config = self.runner.config.load_full();
        if !self.subject.kind.is_per_client() {
            self.runner.readers.end(path, group, &config).await;
        }
        // Only these hooks end when the hold begins.
        if !matches!(self.subject.kind, HookKind::Available | HookKind::Online) {
            return Duration::ZERO;
        }
        config.path(path).map_or(Duration::ZERO, |(_, path)| path.reader_hold)
    }

    async fn run_once(self, mut turn: CommandTurn) {
        turn.wait().await;
        let _slot = self.runner.pool(&self.subject).running.acquire().await;
        let Some(mut group) = self.spawn(&CurrentGroup::default()) else { return };
        // A long command, such as an upload, must not delay the next one. `wait` reports the status.
        let _ = timeout_at(turn.earliest_end(), group.exited()).await;
        drop(turn);
        self.wait(&mut group, true).await;
    }

    fn spawn(&self, current: &CurrentGroup) -> Option<ProcessGroup> {
        let variables = self.subject.variables(&self.runner.config.load());
        let words = arguments(&self.command, &variables, |name| std::env::var(name).ok());
        let words = words.inspect_err(|error| self.fail(error)).ok()?;
        let (program, arguments) = words.split_first()?;
        let mut current = current.lock();
        let group = ProcessGroup::spawn(Command::new(program).args(arguments).envs(variables).stdin(Stdio::null()));
        let group = group
            .inspect_err(|error| self.fail(format_args!("cannot start `{program}` on this node: {error}")))
            .ok()?;
        *current = Some(group.id());
        self.runner.started.fetch_add(1, Ordering::Relaxed);
        self.log("started");
        Some(group)
    }

    async fn wait(&self, group: &mut ProcessGroup, with_descendants: bool) {
        match group.exited().await {
            Ok(status) if status.success() => self.log("exited"),
            Ok(status) => self.fail(status),
            Err(error) => self.fail(error),
        }
        if with_descendants {
            group.emptied().await;
        }
    }

    fn fail(&self, why: impl Display) {
        self.runner.failed.fetch_add(1, Ordering::Relaxed);
        self.runner.warn(&self.subject, self.key, format_args!("failed: {why}"));
    }

    fn log(&self, what: &str) {
        let (hook, path) = (self.key, self.subject.path.as_ref().map(PathName::as_str));
        if self.subject.kind.is_per_client() {
            debug!(hook, path, "command {what}");
        } else {
            info!(hook, path, "command {what}");
        }
    }
}

impl CommandTurn {
    async fn wait(&mut self) {
        if let Some(previous) = self.previous.take() {
            // Nothing is ever sent.
            let _ = previous.await;
        }
    }

    /// The earliest end of a turn that starts now. Old events of a flapping path get no minimum time, or the backlog
    /// would keep growing.
    fn earliest_end(&self) -> Instant {
        let end = Instant::now() + SHORTEST_TURN;
        if self.key.0.is_per_client() { end } else { end.min(self.queued_at + 3 * SHORTEST_TURN) }
    }
}

impl Drop for CommandTurn {
    fn drop(&mut self) {
        let mut turns = self.runner.turns.lock();
        self.done = None;
        if turns.get_mut(&self.key).is_some_and(|last| last.try_recv() == Err(oneshot::error::TryRecvError::Closed)) {
            turns.remove(&self.key);
        }
    }
}
