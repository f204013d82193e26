//! Lets the commands of `runOnInit` and `runOnDemand` publish to their own path without credentials.
//!
//! A loopback address proves nothing, because a reverse proxy has one too. The connection must belong to the command's
//! process group.

use std::net::SocketAddr;
use std::sync::Arc;

use async_trait::async_trait;
use tokio::sync::Semaphore;
use weft_cluster::task::spawn_blocking;
use weft_proto::id::PathName;

use super::Hooks;
use crate::auth::{Access, Action, AuthDecision, AuthRequest, Authenticator, Grant, Lease};

/// Accepts publishers started by hooks, and delegates all other requests to another authenticator.
pub struct HookAuthenticator {
    hooks: Arc<Hooks>,
    others: Arc<dyn Authenticator>,
    lookups: Arc<Semaphore>,
}

/// Maximum concurrent lookups of a connection's process. Each occupies a blocking thread for a few milliseconds.
const LOOKUPS_MAX: usize = 2;

impl HookAuthenticator {
    /// Wraps the node's authenticator.
    pub fn new(hooks: Arc<Hooks>, others: Arc<dyn Authenticator>) -> Self {
        Self { hooks, others, lookups: Arc::new(Semaphore::new(LOOKUPS_MAX)) }
    }

    async fn is_from_hook(&self, request: &AuthRequest<'_>) -> bool {
        let peer = request.peer;
        let path = request.path.filter(|_| request.action == Action::Publish && peer.ip().to_canonical().is_loopback());
        let commands = path.map(|path| self.hooks.publishing_commands(path)).unwrap_or_default();
        if commands.is_empty() {
            return false;
        }
        let (slot, config) = (self.lookups.clone().acquire_owned().await, self.hooks.config.load_full());
        let lookup = spawn_blocking(move || {
            let _slot = slot;
            let ports: Vec<u16> = config.listeners().iter().map(|listener| listener.address.port).collect();
            commands.iter().filter_map(|group| group.lock().clone()).any(|group| group.has_connection(peer, &ports))
        });
        lookup.await.unwrap_or(false)
    }
}

#[async_trait]
impl Authenticator for HookAuthenticator {
    async fn check(&self, request: &AuthRequest<'_>) -> AuthDecision {
        if self.is_from_hook(request).await {
            return AuthDecision::Allow { user: None, lease: None, path: None, bitrate_max: None };
        }
        self.others.check(request).await
    }

    async fn would_allow(&self, request: &AuthRequest<'_>) -> bool {
        self.others.would_allow(request).await
    }

    fn resume(&self, grant: Grant, access: &Access<'_>, needs_login: bool) -> Option<Lease> {
        self.others.resume(grant, access, needs_login)
    }

    fn admits_sender(&self, path: &PathName, sender: SocketAddr) -> bool {
        self.others.admits_sender(path, sender)
    }

    fn can_check_proofs(&self) -> bool {
        self.others.can_check_proofs()
    }
}
