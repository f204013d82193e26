//! Installs and controls the service through the service control manager.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use weft_cluster::sys::acl;
use windows_service::service::{
    self as scm, Service, ServiceAccess, ServiceAction, ServiceActionType, ServiceErrorControl, ServiceExitCode,
    ServiceFailureActions, ServiceFailureResetPeriod, ServiceInfo, ServiceStartType, ServiceType,
};
use windows_service::service_manager::{ServiceManager, ServiceManagerAccess};
use windows_sys::Win32::Foundation::{ERROR_SERVICE_DOES_NOT_EXIST, ERROR_SERVICE_NEVER_STARTED};

use super::event_log;
pub(crate) use super::service_host::host;
use super::service_host::{STOP_TIMEOUT, io_error};
use crate::sys::service::{NAME, ServiceLayout, ServiceState};

/// Where the service logs.
pub const LOG_HINT: &str = "`Get-WinEvent -ProviderName weft -MaxEvents 20` shows its log";

/// How to get the rights to manage the service.
pub const RIGHTS_HINT: &str = "run this in a terminal that was started as administrator";

/// A virtual account: it has no password and no privileges, and belongs to this service alone.
const ACCOUNT: &str = r"NT SERVICE\weft";

/// The account's identifier, as `sc showsid weft` prints it. It is a hash of the name, and the same on every machine.
const ACCOUNT_SID: &str = "S-1-5-80-348836844-1836164368-838762147-2955617978-316002133";

const RESTART_DELAY: Duration = Duration::from_secs(2);

/// The program is in `Program Files`, which only administrators can change.
pub(crate) fn layout() -> io::Result<ServiceLayout> {
    let folder = |variable: &str| match std::env::var_os(variable) {
        Some(folder) => Ok(PathBuf::from(folder).join("Weft")),
        None => Err(io::Error::other(format!("the variable {variable} is not set"))),
    };
    let home = folder("ProgramData")?;
    Ok(ServiceLayout { program: folder("ProgramFiles")?.join("weft.exe"), config: home.join("weft.yml"), home })
}

/// Creates the service's folder, which only it and administrators can access.
pub fn prepare(ServiceLayout { home, .. }: &ServiceLayout) -> io::Result<()> {
    manager(ServiceManagerAccess::CREATE_SERVICE)?;
    fs::create_dir_all(home)?;
    if is_empty(home)? {
        acl::restrict(home, ACCOUNT_SID)?;
    }
    // Another user could have placed a configuration there, which can run commands. Once the service is installed,
    // the permissions are the administrator's choice.
    let may_be_planted = state()? == ServiceState::NotInstalled && acl::is_open_to_all(home) && !is_empty(home)?;
    if may_be_planted || !acl::has_trusted_owner(home) {
        let advice = "move it away, and pass its configuration with --config";
        return Err(io::Error::other(format!("{} exists and is open to other users: {advice}", home.display())));
    }
    Ok(())
}

/// Writes a configuration file, which inherits the permissions of the service's folder.
pub fn write_config(file: &Path, contents: &[u8]) -> io::Result<()> {
    fs::write(file, contents)
}

/// Does nothing, because new files inherit the permissions of the service's folder.
pub const fn give_to_service(_: &Path) -> io::Result<()> {
    Ok(())
}

/// Creates the service, unless it exists. An existing one keeps its account and settings.
pub fn register(layout: &ServiceLayout) -> io::Result<()> {
    event_log::register_source()?;
    if state()? != ServiceState::NotInstalled {
        return Ok(());
    }
    let info = ServiceInfo {
        name: NAME.into(),
        display_name: "Weft".into(),
        service_type: ServiceType::OWN_PROCESS,
        start_type: ServiceStartType::AutoStart,
        error_control: ServiceErrorControl::Normal,
        executable_path: layout.program.clone(),
        launch_arguments: vec!["--data".into(), layout.data_folder().into(), "service".into(), "run".into()],
        dependencies: Vec::new(),
        account_name: Some(ACCOUNT.into()),
        account_password: None,
    };
    // Setting a restart as the failure action needs the right to start.
    let access = ServiceAccess::CHANGE_CONFIG | ServiceAccess::START;
    let service = manager(ServiceManagerAccess::CREATE_SERVICE)?.create_service(&info, access).map_err(io_error)?;
    // The manager repeats the last action for all further failures.
    let restart = ServiceFailureActions {
        reset_period: ServiceFailureResetPeriod::After(Duration::from_secs(24 * 3600)),
        reboot_msg: None,
        command: None,
        actions: Some(vec![ServiceAction { action_type: ServiceActionType::Restart, delay: RESTART_DELAY }; 3]),
    };
    service.update_failure_actions(restart).map_err(io_error)?;
    service.set_description("Weft live-media server").map_err(io_error)?;
    service.set_preshutdown_timeout(STOP_TIMEOUT).map_err(io_error)
}

/// Fails if [`unregister`] is not allowed.
pub fn ensure_removable() -> io::Result<()> {
    open(ServiceAccess::DELETE).map(drop)
}

/// Deletes the service.
pub fn unregister() -> io::Result<()> {
    open(ServiceAccess::DELETE)?.delete().map_err(io_error)
}

/// Asks the manager to start the service.
pub fn start() -> io::Result<()> {
    open(ServiceAccess::START)?.start::<&OsStr>(&[]).map_err(io_error)
}

/// Asks the manager to stop the service.
pub fn stop() -> io::Result<()> {
    open(ServiceAccess::STOP)?.stop().map(drop).map_err(io_error)
}

/// Queries the manager.
pub fn state() -> io::Result<ServiceState> {
    let status = match open(ServiceAccess::QUERY_STATUS) {
        Err(error) if error.raw_os_error() == Some(ERROR_SERVICE_DOES_NOT_EXIST.cast_signed()) => {
            return Ok(ServiceState::NotInstalled);
        }
        service => service?.query_status().map_err(io_error)?,
    };
    Ok(match (status.current_state, status.exit_code) {
        (scm::ServiceState::Stopped, ServiceExitCode::Win32(0 | ERROR_SERVICE_NEVER_STARTED)) => {
            ServiceState::Stopped(None)
        }
        (scm::ServiceState::Stopped, ServiceExitCode::Win32(code) | ServiceExitCode::ServiceSpecific(code)) => {
            ServiceState::Stopped(Some(code))
        }
        (scm::ServiceState::StartPending, _) => ServiceState::Starting,
        (scm::ServiceState::StopPending, _) => ServiceState::Stopping,
        _ => ServiceState::Running(status.process_id.unwrap_or_default()),
    })
}

fn manager(access: ServiceManagerAccess) -> io::Result<ServiceManager> {
    ServiceManager::local_computer(None::<&OsStr>, access).map_err(io_error)
}

fn open(access: ServiceAccess) -> io::Result<Service> {
    manager(ServiceManagerAccess::CONNECT)?.open_service(NAME, access).map_err(io_error)
}

fn is_empty(folder: &Path) -> io::Result<bool> {
    Ok(fs::read_dir(folder)?.next().is_none())
}
