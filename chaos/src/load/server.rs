//! A server process for one run of a scenario. It serves only RTSP over TCP, on the loopback.

use std::fs::{self, File};
use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use crate::experiment::target::ports::PortBlock;
use crate::sys::process;

const START_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The keys besides the address. Weft and MediaMTX read them alike.
const CONFIGURATION: &str = "logLevel: warn
rtspTransports: [tcp]
api: no
rtmp: no
hls: no
webrtc: no
srt: no
paths: {all_others: {}}
";

/// Dropping it kills the process and removes its folder.
pub(super) struct LocalServer {
    pub(super) address: SocketAddr,
    child: Child,
    folder: PathBuf,
    _ports: PortBlock,
}

impl LocalServer {
    /// Starts a program in a folder of its own, and waits until it listens.
    pub(super) fn start(program: &Path) -> io::Result<Self> {
        let ports = PortBlock::reserve().map_err(io::Error::other)?;
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, ports.port(0)));
        let folder = std::env::temp_dir().join(format!("weft-chaos-load-{:08x}", rand::random::<u32>()));
        process::create_private_folder(&folder)?;
        let child = spawn(program, &folder, address).inspect_err(|_| drop(fs::remove_dir_all(&folder)))?;
        let (mut server, begun) = (Self { address, child, folder, _ports: ports }, Instant::now());
        while TcpStream::connect(address).is_err() {
            if server.child.try_wait()?.is_some() || begun.elapsed() > START_TIMEOUT {
                let log = fs::read_to_string(server.folder.join("log"))?;
                return Err(io::Error::other(format!("it does not listen on {address}; its output: {log:?}")));
            }
            thread::sleep(POLL_INTERVAL);
        }
        Ok(server)
    }

    pub(super) fn pid(&self) -> u32 {
        self.child.id()
    }
}

impl Drop for LocalServer {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        let _ = fs::remove_dir_all(&self.folder);
    }
}

fn spawn(program: &Path, folder: &Path, address: SocketAddr) -> io::Result<Child> {
    fs::write(folder.join("server.yml"), format!("rtspAddress: {address}\n{CONFIGURATION}"))?;
    let (mut command, log) = (Command::new(program), File::create(folder.join("log"))?);
    command.arg("server.yml").current_dir(folder).stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
    // Weft's default data folder may be that of a real node.
    command.env("WEFT_DATADIR", folder.join("data"));
    // MediaMTX listens for MoQ on all addresses. Its older releases would refuse the key in the file.
    command.env("MTX_MOQ", "no");
    process::kill_with_parent(&mut command).spawn()
}
