//! A standalone server for one test.

use std::net::SocketAddr;
use std::path::Path;
use std::process::{Command, ExitStatus};
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;
use sha2::{Digest, Sha256};
use tempfile::TempDir;

use crate::launcher::{self, Launcher};
use crate::process::Process;
use crate::sys::Signal;
use crate::{http, ports, tools, wait};

/// A running node with RTSP(S), RTMP(S), HLS, WebRTC, SRT and the API on free ports. Killed on drop.
#[derive(Debug)]
pub struct Server {
    /// The process.
    pub process: Process,
    ports: Ports,
    folder: TempDir,
}

/// Where a node listens.
#[derive(Clone, Copy, Debug)]
pub struct Ports {
    /// RTSP.
    pub rtsp: u16,
    /// RTSPS.
    pub rtsps: u16,
    /// RTP. RTCP uses the next port.
    pub rtp: u16,
    /// SRTP. SRTCP uses the next port.
    pub srtp: u16,
    /// Multicast RTP. RTCP uses the next port.
    pub multicast: u16,
    /// HLS.
    pub hls: u16,
    /// WebRTC signalling.
    pub webrtc: u16,
    /// WebRTC media.
    pub ice: u16,
    /// RTMP.
    pub rtmp: u16,
    /// RTMPS.
    pub rtmps: u16,
    /// SRT.
    pub srt: u16,
    /// The API.
    pub api: u16,
}

/// The startup timeout in seconds.
const START_SECONDS: u64 = 15;

impl Ports {
    /// Allocates free ports.
    pub fn free() -> Self {
        Self {
            rtsp: ports::tcp(),
            rtsps: ports::tcp(),
            rtp: ports::udp_pair(),
            srtp: ports::udp_pair(),
            multicast: ports::udp_pair(),
            hls: ports::tcp(),
            webrtc: ports::tcp(),
            ice: ports::udp(),
            rtmp: ports::tcp(),
            rtmps: ports::tcp(),
            srt: ports::udp(),
            api: ports::tcp(),
        }
    }

    /// The configuration of a node on these ports, with `more` lines of YAML.
    pub fn configuration(&self, more: &str) -> String {
        let Self { rtsp, rtsps, rtp, srtp, multicast, rtmp, rtmps, hls, webrtc, ice, srt, api } = self;
        format!(
            "logLevel: debug\napi: yes\napiAddress: 127.0.0.1:{api}\n\
             rtspEncryption: optional\nrtspServerKey: server.key\nrtspServerCert: server.crt\n\
             rtspAddress: 127.0.0.1:{rtsp}\nrtspsAddress: 127.0.0.1:{rtsps}\n\
             rtpAddress: 127.0.0.1:{rtp}\nrtcpAddress: 127.0.0.1:{}\n\
             srtpAddress: 127.0.0.1:{srtp}\nsrtcpAddress: 127.0.0.1:{}\n\
             multicastRTPPort: {multicast}\nmulticastRTCPPort: {}\n\
             rtmpEncryption: optional\nrtmpServerKey: server.key\nrtmpServerCert: server.crt\n\
             rtmpAddress: 127.0.0.1:{rtmp}\nrtmpsAddress: 127.0.0.1:{rtmps}\n\
             hlsAddress: 127.0.0.1:{hls}\nhlsServerKey: server.key\nhlsServerCert: server.crt\n\
             webrtcAddress: 127.0.0.1:{webrtc}\nwebrtcLocalUDPAddress: 127.0.0.1:{ice}\n\
             webrtcIPsFromInterfaces: no\nwebrtcAdditionalHosts: [127.0.0.1]\n\
             srtAddress: 127.0.0.1:{srt}\nmoq: no\n{more}\npaths:\n  all_others:\n",
            rtp + 1,
            srtp + 1,
            multicast + 1
        )
    }
}

impl Server {
    /// A node with the defaults.
    pub fn start() -> Self {
        Self::with("")
    }

    /// A node with more lines of YAML in its configuration.
    pub fn with(more: &str) -> Self {
        Self::with_paths(more, "")
    }

    /// Like [`Self::with`], with extra YAML under `paths`.
    pub fn with_paths(more: &str, paths: &str) -> Self {
        Self::configured(|ports| ports.configuration(more) + paths)
    }

    /// Starts a node with a configuration built from its ports.
    pub fn configured(configuration: impl Fn(&Ports) -> String) -> Self {
        Self::launched(configuration, launch)
    }

    /// Like [`Self::with`], with a hard limit of open files. A restart does not keep the limit.
    pub fn with_open_files(limit: u32, more: &str) -> Self {
        let launch = |folder: &Path, configuration: &str| {
            let mut command = Launcher { open_files: Some(limit), ..Launcher::new(folder) }.command(configuration);
            command.arg("weft.yml");
            Process::start("the server", command)
        };
        Self::launched(|ports| ports.configuration(more), launch)
    }

    /// Like [`Self::with_paths`], with an environment variable. A restart does not keep the variable.
    pub fn with_variable(name: &str, value: &str, more: &str, paths: &str) -> Self {
        let launch = |folder: &Path, configuration: &str| {
            let mut command = Launcher::new(folder).command(configuration);
            command.arg("weft.yml").env(name, value);
            Process::start("the server", command)
        };
        Self::launched(|ports| ports.configuration(more) + paths, launch)
    }

    fn launched(configuration: impl Fn(&Ports) -> String, launch: impl Fn(&Path, &str) -> Process) -> Self {
        launcher::with_free_ports(|| {
            let folder = TempDir::new().expect("make a temporary folder");
            certificate(folder.path());
            let ports = Ports::free();
            let process = launch(folder.path(), &configuration(&ports));
            let mut server = Self { process, ports, folder };
            if server.is_up() { Ok(server) } else { Err(server.process.log()) }
        })
    }

    fn is_up(&mut self) -> bool {
        wait::until("the server's API and RTSP port", START_SECONDS, || {
            if self.process.ended().is_some() {
                return Some(false);
            }
            let listening = std::net::TcpStream::connect(self.rtsp_address()).is_ok();
            let is_ok = |path| self.try_api(path).is_ok_and(|answer| answer.status == 200);
            // `/health` needs no token, and once it responds, the token file exists.
            let answers = is_ok("/health") && is_ok("/v3/paths/list");
            (listening && answers).then_some(true)
        })
    }

    /// Kills the server and restarts it with the same folder and ports.
    pub fn kill_and_start(&mut self) {
        self.process.signal(Signal::Kill);
        self.process.wait(10);
        self.start_again();
    }

    /// Ends the server, and starts it again with a wall clock that is this many days ahead.
    pub fn restart_days_later(&mut self, days: i64) {
        self.terminate();
        let configuration = std::fs::read_to_string(self.folder().join("weft.yml")).expect("read the configuration");
        let mut command = Launcher::new(self.folder()).command(&configuration);
        command.arg("weft.yml").env("LD_PRELOAD", crate::cluster::shifted_clock::build(self.folder(), days));
        self.process = Process::start("the server", command);
        assert!(self.is_up(), "the server did not start again; it said:\n{}", self.process.log());
    }

    /// Starts a server that has ended, with the same folder and ports.
    pub fn start_again(&mut self) {
        let configuration = std::fs::read_to_string(self.folder().join("weft.yml")).expect("read the configuration");
        self.process = launch(self.folder(), &configuration);
        assert!(self.is_up(), "the server did not start again; it said:\n{}", self.process.log());
    }

    /// Replaces the configuration file by renaming, as editors do.
    pub fn rewrite(&self, configuration: &str) {
        let (new, file) = (self.folder.path().join("weft.yml.new"), self.folder.path().join("weft.yml"));
        std::fs::write(&new, configuration).expect("write the configuration");
        std::fs::rename(new, file).expect("replace the configuration");
    }

    /// Where it listens.
    pub fn ports(&self) -> Ports {
        self.ports
    }

    /// Its working folder.
    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// SHA-256 of its certificate, as a user would find it.
    pub fn fingerprint(&self) -> String {
        let pem = std::fs::read_to_string(self.folder().join("server.crt")).expect("a certificate");
        let base64: String = pem.lines().filter(|line| !line.starts_with("---")).collect();
        let der = STANDARD.decode(base64).expect("PEM");
        Sha256::digest(der).iter().map(|byte| format!("{byte:02x}")).collect()
    }

    /// The RTSP address.
    pub fn rtsp_address(&self) -> SocketAddr {
        SocketAddr::from(([127, 0, 0, 1], self.ports.rtsp))
    }

    /// The RTMP address.
    pub fn rtmp_address(&self) -> SocketAddr {
        SocketAddr::from(([127, 0, 0, 1], self.ports.rtmp))
    }

    /// The URL of a path over RTMP. Some clients want a path of two parts.
    pub fn rtmp(&self, path: &str) -> String {
        format!("rtmp://127.0.0.1:{}/{path}", self.ports.rtmp)
    }

    /// The URL of a path over RTMP inside TLS.
    pub fn rtmps(&self, path: &str) -> String {
        format!("rtmps://127.0.0.1:{}/{path}", self.ports.rtmps)
    }

    /// The address of the API.
    pub fn api_address(&self) -> SocketAddr {
        SocketAddr::from(([127, 0, 0, 1], self.ports.api))
    }

    /// The URL of a path.
    pub fn rtsp(&self, path: &str) -> String {
        format!("rtsp://127.0.0.1:{}/{path}", self.ports.rtsp)
    }

    /// The URL of a path over TLS.
    pub fn rtsps(&self, path: &str) -> String {
        format!("rtsps://127.0.0.1:{}/{path}", self.ports.rtsps)
    }

    /// The HLS address.
    pub fn hls_address(&self) -> SocketAddr {
        SocketAddr::from(([127, 0, 0, 1], self.ports.hls))
    }

    /// The URL of a path's playlist.
    pub fn hls(&self, path: &str) -> String {
        format!("http://127.0.0.1:{}/{path}/index.m3u8", self.ports.hls)
    }

    /// Its HTTP server for WebRTC.
    pub fn webrtc_address(&self) -> SocketAddr {
        SocketAddr::from(([127, 0, 0, 1], self.ports.webrtc))
    }

    /// Its UDP port for WebRTC's media.
    pub fn webrtc_media_address(&self) -> SocketAddr {
        SocketAddr::from(([127, 0, 0, 1], self.ports.ice))
    }

    /// The WebRTC base URL, without a trailing slash.
    pub fn webrtc(&self) -> String {
        format!("http://127.0.0.1:{}", self.ports.webrtc)
    }

    /// Sends a GET request to the API.
    pub fn api(&self, path: &str) -> http::Answer {
        self.try_api(path).unwrap_or_else(|error| {
            panic!("{path}: {error}; the server said:\n{}", self.process.log());
        })
    }

    fn try_api(&self, path: &str) -> std::io::Result<http::Answer> {
        let header = Launcher::new(self.folder()).authorization().unwrap_or_default();
        http::send_with("GET", self.api_address(), path, &header, "", Duration::from_secs(5))
    }

    /// Fetches a path from the API, if it exists.
    pub fn path(&self, name: &str) -> Option<Value> {
        let answer = self.api(&format!("/v3/paths/get/{name}"));
        (answer.status == 200).then(|| answer.json())
    }

    /// Whether a path is being published, pulled or read. Configured paths are listed even when idle.
    pub fn is_alive(&self, name: &str) -> bool {
        self.path(name).is_some_and(|path| path["node"] != "")
    }

    /// Lists the WebRTC sessions.
    pub fn webrtc_sessions(&self) -> Vec<Value> {
        self.api("/v3/webrtcsessions/list").json()["items"].as_array().cloned().unwrap_or_default()
    }

    /// Waits until a path can be read.
    pub fn wait_ready(&self, path: &str) {
        wait::until(format_args!("{path} to be ready"), 20, || {
            self.path(path).filter(|found| found["ready"] == true).map(drop)
        });
    }

    /// Waits until a path has `count` readers.
    pub fn wait_readers(&self, path: &str, count: usize) {
        wait::until(format_args!("{path} to have {count} readers"), 20, || {
            (self.path(path)?["readers"].as_array()?.len() == count).then_some(())
        });
    }

    /// Waits until its log has a line with all these words.
    pub fn wait_log(&self, words: &[&str]) {
        wait::until(format_args!("a log line with {words:?}"), 20, || {
            let log = self.process.log();
            log.lines().any(|line| words.iter().all(|word| line.contains(word))).then_some(())
        });
    }

    /// Sends SIGTERM and returns the exit status and the shutdown time.
    pub fn terminate(&mut self) -> (ExitStatus, Duration) {
        let asked = Instant::now();
        self.process.signal(Signal::Terminate);
        let status = self.process.wait(15);
        (status, asked.elapsed())
    }
}

/// Writes the configuration to `folder` and starts a node there, without waiting.
pub fn launch(folder: &Path, configuration: &str) -> Process {
    let mut command = Launcher::new(folder).command(configuration);
    command.arg("weft.yml");
    Process::start("the server", command)
}

/// Puts a fresh self-signed `server.crt` and its `server.key` into `folder`.
pub fn certificate(folder: &Path) {
    let mut openssl = Command::new("openssl");
    openssl.args([
        "req",
        "-x509",
        "-newkey",
        "ec",
        "-pkeyopt",
        "ec_paramgen_curve:prime256v1",
        "-nodes",
        "-days",
        "30",
    ]);
    openssl.args(["-subj", "/CN=localhost", "-addext", "subjectAltName=IP:127.0.0.1,DNS:localhost"]);
    openssl.arg("-keyout").arg(folder.join("server.key")).arg("-out").arg(folder.join("server.crt"));
    tools::run(&mut openssl);
}
