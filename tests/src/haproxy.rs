//! HAProxy with `deploy/haproxy.cfg`.

use std::net::SocketAddr;
use std::process::Command;

use tempfile::TempDir;

use crate::cluster::Node;
use crate::process::Process;
use crate::rust_files::root;
use crate::{http, ports, tools, wait};

/// Runs until it is dropped.
#[derive(Debug)]
pub struct Haproxy {
    /// Its address for HLS.
    pub hls: SocketAddr,
    /// Its address for WebRTC's signalling.
    pub webrtc: SocketAddr,
    _process: Process,
    _folder: TempDir,
}

impl Haproxy {
    /// Starts it in front of these nodes, of which at least one must run.
    pub fn before(nodes: &[Node]) -> Self {
        let [hls, webrtc] = [(); 2].map(|()| SocketAddr::from(([127, 0, 0, 1], ports::tcp())));
        let shipped = std::fs::read_to_string(root().join("deploy/haproxy.cfg")).expect("read haproxy.cfg");
        // The nodes share an address here, so each server gets a port. The HLS port also serves WebRTC.
        let server =
            |node: &Node| format!("server {} {} port {}\n", node.name, node.hls_address(), node.hls_address().port());
        let lines = shipped.lines().map(|line| match line.trim() {
            "bind :8888" => format!("bind {hls}\n"),
            "bind :8889" => format!("bind {webrtc}\n"),
            "server a node1" => nodes.iter().map(server).collect(),
            line if line.starts_with("server ") => String::new(),
            line => format!("{line}\n"),
        });
        let folder = TempDir::new().expect("make a temporary folder");
        std::fs::write(folder.path().join("haproxy.cfg"), lines.collect::<String>()).expect("write haproxy.cfg");

        let mut command = Command::new(tools::haproxy());
        command.args(["-db", "-f", "haproxy.cfg"]).current_dir(folder.path());
        let process = Process::start("HAProxy", command);
        // It counts all nodes as healthy until it has checked them.
        for front in [hls, webrtc] {
            let is_ready = |_| http::get(front, "/~ready").is_ok_and(|answer| answer.status == 200);
            wait::until("HAProxy", 30, || nodes.iter().all(is_ready).then_some(()));
        }
        Self { hls, webrtc, _process: process, _folder: folder }
    }
}
