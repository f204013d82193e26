//! Runs the `deploy/compose` cluster in containers.
//!
//! Requires a container engine, an image and Compose. `tests/containers/run` provides them and runs these tests.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Command, Output};

use serde_json::Value;
use tempfile::TempDir;

use crate::rust_files::root;
use crate::urls::Urls;
use crate::{http, tools, wait};

/// A Compose project. Its containers, networks and volumes are removed on drop, or by `tests/containers/run` if the
/// test is killed.
#[derive(Debug)]
pub struct Project {
    /// `docker compose`, or `docker-compose`.
    compose: Vec<String>,
    image: String,
    name: String,
    folder: TempDir,
}

/// One of the project's containers.
#[derive(Clone, Copy, Debug)]
pub struct Container<'a> {
    project: &'a Project,
    /// Its service, which is its node's name.
    pub service: &'static str,
}

/// The timeout in seconds for reaching a state.
const SECONDS: u64 = 30;

impl Project {
    /// Copies the files of the nodes, without the balancer, and gives them a secret.
    pub fn prepare() -> Self {
        let set = |name: &str| {
            std::env::var(name).unwrap_or_else(|_| panic!("{name} is not set: tests/containers/run sets it"))
        };
        let project = Self {
            compose: set("WEFT_COMPOSE").split(' ').map(str::to_owned).collect(),
            image: set("WEFT_IMAGE"),
            name: set("WEFT_PROJECT"),
            folder: TempDir::new().expect("make a temporary folder"),
        };
        let (here, secrets) = (project.home(), project.home().join("secrets"));
        std::fs::create_dir_all(&secrets).expect("make folders");
        for file in ["docker-compose.yml", "weft.yml", "chaos.yml", "chaos.weft.yml"] {
            std::fs::copy(root().join("deploy/compose").join(file), here.join(file)).expect("copy a file");
        }
        std::fs::write(secrets.join("cluster.key"), "a secret of thirty-two characters").expect("write a secret");
        // The temporary folder stays private, but the container user must be able to read the files.
        tools::run(Command::new("chmod").args(["-R", "a+rX"]).arg(&here));
        project
    }

    /// The project's name in Compose.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Mirrors the repository layout, because the file's build context is a relative path.
    fn home(&self) -> PathBuf {
        self.folder.path().join("deploy/compose")
    }

    fn command(&self) -> Command {
        let mut command = Command::new(&self.compose[0]);
        command.args(&self.compose[1..]).args(["--project-name", &self.name]).current_dir(self.home());
        command.env("WEFT_IMAGE", &self.image).env_remove("WEFT_BIND").env_remove("WEFT_JOIN");
        command
    }

    /// Runs a Compose command and returns its output.
    pub fn run(&self, arguments: &[&str]) -> String {
        self.run_with(arguments, &[])
    }

    /// Like [`Self::run`], with extra environment variables.
    pub fn run_with(&self, arguments: &[&str], variables: &[(&str, &str)]) -> String {
        tools::run(self.command().args(arguments).envs(variables.iter().copied()))
    }

    /// A container of a service.
    pub fn container(&self, service: &'static str) -> Container<'_> {
        Container { project: self, service }
    }

    /// Waits for a state. On timeout, panics with the containers' logs.
    pub fn wait<T>(&self, what: &str, state: impl FnMut() -> Option<T>) -> T {
        let what = std::fmt::from_fn(|f| write!(f, "{what}\n{}", self.logs()));
        wait::until(what, SECONDS, state)
    }

    /// The tail of the containers' logs.
    pub fn logs(&self) -> String {
        let output = self.command().args(["--profile", "more", "logs", "--no-color", "--tail", "60"]).output();
        output.map_or_else(|error| error.to_string(), |output| String::from_utf8_lossy(&output.stdout).into_owned())
    }

    /// Removes everything and lists any leftovers.
    pub fn remove(&self) -> String {
        self.assert_no_panic();
        self.run(&["--profile", "more", "down", "--volumes", "--timeout", "10"]);
        let label = format!("label=com.docker.compose.project={}", self.name);
        let list = |arguments: &[&str]| {
            tools::run(Command::new("docker").args(arguments).args(["--quiet", "--filter", &label]))
        };
        [&["ps", "--all"][..], &["volume", "ls"], &["network", "ls"]].map(list).concat()
    }

    fn assert_no_panic(&self) {
        if let Ok(output) = self.command().args(["--profile", "more", "logs", "--no-color"]).output() {
            crate::failure::assert_no_panic("a container", &String::from_utf8_lossy(&output.stdout));
        }
    }
}

impl Drop for Project {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.assert_no_panic();
        }
        // Remove anything that the test left behind.
        let _ = self.command().args(["--profile", "more", "down", "--volumes", "--timeout", "0"]).output();
    }
}

fn docker(arguments: &[&str]) -> String {
    tools::run(Command::new("docker").args(arguments))
}

impl Container<'_> {
    /// The host address of a published port.
    pub fn port(&self, inside: u16) -> SocketAddr {
        let said = docker(&["port", &self.id(), &inside.to_string()]);
        said.trim().parse().unwrap_or_else(|error| panic!("port {inside} of {}: {error}: {said:?}", self.service))
    }

    /// Reads a `docker inspect` key such as `.State.Health.Status`.
    pub fn inspect(&self, key: &str) -> String {
        docker(&["inspect", "--format", &format!("{{{{{key}}}}}"), &self.id()]).trim().to_owned()
    }

    /// The container id. Queries Docker directly, because each Compose call takes a second on a busy machine.
    fn id(&self) -> String {
        let label = |key: &str, value: &str| format!("label=com.docker.compose.{key}={value}");
        let (project, service) = (label("project", &self.project.name), label("service", self.service));
        docker(&["ps", "--all", "--quiet", "--filter", &project, "--filter", &service]).trim().to_owned()
    }

    /// Its address in the network of the containers.
    pub fn address(&self) -> String {
        self.inspect("range .NetworkSettings.Networks}}{{.IPAddress}}{{end")
    }

    /// Runs `weft` inside.
    pub fn weft(&self, arguments: &[&str]) -> Output {
        let mut command = Command::new("docker");
        command.args(["exec", &self.id(), "weft"]).args(arguments);
        command.output().unwrap_or_else(|error| panic!("{command:?}: {error}"))
    }

    /// The sorted names of the nodes that this node sees as up.
    pub fn nodes_up(&self) -> Vec<String> {
        let output = self.weft(&["cluster", "status", "--json"]);
        let status: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
        let nodes = status["nodes"].as_array().map(Vec::as_slice).unwrap_or_default().iter();
        let up = nodes.filter(|node| node["state"] == "up" && status["quorum"] == true);
        let mut names: Vec<String> = up.filter_map(|node| node["name"].as_str().map(str::to_owned)).collect();
        names.sort();
        names
    }

    /// Whether the node reports ready on its published port.
    pub fn is_ready(&self, api: SocketAddr) -> bool {
        http::get(api, "/ready").is_ok_and(|answer| answer.status == 200)
    }
}

impl Urls for Container<'_> {
    fn rtsp(&self, path: &str) -> String {
        format!("rtsp://{}/{path}", self.port(8554))
    }

    fn rtsps(&self, path: &str) -> String {
        panic!("{path}: {} has no RTSPS", self.service)
    }

    fn rtmp(&self, path: &str) -> String {
        format!("rtmp://{}/{path}", self.port(1935))
    }

    fn rtmps(&self, path: &str) -> String {
        panic!("{path}: {} has no RTMPS", self.service)
    }

    fn hls(&self, path: &str) -> String {
        format!("http://{}/{path}/index.m3u8", self.port(8888))
    }

    fn webrtc(&self) -> String {
        format!("http://{}", self.port(8889))
    }
}
