//! Runs the node under the service control manager: receives its requests and reports the node's state.

use std::ffi::OsString;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{OnceLock, mpsc};
use std::time::Duration;

use tokio::sync::Notify;
use windows_service::service::{
    ServiceControl, ServiceControlAccept, ServiceExitCode, ServiceState, ServiceStatus, ServiceType,
};
use windows_service::service_control_handler::{self, ServiceControlHandlerResult, ServiceStatusHandle};
use windows_service::{define_windows_service, service_dispatcher};
use windows_sys::Win32::Foundation::ERROR_FAILED_SERVICE_CONTROLLER_CONNECT;

use crate::exit::Exit;
use crate::sys::service::{NAME, ServiceLayout};

/// The longest `serviceDrainTimeout`, plus the time to close sessions and stop hooks.
pub(super) const STOP_TIMEOUT: Duration = Duration::from_secs(75);

/// Passes the outcome of connecting to the manager from its threads to [`host`].
static CONNECTED: OnceLock<mpsc::Sender<io::Result<ServiceStatusHandle>>> = OnceLock::new();
static STATUS: OnceLock<ServiceStatusHandle> = OnceLock::new();
static STOP: Notify = Notify::const_new();
/// Whether the node waits for [`STOP`]. It does not while it is still looking for its cluster.
static IS_LISTENING: AtomicBool = AtomicBool::new(false);

/// Connects to the manager, runs `node` on this thread, and reports how it ended.
pub(crate) fn host(node: impl FnOnce() -> Exit) -> io::Result<Exit> {
    let (sender, connected) = mpsc::channel();
    let sender = CONNECTED.get_or_init(|| sender);
    std::thread::Builder::new().name("service".into()).spawn(move || {
        if let Err(error) = service_dispatcher::start(NAME, entry_point) {
            let _ = sender.send(Err(io_error(error)));
        }
    })?;
    let status = connected.recv().map_err(io::Error::other)?.map_err(explain)?;
    let _ = STATUS.set(status);
    // Services start in the system folder, but relative paths should mean the service's own.
    std::env::set_current_dir(ServiceLayout::standard()?.home)?;
    report(ServiceState::Running, ServiceExitCode::NO_ERROR);
    let exit = node();
    match exit {
        Exit::Ok => report(ServiceState::Stopped, ServiceExitCode::NO_ERROR),
        // A restart cannot fix it.
        Exit::Configuration => report(ServiceState::Stopped, ServiceExitCode::ServiceSpecific(exit as u32)),
        // The manager restarts a service that exits without a report.
        _ => {}
    }
    Ok(exit)
}

/// Waits until the manager asks the service to stop.
pub(super) async fn stop_requested() {
    IS_LISTENING.store(true, Ordering::SeqCst);
    STOP.notified().await;
    report(ServiceState::StopPending, ServiceExitCode::NO_ERROR);
}

define_windows_service!(entry_point, register_handler);

fn register_handler(_: Vec<OsString>) {
    let (request, stop_requests) = mpsc::channel();
    let handler = move |control| match control {
        // Unlike `Shutdown`, `Preshutdown` arrives while the network is still up, and leaves time for a drain.
        ServiceControl::Stop | ServiceControl::Preshutdown => {
            let _ = request.send(());
            ServiceControlHandlerResult::NoError
        }
        ServiceControl::Interrogate => ServiceControlHandlerResult::NoError,
        _ => ServiceControlHandlerResult::NotImplemented,
    };
    if let Some(sender) = CONNECTED.get() {
        let _ = sender.send(service_control_handler::register(NAME, handler).map_err(io_error));
    }
    // This thread stands for the service until the process exits.
    for () in stop_requests {
        if !IS_LISTENING.load(Ordering::SeqCst) {
            // It serves no clients yet, so there is nothing to shut down.
            report(ServiceState::Stopped, ServiceExitCode::NO_ERROR);
            std::process::exit(0);
        }
        STOP.notify_one();
    }
}

fn report(state: ServiceState, exit_code: ServiceExitCode) {
    let is_stopping = state == ServiceState::StopPending;
    let status = ServiceStatus {
        service_type: ServiceType::OWN_PROCESS,
        current_state: state,
        controls_accepted: match state {
            ServiceState::Running => ServiceControlAccept::STOP | ServiceControlAccept::PRESHUTDOWN,
            _ => ServiceControlAccept::empty(),
        },
        exit_code,
        checkpoint: is_stopping.into(),
        wait_hint: if is_stopping { STOP_TIMEOUT } else { Duration::ZERO },
        process_id: None,
    };
    if let Some(handle) = STATUS.get() {
        // If the manager is gone, nobody is left to report to.
        let _ = handle.set_service_status(status);
    }
}

fn explain(error: io::Error) -> io::Error {
    if error.raw_os_error() == Some(ERROR_FAILED_SERVICE_CONTROLLER_CONNECT.cast_signed()) {
        return io::Error::other("only the service manager can run this command: use `weft service start`");
    }
    error
}

pub(super) fn io_error(error: windows_service::Error) -> io::Error {
    match error {
        windows_service::Error::Winapi(error) => error,
        other => io::Error::other(other),
    }
}
