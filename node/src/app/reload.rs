//! Applies a changed configuration atomically, touching only what has changed.
//!
//! The fallible steps come first: reading the file, binding new ports and loading certificates. The infallible ones
//! follow: updating the fabric's policy, the servers' settings and the accept tasks. Existing sessions continue
//! unless their path is no longer allowed.

use std::path::{Path, PathBuf};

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
use super::{Node, access, control};

const CHECK_REMEDY: &str = "`weft config check` and the log show them";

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

impl Node {
    /// The files that the configuration depends on.
    pub(super) fn files(&self) -> Vec<PathBuf> {
        let certificates = self.effective.config.declarations().filter_map(|declared| declared.certificate);
        let file = &self.effective.local.file;
        let named = file.iter().cloned().chain(certificates.flat_map(|certificate| certificate.files));
        // Without a file, watch the search locations in case one appears.
        let searched = file.is_none().then(|| self.source.search.clone()).into_iter().flatten();
        named.chain(searched).collect()
    }

    /// Reloads and applies the configuration, or logs why it cannot.
    pub(super) async fn reload(&mut self) {
        let span = Trace::Local(SpanKey::random()).root("reload configuration").fail("not reloaded: see the log");
        let (source, delayed) = (self.source.clone(), self.delayed_reload.take());
        let file = self.effective.local.file.clone();
        let loading = spawn_blocking(move || (Config::load(&source), file.is_some_and(|it| is_stale(&it))));
        let (loaded, is_stale) = match loading.await {
            Ok((Ok(loaded), is_stale)) => (loaded, is_stale),
            Ok((Err(errors), _)) => {
                errors.0.iter().for_each(|problem| error!("{problem}"));
                // The errors may quote secrets.
                self.report_not_loaded(&format!("it has {}", count(errors.0.len(), "error")), CHECK_REMEDY);
                return error!("configuration not reloaded: it has {} errors; nothing changes", errors.0.len());
            }
            Err(error) => return error!("the configuration cannot be loaded: {error}"),
        };
        let mut effective = self.over(&loaded);
        if let Some(risk) = ReloadRisk::of(&self.effective, &effective) {
            if !risk.can_be_intended() {
                self.report_not_loaded(&risk.to_string(), "restore it, or restart the node to do without it");
                return error!("configuration not reloaded: {risk}; nothing changes");
            }
            let delayed = delayed.filter(|delayed| delayed.shared == effective.local.shared).unwrap_or_else(|| {
                warn!("{risk}: reloading it in {} s, unless it changes again", CONFIRM_AFTER.as_secs());
                DelayedReload { due: Instant::now() + CONFIRM_AFTER, shared: effective.local.shared.clone() }
            });
            if Instant::now() < delayed.due {
                self.delayed_reload = Some(delayed);
                return;
            }
        }
        // A certificate may have changed although no key has.
        match self.prepare(&effective.config) {
            Ok(prepared) => {
                self.end_agreed_edits(&loaded).await;
                let new_warnings = effective.warnings.drain(..).filter(|warning| !loaded.warnings.contains(warning));
                loaded.warnings.iter().chain(&new_warnings.collect::<Vec<_>>()).for_each(|warning| warn!("{warning}"));
                self.configuration.clone().log_reload(&self.effective, &effective);
                self.audit_reload(&effective);
                let was = self.effective.file_differs();
                self.take(effective, prepared, "configuration reloaded");
                span.succeed();
                self.reload_failure.set(None);
                if is_stale {
                    let cause = "it was replaced on the host, but this container still sees the old file";
                    self.report_not_loaded(cause, "mount its folder instead, or restart the container");
                }
                if self.effective.file_differs() != was {
                    self.report_file();
                }
            }
            Err(failure) => {
                self.report_not_loaded(&failure.to_string(), "correct that, and save the file again");
                error!("configuration not reloaded: {failure}");
            }
        }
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

    /// Runs the fallible steps for all servers. On error, nothing has changed.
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
        self.acme.commit(config, prepared.acme, &self.cluster);
        for (server, prepared) in self.servers.iter_mut().zip(prepared.servers) {
            server.commit(prepared, &self.pool);
        }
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
