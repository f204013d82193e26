//! ONVIF cameras: sources, events, PTZ, talk and discovery.

mod events;
mod fallback;
mod logins;
mod oxvif;
mod permissions;
mod ptz;
mod recorder;
mod site;
mod sources;
mod talk;

use std::net::SocketAddr;
use std::process::Command;
use std::time::Duration;

use serde_json::Value;
use weft_tests::auth_server::{AuthBehaviour, AuthServer};
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::process::Process;
use weft_tests::{http, tools, wait};

const USERS: &str = "authInternalUsers:
  - {user: any, permissions: [{action: publish}, {action: read}, {action: playback}]}
  - {user: any, ips: [127.0.0.1], permissions: [{action: api}]}
  - {user: guard, pass: secret, permissions: [{action: ptz, path: door}, {action: talk, path: door}]}
";

/// Two nodes, of which the first pulls `door`.
fn pulled_by_first(source: &str) -> Cluster {
    let keys = format!("source: '{source}', sourceNodes: [a]");
    let cluster = Cluster::with(
        &["a", "b"].map(|name| Setup::new(name).with_all_protocols().with(USERS).with_path("door", &keys)),
    );
    cluster.wait_readable("door");
    cluster
}

/// Waits until a path's `cameraEvents` has this state, and returns it.
fn wait_events(api: SocketAddr, path: &str, state: &str) -> Value {
    wait::until(format!("the events of {path} to be {state}"), 40, || {
        let events = http::get(api, &format!("/v3/paths/get/{path}")).ok()?.json()["cameraEvents"].clone();
        (events["state"] == state).then_some(events)
    })
}

/// Sends a request such as `POST /route`. An empty login sends none.
fn request(address: SocketAddr, login: &str, line: &str) -> http::Answer {
    let (method, route) = line.split_once(' ').unwrap();
    let headers = if login.is_empty() { String::new() } else { format!("Authorization: Bearer {login}\r\n") };
    http::send_with(method, address, route, &headers, "", Duration::from_secs(20)).unwrap()
}

/// Publishes a tone at an eighth of full scale, in Opus.
fn talk(url: &str, pitch: u32) -> Process {
    let mut ffmpeg = Command::new(tools::ffmpeg());
    ffmpeg.args(["-v", "error", "-re", "-f", "lavfi", "-i", &format!("sine={pitch}:sample_rate=48000")]);
    ffmpeg.args("-c:a libopus -f rtsp -rtsp_transport tcp".split(' ')).arg(url);
    Process::start("the talker", ffmpeg)
}

/// Receives the camera events of webhooks.
struct EventReceiver(AuthServer);

impl EventReceiver {
    fn start() -> Self {
        let server = AuthServer::start();
        server.behave(AuthBehaviour::Status(200));
        Self(server)
    }

    fn key(&self) -> String {
        format!("webhooks: [{{url: '{}', secret: s, events: [cameraEvent]}}]\n", self.0.url("auth"))
    }

    /// Waits for this many events, and returns the data of the last.
    fn wait(&self, count: usize) -> Value {
        wait::until(format!("camera event {count}"), 40, || Some(self.0.requests().get(count - 1)?["data"].clone()))
    }
}
