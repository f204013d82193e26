//! Applies a changed configuration atomically, touching only what has changed.
//!
//! The fallible steps come first: reading the file, binding new ports and loading certificates. The infallible ones
//! follow: updating the fabric's policy, the servers' settings and the accept tasks. Existing sessions continue
//! unless their path is no longer allowed.
//!
//! A reload that fails is repeated, because its cause may end without a change of any file: a permission is granted, or
//! a port becomes free. The certificates in use are renewed even while reloads fail.

use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::time::Instant;
use tracing::{error, info, warn};
use weft_base::sys;
use weft_base::text::count;
use weft_cluster::ownership::OwnershipClient as _;
use weft_cluster::task::spawn_blocking;
use weft_cluster::trace::{SpanKey, Trace};
use weft_config::{ChangedKey, Config, EffectiveConfig, SharedConfig, keys::Reload};
use weft_serve::audit::{AuditAct, AuditEvent, AuditResult};
use weft_serve::server::{PreparedServer, ServerError, Sockets};

use super::problems::settings;
use super::reload_guard::{CONFIRM_AFTER, ReloadRisk};
use super::watch::ReloadTrigger;
use super::{Node, access, certificates, control};

const CHECK_REMEDY: &str = "`weft config check` and the log show them";

/// The pause before a failed reload is repeated. Between these limits, it is a tenth of the time since the first failure.
const RETRY_PAUSE_MIN: Duration = Duration::from_secs(1);
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(60);

/// The resources that the servers need for the next configuration.
pub(super) struct PreparedReload {
    servers: Vec<PreparedServer>,
    api: Sockets,
    acme: Sockets,
    metrics: Sockets,
    playback: Sockets,
}

/// A reload that is applied at `due` if the file is still unchanged.
pub(super) struct DelayedReload {
    pub(super) due: Instant,
    shared: SharedConfig,
}

/// A reload that has failed, and is repeated.
pub(super) struct FailedReload {
    pub(super) retry_at: Instant,
    since: Instant,
    /// The lines that have been logged. A retry logs only others.
    logged: Vec<String>,
}

impl Node {
    /// The files that the configuration depends on.
    pub(super) fn files(&self) -> Vec<PathBuf> {
        let file = &self.effective.local.file;
        let named = file.iter().cloned().chain(certificates::pairs(&self.effective.config).into_iter().flatten());
        // Without a file, watch the search locations in case one appears.
        let searched = file.is_none().then(|| self.source.search.clone()).into_iter().flatten();
        named.chain(searched).collect()
    }

    /// Reloads and applies the configuration, or logs why it cannot and schedules a retry.
    pub(super) async fn reload(&mut self, trigger: ReloadTrigger) {
        if trigger != ReloadTrigger::Retry {
            // Only a retry continues an earlier failure.
            self.failed_reload = None;
        }
        let earlier = self.failed_reload.take();
        let span = earlier.is_none().then(|| Trace::Local(SpanKey::random()).root("reload configuration"));
        let span = span.map(|span| span.fail("not reloaded: see the log"));
        let Err(mut errors) = self.try_reload().await else {
            if let (Some(span), None) = (span, &self.delayed_reload) {
                span.succeed();
            }
            return;
        };
        // A mistake in the file, or in one server's certificate, must not let the other certificates expire.
        for error in self.reload_certificates().await {
            if !errors.iter().any(|known| known.ends_with(&error)) {
                errors.push(format!("TLS certificate not reloaded: {error}"));
            }
        }
        if earlier.as_ref().is_none_or(|earlier| earlier.logged != errors) {
            errors.iter().for_each(|line| error!("{line}"));
        }
        let since = earlier.map_or_else(Instant::now, |earlier| earlier.since);
        let pause = (since.elapsed() / 10).clamp(RETRY_PAUSE_MIN, RETRY_PAUSE_MAX);
        self.failed_reload = Some(FailedReload { retry_at: Instant::now() + pause, since, logged: errors });
    }

    /// Applies the file, or delays it. The error has the lines for the log.
    async fn try_reload(&mut self) -> Result<(), Vec<String>> {
        let source = self.source.clone();
        let delayed = self.delayed_reload.take();
        let file = self.effective.local.file.clone();
        let loading = spawn_blocking(move || (Config::load(&source), file.is_some_and(|it| is_stale(&it))));
        let (loaded, is_stale) = match loading.await {
            Ok((Ok(loaded), is_stale)) => (loaded, is_stale),
            Ok((Err(errors), _)) => {
                // The errors may quote secrets.
                self.report_not_loaded(&format!("it has {}", count(errors.0.len(), "error")), CHECK_REMEDY);
                let summary = format!("configuration not reloaded: it has {} errors; nothing changes", errors.0.len());
                return Err(errors.0.iter().map(ToString::to_string).chain([summary]).collect());
            }
            Err(error) => return Err(vec![format!("the configuration cannot be loaded: {error}")]),
        };
        let mut effective = self.over(&loaded);
        let risk = ReloadRisk::of(&self.effective, &effective);
        if let Some(risk) = risk.as_ref().filter(|risk| !risk.can_be_intended()) {
            self.report_not_loaded(&risk.to_string(), "restore it, or restart the node to do without it");
            return Err(vec![format!("configuration not reloaded: {risk}; nothing changes")]);
        }
        // A certificate may have changed although no key has.
        let prepared = self.prepare(&effective.config).map_err(|failure| {
            self.report_not_loaded(&failure.to_string(), "correct that; the node tries again by itself");
            vec![format!("configuration not reloaded: {failure}")]
        })?;
        self.reload_failure.set(None);
        if let Some(risk) = risk {
            let delayed = delayed.filter(|delayed| delayed.shared == effective.local.shared).unwrap_or_else(|| {
                warn!("{risk}: reloading it in {} s, unless it changes again", CONFIRM_AFTER.as_secs());
                DelayedReload { due: Instant::now() + CONFIRM_AFTER, shared: effective.local.shared.clone() }
            });
            if Instant::now() < delayed.due {
                self.delayed_reload = Some(delayed);
                return Ok(());
            }
        }
        self.end_agreed_edits(&loaded).await;
        let new_warnings = effective.warnings.drain(..).filter(|warning| !loaded.warnings.contains(warning));
        loaded.warnings.iter().chain(&new_warnings.collect::<Vec<_>>()).for_each(|warning| warn!("{warning}"));
        self.configuration.clone().log_reload(&self.effective, &effective);
        self.audit_reload(&effective);
        let was = self.effective.file_differs();
        self.take(effective, prepared, "configuration reloaded");
        if is_stale {
            let cause = "it was replaced on the host, but this container still sees the old file";
            self.report_not_loaded(cause, "mount its folder instead, or restart the container");
        }
        if self.effective.file_differs() != was {
            self.report_file();
        }
        Ok(())
    }

    /// Reads the certificates of the running configuration again, and returns the errors.
    async fn reload_certificates(&self) -> Vec<String> {
        let served = self.acme.served();
        let pairs = certificates::pairs(&self.effective.config);
        let reload = move || pairs.iter().filter_map(|files| served.reload(files).err()).collect();
        // A panic has been logged.
        spawn_blocking(reload).await.unwrap_or_default()
    }

    fn audit_reload(&self, effective: &EffectiveConfig) {
        let keys: Vec<_> = effective.changed_keys(&self.effective).into_iter().map(|changed| changed.key).collect();
        if !keys.is_empty() {
            let mut event = AuditEvent::new(AuditAct::Change, "", None, &keys.join(", "));
            event.detail = "reload of the file".to_owned();
            event.result = AuditResult::Done;
            self.audit.record(&event);
        }
    }

    /// Lists the file as a problem, until a reload succeeds.
    fn report_not_loaded(&self, cause: &str, remedy: &str) {
        self.reload_failure.set([settings::not_loaded(self.effective.local.file.as_deref(), cause, remedy)]);
    }

    /// Runs the fallible steps for all servers. On error, nothing has changed, except that renewed certificates may be in use.
    pub(super) fn prepare(&self, config: &Config) -> Result<PreparedReload, ServerError> {
        let servers = self.servers.iter().map(|server| server.prepare(config, self.pool.len()));
        Ok(PreparedReload {
            servers: servers.collect::<Result<_, _>>()?,
            api: control::bind(config, self.control.sockets())?,
            acme: self.acme.prepare(config)?,
            metrics: self.metrics.prepare(config)?,
            playback: self.playback.prepare(config)?,
        })
    }

    /// Applies a prepared configuration. This cannot fail.
    pub(super) fn take(&mut self, effective: EffectiveConfig, prepared: PreparedReload, why: &str) {
        let changed = effective.changed_keys(&self.effective);
        self.commit(&effective.config, prepared);
        self.activate(effective);
        report(&changed, why);
    }

    /// Switches the servers to their new settings and sockets.
    pub(super) fn commit(&mut self, config: &Config, prepared: PreparedReload) {
        self.admission.recount();
        self.acme.commit(config, prepared.acme, &self.cluster);
        for (server, prepared) in self.servers.iter_mut().zip(prepared.servers) {
            server.commit(prepared, &self.pool);
        }
        self.taken_ports.set(super::problems::machine::taken_ports(&self.servers, config, self.fabric.node()));
        self.metrics.commit(config, prepared.metrics);
        self.playback.commit(config, prepared.playback);
        self.control.change(config, prepared.api);
        self.levels.set(config.log.level);
    }

    /// Makes readers and forwards reconnect when their audio is turned off or on.
    fn apply_audio_change(&self, new: &EffectiveConfig) {
        for path in self.fabric.names() {
            if self.effective.config.withholds_audio(&path) != new.config.withholds_audio(&path) {
                let renditions = new.config.renditions(&path).into_iter().map(|rendition| rendition.path);
                for carrier in renditions.chain([path]) {
                    self.fabric.restart_readers(
                        &carrier,
                        &[weft_serve::forward::READER_KIND, weft_serve::session::SHARED_SENDER],
                    );
                }
            }
        }
    }

    /// Passes the new configuration to the authenticator, fabric, hooks, recorders, forwards and sources.
    pub(super) fn activate(&mut self, mut effective: EffectiveConfig) {
        self.newcomer.apply(&mut effective);
        self.auth.reconfigure(&effective.config.auth);
        self.last_folder.update(&effective);
        access::report_change(&self.effective.config, &effective.config);
        if self.effective.config.compatibility != effective.config.compatibility {
            access::warn_of_compatibility(&effective.config);
        }
        self.policy.set(effective.config.clone());
        self.fabric.reconfigured();
        self.apply_audio_change(&effective);
        self.hooks.reconfigure();
        self.recording.reconfigure(&effective);
        self.forwarder.reconfigure();
        self.sources.change(&effective.config);
        self.cluster.sources_changed();
        self.configuration.set(effective.clone());
        self.effective = effective;
        for path in self.host.retry_deferred() {
            self.cluster.let_go(&path);
        }
    }
}

/// Whether a file that is mounted into a container has been replaced on the host. Blocks.
fn is_stale(file: &Path) -> bool {
    std::fs::metadata(file).is_ok_and(|facts| sys::fs::is_stale_mount(&facts))
}

fn report(changed: &[ChangedKey], why: &str) {
    let list = |when: Reload| {
        let keys = changed.iter().filter(|changed| changed.reload == when).map(|changed| changed.key.as_str());
        keys.collect::<Vec<_>>().join(", ")
    };
    let (now, restart) = (list(Reload::Now), list(Reload::Restart));
    info!(changed = now, for_new_streams = list(Reload::NextStream), "{why}");
    if !restart.is_empty() {
        warn!("a change of {restart} takes effect after a restart");
    }
}
