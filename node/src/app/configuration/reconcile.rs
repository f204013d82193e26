//! Stores what a change of a standalone node's file means for the edits on top of it.
//!
//! The edits that the file agrees with end. Storing what it has done to users and links keeps an ended link from returning
//! with a later edit of the file, and a deleted user from returning with a downgrade.

use std::sync::{Arc, Weak};

use tracing::warn;
use weft_admin::api::{ConfigError, ConfigSource as _, WriteRequest};
use weft_config::{Draft, Edit, EffectiveConfig};

use super::{ConfigManager, blocking};
use crate::app::reload_guard::CONFIRM_AFTER;

/// Runs until the node stops.
pub(super) async fn run(manager: Arc<ConfigManager>) {
    let mut applied = manager.revision.subscribe();
    let mut reconciled = Weak::new();
    let mut has_warned = false;
    while manager.has_revision_zero() {
        let config = manager.in_force();
        match store(&manager, &config).await {
            Ok(()) => reconciled = Arc::downgrade(&config.local),
            Err(_) if std::mem::replace(&mut has_warned, true) => {}
            Err(error) => warn!("cannot store what the file has changed: {error}"),
        }
        drop(config);
        if applied.wait_for(|_| Arc::as_ptr(&manager.in_force().local) != reconciled.as_ptr()).await.is_err() {
            return;
        }
        wait_for_stable_file(&manager).await;
    }
}

/// A file that is half written must not end anything for good.
async fn wait_for_stable_file(manager: &ConfigManager) {
    loop {
        let seen = manager.in_force().local.clone();
        tokio::time::sleep(CONFIRM_AFTER).await;
        if Arc::ptr_eq(&seen, &manager.in_force().local) {
            return;
        }
    }
}

async fn store(manager: &ConfigManager, config: &Arc<EffectiveConfig>) -> Result<(), ConfigError> {
    let config = config.clone();
    if blocking(move || Draft::needs_settling(&config)).await?? {
        manager.write(Edit::Settle, WriteRequest { is_privileged: true, ..WriteRequest::default() }).await?;
    }
    Ok(())
}
