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
    /// Its address for RTMP.
    pub rtmp: SocketAddr,
    process: Process,
    _folder: TempDir,
}

impl Haproxy {
    /// Starts it in front of these nodes, of which at least one must run.
    pub fn before(nodes: &[Node]) -> Self {
        let [hls, webrtc, rtmp] = [(); 3].map(|()| SocketAddr::from(([127, 0, 0, 1], ports::tcp())));
        let shipped = std::fs::read_to_string(root().join("deploy/haproxy.cfg")).expect("read haproxy.cfg");
        // The nodes share an address here, so each server gets a port. The HLS port also serves WebRTC.
        let server = |node: &Node, is_rtmp: bool| {
            let address = if is_rtmp { node.rtmp_address() } else { node.hls_address() };
            format!("server {} {address} port {}\n", node.name, node.hls_address().port())
        };
        // The sections for RTMP are the last.
        let mut is_rtmp = false;
        let lines = shipped.lines().map(|line| match line.trim() {
            "bind :1935" => {
                is_rtmp = true;
                format!("bind {rtmp}\n")
            }
            "bind :8888" => format!("bind {hls}\n"),
            "bind :8889" => format!("bind {webrtc}\n"),
            "server a node1" => nodes.iter().map(|node| server(node, is_rtmp)).collect(),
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
        Self { hls, webrtc, rtmp, process, _folder: folder }
    }

    /// Waits until it has logged this text.
    pub fn wait_log(&self, text: &str) {
        wait::until(format_args!("HAProxy to log `{text}`"), 30, || self.process.log().contains(text).then_some(()));
    }
}
