//! Forwarding to other servers.

mod changes;
mod converted;
mod failover;
mod platforms;
mod receivers;
mod shows;
mod sink;

use std::net::TcpStream;
use std::path::Path;
use std::process::Command;

use serde_json::Value;
use weft_tests::process::Process;
use weft_tests::server::Server;
use weft_tests::{ports, wait};

/// The `forward` key for these URLs, in YAML's flow style.
fn forward_key(urls: &[&str]) -> String {
    let entries: Vec<_> = urls.iter().map(|url| format!("{{dest: '{url}'}}")).collect();
    format!("forward: [{}]", entries.join(", "))
}

fn destinations(server: &Server, path: &str) -> Vec<Value> {
    let list = server.api(&format!("/v3/paths/forward/list?path={path}")).json();
    list["items"].as_array().cloned().unwrap_or_default()
}

/// Waits until a path's destination is in this state, and returns it.
fn wait_state(server: &Server, path: &str, index: usize, state: &str) -> Value {
    let what = std::fmt::from_fn(|f| write!(f, "entry {index} to be {state}: {:#?}", destinations(server, path)));
    wait::until(what, 30, || destinations(server, path).into_iter().nth(index).filter(|item| item["state"] == state))
}

/// Starts nginx with its RTMP module. Returns the URL of its application.
fn start_nginx(folder: &Path) -> (Process, String) {
    let address = format!("127.0.0.1:{}", ports::tcp());
    let configuration = format!(
        "load_module /usr/lib/nginx/modules/ngx_rtmp_module.so; daemon off; master_process off; pid nginx.pid; \
         events {{}} rtmp {{ access_log off; server {{ listen {address}; application live {{ live on; }} }} }}"
    );
    std::fs::write(folder.join("nginx.conf"), configuration).unwrap();
    let mut command = Command::new("/usr/sbin/nginx");
    command.args(["-e", "stderr", "-c", "nginx.conf", "-p"]).arg(folder);
    let mut nginx = Process::start("nginx with libnginx-mod-rtmp", command);
    wait::until("nginx to listen", 20, || {
        nginx.assert_running();
        TcpStream::connect(&address).ok()
    });
    (nginx, format!("rtmp://{address}/live"))
}
