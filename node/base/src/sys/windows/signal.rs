//! The console events and service requests that a node acts on.

use tokio::signal::windows::{ctrl_break, ctrl_c, ctrl_close, ctrl_shutdown};

use super::service_host;
use crate::sys::service;

/// Requests to reload the configuration. Windows has no signal for this.
#[derive(Debug)]
pub struct ReloadSignal;

impl ReloadSignal {
    /// Does nothing.
    pub const fn listen() -> Self {
        Self
    }

    /// Never returns.
    pub async fn received(&mut self) {
        std::future::pending::<()>().await;
    }
}

/// Waits for the service manager's request to stop; or else for Ctrl-C, Ctrl-Break, a closing console or a shutdown.
pub async fn terminated() {
    if service::is_service() {
        return service_host::stop_requested().await;
    }
    let (Ok(mut interrupt), Ok(mut abort), Ok(mut close), Ok(mut shutdown)) =
        (ctrl_c(), ctrl_break(), ctrl_close(), ctrl_shutdown())
    else {
        return std::future::pending().await;
    };
    tokio::select! {
        _ = interrupt.recv() => {}
        _ = abort.recv() => {}
        _ = close.recv() => {}
        _ = shutdown.recv() => {}
    }
}
