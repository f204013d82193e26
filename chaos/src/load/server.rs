//! The server processes for one run of a scenario, on the loopback.

use std::fs::{self, File};
use std::io;
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use serde_json::Value;

use super::cases::{self, Setup};
use crate::access::AccessArgs;
use crate::experiment::target::ApiClient;
use crate::experiment::target::ports::PortBlock;
use crate::sys::process;

const START_TIMEOUT: Duration = Duration::from_secs(30);
const STOP_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// One of the two programs that are compared.
pub(super) struct Contender {
    pub(super) name: String,
    pub(super) program: PathBuf,
    /// Whether two of its processes relay as a cluster. Otherwise the second pulls from the first.
    pub(super) forms_cluster: bool,
}

/// One server, or two for a relay.
pub(super) struct LocalServers {
    pub(super) publish_url: String,
    pub(super) read_url: String,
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
    pub(super) fn start(contender: &Contender, setup: Setup) -> io::Result<Self> {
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
        let start = |index| ServerProcess::start(&contender.program, &config(index), &secret);
        let mut processes = (0..count).map(start).collect::<io::Result<Vec<_>>>()?;
        for (process, ports) in processes.iter_mut().zip(&ports) {
            let rtsp = cases::address(ports, "rtsp");
            process.wait_until(|| TcpStream::connect(&rtsp).is_ok(), &format!("it does not listen on {rtsp}"))?;
            if is_cluster {
                let api = format!("http://{}", cases::address(ports, "api"));
                let api = ApiClient::new(&api, &AccessArgs::default()).map_err(io::Error::other)?;
                let is_formed = || api.status().is_ok_and(|status| status.quorum && status.nodes.len() == count);
                process.wait_until(is_formed, "it does not form a cluster")?;
            }
        }
        let (publish_url, read_url) = (setup.publish_url(&ports[0]), setup.read_url(&ports[count - 1]));
        Ok(Self { publish_url, read_url, processes, _ports: ports })
    }

    pub(super) fn pids(&self) -> Vec<u32> {
        self.processes.iter().map(|process| process.child.id()).collect()
    }
}

impl ServerProcess {
    /// Starts a program in a folder of its own.
    fn start(program: &Path, config: &Value, secret: &str) -> io::Result<Self> {
        let folder = std::env::temp_dir().join(format!("weft-chaos-load-{:08x}", rand::random::<u32>()));
        process::create_private_folder(&folder)?;
        let child = spawn(program, &folder, config, secret).inspect_err(|_| drop(fs::remove_dir_all(&folder)))?;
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

fn spawn(program: &Path, folder: &Path, config: &Value, secret: &str) -> io::Result<Child> {
    fs::write(folder.join("server.yml"), format!("{config:#}"))?;
    fs::write(folder.join(cases::SECRET_FILE), secret)?;
    let (mut command, log) = (Command::new(program), File::create(folder.join("log"))?);
    command.arg("server.yml").current_dir(folder).stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
    // Weft's default data folder may be that of a real node.
    command.env("WEFT_DATADIR", folder.join("data"));
    // MediaMTX listens for MoQ on all addresses. Its older releases would refuse the key in the file.
    command.env("MTX_MOQ", "no");
    process::kill_with_parent(&mut command).spawn()
}
