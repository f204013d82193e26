//! `weft service`: installs and controls the service. The system's part is in [`sys::service`](service).

mod adoption;

use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::thread::sleep;
use std::time::{Duration, Instant};

use clap::Subcommand;
use serde_json::json;
use weft_base::exit::Exit;
use weft_base::state::files::FILE_ACCESS;
use weft_base::state::{DataFolder, StateFile};
use weft_base::sys::fs::{replace_file, sync_file};
use weft_base::sys::service::{self, LOG_HINT, RIGHTS_HINT, ServiceLayout, ServiceState};
use weft_config::formation::is_access_key;
use weft_config::{Config, ConfigErrors, KeyValues, LoadSource, LoadedConfig, LocalConfig};

use self::adoption::Adoption;
use super::{complain, refuse, say};

/// Subcommands of `weft service`.
#[derive(Clone, Copy, Debug, Subcommand)]
pub(super) enum ServiceCommand {
    /// Install this program as a service that starts with the machine, or upgrade the service to it
    ///
    /// With --config, that file is checked and becomes the service's configuration. A new service also gets the
    /// configuration file, users, cameras and footage of a node that has run in this folder.
    Install,
    /// Stop and remove the service, but keep its program, configuration, data and recordings
    Uninstall,
    /// Start the service, and wait until it is running
    Start,
    /// Drain and stop the service
    Stop,
    /// Show the service's state; the exit code is 0 if it is running, and 1 otherwise
    Status {
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Run as the service; only the service manager calls this
    #[command(hide = true)]
    Run,
}

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A process that runs this long has read its configuration and bound its ports.
const SETTLE_TIME: Duration = Duration::from_secs(2);

const START_TIMEOUT: Duration = Duration::from_secs(15);

/// Longer than the service managers wait.
const STOP_TIMEOUT: Duration = Duration::from_secs(90);

pub(super) fn run(command: ServiceCommand, source: LoadSource, node: impl FnOnce(LoadSource) -> Exit) -> Exit {
    let done = |result: io::Result<()>| result.map(|()| Exit::Ok);
    let (verb, result) = match command {
        ServiceCommand::Install => ("install", install(&source)),
        ServiceCommand::Uninstall => ("uninstall", done(uninstall())),
        ServiceCommand::Start => ("start", done(start())),
        ServiceCommand::Stop => ("stop", done(stop().map(|()| say("The service is stopped.")))),
        ServiceCommand::Status { json } => ("query", status(json)),
        ServiceCommand::Run => ("run", service::host(|| node(source))),
    };
    result.unwrap_or_else(|error| {
        let hint = if error.kind() == ErrorKind::PermissionDenied { format!("; {RIGHTS_HINT}") } else { String::new() };
        complain(&format!("cannot {verb} the service: {error}{hint}"));
        Exit::Failure
    })
}

fn install(source: &LoadSource) -> io::Result<Exit> {
    if let Some(flag) = source.overrides.first().map(|change| &change.flag) {
        complain(&format!("the service does not keep {flag}: put the setting in a file, and pass that with --config"));
        return Ok(Exit::Configuration);
    }
    if source.is_ephemeral {
        complain("the service does not keep --ephemeral: put WEFT_EPHEMERAL=1 into its environment");
        return Ok(Exit::Configuration);
    }
    let layout = ServiceLayout::standard()?;
    let Inheritance { file: new_file, adoption } = match inheritance(source, &layout)? {
        Ok(inheritance) => inheritance,
        Err(errors) => return Ok(refuse(&errors)),
    };
    // Check the file that this version will get, before a running service is touched.
    let file = new_file.as_ref().or(Some(&layout.config).filter(|file| file.exists()));
    if let Some(Err(errors)) = file.map(|file| Config::load(&source.other_file(file))) {
        return Ok(refuse(&errors));
    }
    let was_running = matches!(service::state()?, ServiceState::Starting | ServiceState::Running(_));
    service::prepare(&layout)?;
    let in_context = |error: io::Error| io::Error::new(error.kind(), format!("{}: {error}", layout.program.display()));
    let staged = stage_program(&layout.program).map_err(in_context)?;
    if was_running {
        stop()?;
    }
    staged.map_or(Ok(()), |fresh| replace_file(&fresh, &layout.program)).map_err(in_context)?;
    if let Some(file) = &new_file {
        install_config(file, &layout.config)?;
    }
    if let Some(adoption) = adoption {
        adoption.carry_out(&layout)?;
    }
    service::register(&layout)?;
    say(&format!("Installed weft {} as a service that starts with the machine.", env!("CARGO_PKG_VERSION")));
    say(&locations(&layout));
    if was_running {
        start()?;
    } else {
        say("Start it with `weft service start`.");
    }
    Ok(Exit::Ok)
}

/// The file and the state that the service gets from the command line and the working directory.
struct Inheritance {
    /// Its new configuration file.
    file: Option<PathBuf>,
    adoption: Option<Adoption>,
}

fn inheritance(source: &LoadSource, layout: &ServiceLayout) -> io::Result<Result<Inheritance, ConfigErrors>> {
    // The service finds a file in a system folder by itself.
    let search = source.search.iter().filter(|file| file.is_relative()).cloned().collect();
    let here = Config::load(&LoadSource { search, ..source.clone() });

    // Without the rights to manage the service, its folder is closed and counts as having state.
    if DataFolder::at(&layout.data_folder()).has_state() {
        if let Ok(here) = here
            && !is_same(&here.config.data_dir, &layout.data_folder())
            && DataFolder::at(&here.config.data_dir).has_state()
        {
            say(&format!("The service keeps its own data, and does not use {}.", here.config.data_dir.display()));
        }
        return Ok(Ok(Inheritance { file: source.file.clone(), adoption: None }));
    }
    let here = match here {
        Ok(here) => here,
        Err(errors) => return Ok(Err(errors)),
    };
    let adoption = Adoption::find(&here.config, layout)?;
    if adoption.is_some() && (here.file.is_some() || !layout.config.exists()) && lacks_the_last_users(&here) {
        return Err(io::Error::other(
            "the node in this folder has run with a file that has users, and the service would start without them: name \
             that file with --config. If you have removed them, start the node once, and run this again",
        ));
    }
    // A file that no node has used here does not replace one that was prepared for the service.
    let is_wanted = adoption.is_some() || !layout.config.exists();
    let file = if is_wanted { here.file } else { source.file.clone() };
    Ok(Ok(Inheritance { file, adoption }))
}

/// Whether the file of the node's last run has restricted access, and this one does not.
fn lacks_the_last_users(here: &LoadedConfig) -> bool {
    let last = StateFile::<KeyValues>::new(&DataFolder::at(&here.config.data_dir), FILE_ACCESS).load();
    let has_access_keys = LocalConfig::of(here).shared.global.keys().any(is_access_key);
    !has_access_keys && last.is_some_and(|last| !last.is_empty())
}

fn is_same(one: &Path, other: &Path) -> bool {
    one.canonicalize().is_ok_and(|one| other.canonicalize().is_ok_and(|other| one == other))
}

/// Copies this program next to `target`, and returns the copy. Returns `None` if this program is the target.
fn stage_program(target: &Path) -> io::Result<Option<PathBuf>> {
    let (own, fresh) = (std::env::current_exe()?, target.with_extension("new"));
    if is_same(&own, target) {
        return Ok(None);
    }
    target.parent().map_or(Ok(()), fs::create_dir_all)?;
    // Unlike `fs::copy`, this leaves the download's permissions and attributes behind.
    let mut out = fs::File::create(&fresh)?;
    io::copy(&mut fs::File::open(&own)?, &mut out)?;
    sync_file(&out).map(|()| Some(fresh))
}

fn install_config(file: &Path, target: &Path) -> io::Result<()> {
    let contents = fs::read(file)?;
    if let Some(previous) = fs::read(target).ok().filter(|previous| *previous != contents) {
        let backup = target.with_added_extension("old");
        service::write_config(&backup, &previous)?;
        say(&format!("The previous configuration is now {}.", backup.display()));
    }
    service::write_config(target, &contents)?;
    say(&format!("Copied {} to {}.", file.display(), target.display()));
    Ok(())
}

fn uninstall() -> io::Result<()> {
    if service::state()? == ServiceState::NotInstalled {
        say("The service is not installed.");
        return Ok(());
    }
    service::ensure_removable()?;
    stop()?;
    service::unregister()?;
    say(&format!("Removed the service. Its files remain:\n{}", locations(&ServiceLayout::standard()?)));
    Ok(())
}

fn start() -> io::Result<()> {
    if matches!(installed_state()?, ServiceState::Stopping) {
        stop()?;
    }
    if matches!(installed_state()?, ServiceState::Stopped(_)) {
        service::start()?;
    }
    let (begun, mut last) = (Instant::now(), (ServiceState::Starting, Instant::now()));
    loop {
        let state = installed_state()?;
        if state != last.0 {
            last = (state, Instant::now());
        }
        let failure = match state {
            ServiceState::Running(_) if last.1.elapsed() >= SETTLE_TIME => {
                say(&sentence(state));
                return Ok(());
            }
            ServiceState::Stopped(Some(code)) if code == Exit::Configuration as u32 => "its configuration is invalid",
            ServiceState::Stopped(_) => "it exited at once",
            _ if begun.elapsed() > START_TIMEOUT => "it keeps exiting, and is being restarted",
            _ => {
                sleep(POLL_INTERVAL);
                continue;
            }
        };
        return Err(io::Error::other(format!("{failure}; {LOG_HINT}")));
    }
}

fn stop() -> io::Result<()> {
    if matches!(installed_state()?, ServiceState::Starting | ServiceState::Running(_)) {
        service::stop()?;
    }
    let begun = Instant::now();
    while !matches!(installed_state()?, ServiceState::Stopped(_)) {
        if begun.elapsed() > STOP_TIMEOUT {
            return Err(io::Error::other(format!("it is still running; {LOG_HINT}")));
        }
        sleep(POLL_INTERVAL);
    }
    Ok(())
}

fn status(as_json: bool) -> io::Result<Exit> {
    let state = service::state()?;
    let view = match state {
        ServiceState::NotInstalled => json!({"state": "notInstalled"}),
        ServiceState::Stopped(code) => json!({"state": "stopped", "exitCode": code.unwrap_or(0)}),
        ServiceState::Starting => json!({"state": "starting"}),
        ServiceState::Running(pid) => json!({"state": "running", "pid": pid}),
        ServiceState::Stopping => json!({"state": "stopping"}),
    };
    say(&if as_json { view.to_string() } else { sentence(state) });
    Ok(if matches!(state, ServiceState::Running(_)) { Exit::Ok } else { Exit::Failure })
}

fn installed_state() -> io::Result<ServiceState> {
    match service::state()? {
        ServiceState::NotInstalled => Err(io::Error::other("it is not installed: run `weft service install`")),
        state => Ok(state),
    }
}

fn sentence(state: ServiceState) -> String {
    match state {
        ServiceState::NotInstalled => "The service is not installed.".into(),
        ServiceState::Stopped(None) => "The service is stopped.".into(),
        ServiceState::Stopped(Some(code)) => format!("The service failed with exit code {code}; {LOG_HINT}."),
        ServiceState::Starting => format!("The service is starting, or restarting after a failure; {LOG_HINT}."),
        ServiceState::Running(pid) => format!("The service is running (pid {pid}); {LOG_HINT}."),
        ServiceState::Stopping => "The service is stopping.".into(),
    }
}

fn locations(ServiceLayout { program, config, home }: &ServiceLayout) -> String {
    let absence = if config.exists() { "" } else { " (does not exist)" };
    let (program, config, home) = (program.display(), config.display(), home.display());
    format!(
        "  Program:              {program}\n  Configuration:        {config}{absence}\n  Data and recordings:  {home}"
    )
}
