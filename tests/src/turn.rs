//! Runs coturn as a third-party STUN and TURN server.

use std::process::Command;

use tempfile::TempDir;

use crate::process::Process;
use crate::sys::Signal;
use crate::{ports, tools, wait};

/// The TURN user.
pub const USER: &str = "camera";
/// The password of [`USER`].
pub const PASSWORD: &str = "the camera's";

/// coturn on a free loopback port. Killed on drop.
#[derive(Debug)]
pub struct Turn {
    process: Process,
    port: u16,
    folder: TempDir,
}

impl Turn {
    /// Starts it.
    pub fn start() -> Self {
        let (port, folder) = (ports::tcp_and_udp(), TempDir::new().expect("make a temporary folder"));
        let turn = Self { process: launch(port, &folder), port, folder };
        turn.wait();
        turn
    }

    /// Kills the server, so that requests go unanswered.
    pub fn kill(&mut self) {
        self.process.signal(Signal::Kill);
        self.process.wait(10);
    }

    /// Restarts the server on the same port.
    pub fn start_again(&mut self) {
        self.process = launch(self.port, &self.folder);
        self.wait();
    }

    fn wait(&self) {
        wait::until("coturn to listen", 20, || {
            let _ = std::net::TcpStream::connect(("127.0.0.1", self.port)).ok()?;
            Some(())
        });
    }

    /// Its port.
    pub fn port(&self) -> u16 {
        self.port
    }

    /// The server's output.
    pub fn log(&self) -> String {
        self.process.log()
    }

    /// A `webrtcICEServers2` entry for STUN.
    pub fn stun(&self) -> String {
        format!("{{url: 'stun:127.0.0.1:{}'}}", self.port)
    }

    /// A `webrtcICEServers2` entry for TURN, with `more` appended to the URL.
    pub fn turn(&self, more: &str, password: &str) -> String {
        format!("{{url: 'turn:127.0.0.1:{}{more}', username: {USER}, password: \"{password}\"}}", self.port)
    }
}

fn launch(port: u16, folder: &TempDir) -> Process {
    let mut coturn = Command::new(tools::turnserver());
    coturn.args(["-n", "--no-cli", "--no-tls", "--no-dtls", "--log-file=stdout", "--simple-log", "--verbose"]);
    coturn.args(["--listening-ip=127.0.0.1", "--relay-ip=127.0.0.1", "--allow-loopback-peers"]);
    coturn.args(["--lt-cred-mech", "--realm=weft.test"]).arg(format!("--user={USER}:{PASSWORD}"));
    coturn.arg(format!("--listening-port={port}"));
    coturn.arg("--pidfile").arg(folder.path().join("pid")).arg("--userdb").arg(folder.path().join("users"));
    coturn.current_dir(folder.path());
    Process::start("coturn", coturn)
}
