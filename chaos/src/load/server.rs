//! The server processes for one run of a scenario, on the loopback.

use std::fs::{self, File};
use std::io;
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use super::LoadError;
use super::cases::{self, Setup};
use crate::access::AccessArgs;
use crate::cli::LoadArgs;
use crate::experiment::target::ApiClient;
use crate::experiment::target::ports::PortBlock;
use crate::probe::protocol::Url;
use crate::probe::trust::Trust;
use crate::sys::process;

const CONFIG_FILE: &str = "server.yml";
const START_TIMEOUT: Duration = Duration::from_secs(30);
const STOP_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// One of the programs that are compared.
pub(super) struct Contender {
    pub(super) name: String,
    program: PathBuf,
    /// Whether two of its processes relay as a cluster. Otherwise the second pulls from the first.
    forms_cluster: bool,
}

/// Which viewers Weft accepts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ViewerAdmission {
    /// Those that it has the capacity for, as by default.
    Measured,
    /// All, so that each server has the same load.
    Everybody,
}

/// The files in a server's folder, each with its name.
type ServerFiles<'a> = [(&'static str, &'a str); 4];

impl Contender {
    /// Weft, from the given program or the usual places.
    pub(super) fn weft(program: Option<&Path>) -> Self {
        Self { name: "Weft".into(), program: process::weft_program(program), forms_cluster: true }
    }

    /// Another server, named after its program.
    pub(super) fn other(program: &Path) -> Self {
        let name = program.file_name().unwrap_or_default().to_string_lossy().into_owned();
        Self { forms_cluster: name.starts_with("weft"), name, program: process::absolute_program(program) }
    }
}

/// One server, or two for a relay.
pub(super) struct LocalServers {
    publish_url: Url,
    read_url: Url,
    processes: Vec<ServerProcess>,
    _ports: Vec<PortBlock>,
}

/// Dropping it stops the process and removes its folder.
struct ServerProcess {
    child: Child,
    folder: PathBuf,
}

impl LocalServers {
    /// Starts the servers, and waits until they accept clients.
    pub(super) fn start(contender: &Contender, setup: Setup, admission: ViewerAdmission) -> Result<Self, LoadError> {
        let cannot_start = |error| LoadError::Usage(format!("cannot start {}: {error}", contender.program.display()));
        Self::try_start(contender, setup, admission).map_err(cannot_start)
    }

    fn try_start(contender: &Contender, setup: Setup, admission: ViewerAdmission) -> io::Result<Self> {
        let count = if setup == Setup::Relay { 2 } else { 1 };
        let ports =
            (0..count).map(|_| PortBlock::reserve()).collect::<Result<Vec<_>, _>>().map_err(io::Error::other)?;
        let is_cluster = count > 1 && contender.forms_cluster;
        let config = |index| match index {
            _ if is_cluster => cases::cluster_config(&ports, index),
            0 => setup.config(&ports[0]),
            _ => cases::proxy_config(&ports[index], &ports[0]),
        };
        let secret = format!("{:032x}", rand::random::<u128>());
        let identity = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).map_err(io::Error::other)?;
        let certificate = identity.cert.pem();
        let start = |index| {
            let files: ServerFiles<'_> = [
                (CONFIG_FILE, &format!("{:#}", config(index))),
                (cases::SECRET_FILE, &secret),
                (cases::CERTIFICATE_FILE, &certificate),
                (cases::KEY_FILE, &identity.signing_key.serialize_pem()),
            ];
            ServerProcess::start(&contender.program, &files, setup, admission)
        };
        let mut processes = (0..count).map(start).collect::<io::Result<Vec<_>>>()?;
        for (process, ports) in processes.iter_mut().zip(&ports) {
            // A server opens its ports one after another.
            for listener in std::iter::once("rtsp").chain(setup.tcp_listener()) {
                let port = cases::address(ports, listener);
                process.wait_until(|| TcpStream::connect(&port).is_ok(), &format!("it does not listen on {port}"))?;
            }
            if is_cluster {
                let api = format!("http://{}", cases::address(ports, "api"));
                let api = ApiClient::new(&api, &AccessArgs::default()).map_err(io::Error::other)?;
                let is_formed = || api.status().is_ok_and(|status| status.quorum && status.nodes.len() == count);
                process.wait_until(is_formed, "it does not form a cluster")?;
            }
        }
        let publish_url = setup.publish_url(&ports[0]).parse().map_err(io::Error::other)?;
        let mut read_url: Url = setup.read_url(&ports[count - 1]).parse().map_err(io::Error::other)?;
        read_url.tls = read_url.tls.and(Trust::of_pem(&certificate));
        Ok(Self { publish_url, read_url, processes, _ports: ports })
    }

    pub(super) fn are_running(&mut self) -> bool {
        self.processes.iter_mut().all(ServerProcess::is_running)
    }

    /// Returns the arguments that put a load on these servers.
    pub(super) fn aim(&self, args: &LoadArgs) -> LoadArgs {
        let pid = self.processes.iter().map(|process| process.child.id()).collect();
        LoadArgs {
            publish: self.publish_url.clone(),
            read: vec![self.read_url.clone()],
            pid,
            quiet: true,
            ..args.clone()
        }
    }
}

impl ServerProcess {
    /// Starts a program in a folder of its own.
    fn start(program: &Path, files: &ServerFiles<'_>, setup: Setup, admission: ViewerAdmission) -> io::Result<Self> {
        let folder = std::env::temp_dir().join(format!("weft-chaos-load-{:08x}", rand::random::<u32>()));
        process::create_private_folder(&folder)?;
        let child =
            spawn(program, &folder, files, setup, admission).inspect_err(|_| drop(fs::remove_dir_all(&folder)))?;
        Ok(Self { child, folder })
    }

    fn is_running(&mut self) -> bool {
        matches!(self.child.try_wait(), Ok(None))
    }

    fn wait_until(&mut self, is_ready: impl Fn() -> bool, failure: &str) -> io::Result<()> {
        let begun = Instant::now();
        while !is_ready() {
            if self.child.try_wait()?.is_some() || begun.elapsed() > START_TIMEOUT {
                let log = fs::read_to_string(self.folder.join("log"))?;
                return Err(io::Error::other(format!("{failure}; its output: {log:?}")));
            }
            thread::sleep(POLL_INTERVAL);
        }
        Ok(())
    }
}

impl Drop for ServerProcess {
    fn drop(&mut self) {
        // An instrumented build writes its profile only at an orderly exit.
        let deadline = Instant::now() + STOP_TIMEOUT;
        if self.is_running() {
            process::signal(self.child.id(), process::Signal::Terminate);
        }
        while self.is_running() && Instant::now() < deadline {
            thread::sleep(POLL_INTERVAL);
        }
        let _ = self.child.kill();
        let _ = self.child.wait();
        let _ = fs::remove_dir_all(&self.folder);
    }
}

fn spawn(
    program: &Path,
    folder: &Path,
    files: &ServerFiles<'_>,
    setup: Setup,
    admission: ViewerAdmission,
) -> io::Result<Child> {
    files.iter().try_for_each(|(name, text)| fs::write(folder.join(name), text))?;
    let (mut command, log) = (Command::new(program), File::create(folder.join("log"))?);
    command.arg(CONFIG_FILE).current_dir(folder).stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
    // Weft's default data folder may be that of a real node.
    command.env("WEFT_DATADIR", folder.join("data"));
    // MediaMTX listens for MoQ on all addresses. Its older releases would refuse the key in the file.
    if setup != Setup::Moq {
        command.env("MTX_MOQ", "no");
    }
    if admission == ViewerAdmission::Everybody {
        command.env("WEFT_CAPACITYREADERS", "100000000");
    }
    process::kill_with_parent(&mut command).spawn()
}
