//! The ONVIF camera of `tests/kit/cameras`, and what it reports.

use std::net::{Ipv4Addr, SocketAddr};
use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};

use crate::process::Process;
use crate::{http, ports, rust_files, wait};

/// Its user and password, as a URL has them.
pub const LOGIN: &str = "admin:p%40ss%26w0rd";

/// A camera that runs until it is dropped.
#[derive(Debug)]
pub struct OnvifCamera {
    process: Process,
    /// Its device service.
    pub address: SocketAddr,
    /// Its RTSP server, with the streams `main` and `sub`.
    pub rtsp: SocketAddr,
}

impl OnvifCamera {
    /// Starts a camera on loopback, with habits from `tests/kit/cameras/services.py`.
    pub fn start(habits: &[&str]) -> Self {
        Self::at([ports::tcp(), ports::tcp()].map(|port| (Ipv4Addr::LOCALHOST, port).into()), habits)
    }

    /// Starts a camera whose device service and RTSP server have these addresses.
    pub fn at([address, rtsp]: [SocketAddr; 2], habits: &[&str]) -> Self {
        // Only the system's Python has GStreamer.
        let mut command = Command::new("/usr/bin/python3");
        command.arg("-B").arg(rust_files::root().join("tests/kit/cameras/camera.py"));
        command.args([address.ip().to_string(), address.port().to_string(), rtsp.port().to_string()]).args(habits);
        let camera = Self { process: Process::start("the camera", command), address, rtsp };
        camera.wait("ready", 1);
        camera
    }

    /// The value for `source`.
    pub fn source(&self) -> String {
        format!("onvif://{LOGIN}@{}", self.address)
    }

    /// Its reports of one event so far.
    pub fn reports(&self, event: &str) -> Vec<Value> {
        let log = self.process.log();
        log.lines()
            .filter_map(|line| serde_json::from_str::<Value>(line).ok())
            .filter(|it| it["event"] == event)
            .collect()
    }

    /// Waits until it has reported an event this often, and returns that report.
    pub fn wait(&self, event: &str, count: usize) -> Value {
        wait::until(format!("report {count} of `{event}`"), 40, || self.reports(event).into_iter().nth(count - 1))
    }

    /// Waits until its speaker plays a tone of this pitch and level.
    pub fn wait_tone(&self, pitch: f64, level: f64) {
        let is_near =
            |heard: &Value, wanted: f64, share: f64| heard.as_f64().is_some_and(|it| (it / wanted - 1.0).abs() < share);
        let is_tone = |heard: &Value| is_near(&heard["pitch"], pitch, 0.01) && is_near(&heard["level"], level, 0.1);
        wait::until(format!("a tone of {pitch} Hz"), 40, || self.reports("heard").iter().any(is_tone).then_some(()));
    }

    /// Makes it send a notification with one item.
    pub fn notify(&self, topic: &str, name: &str, value: &str) {
        self.control(&json!({"notify": [topic, name, value]}));
    }

    /// Makes it forget its subscriptions, its nonce and the time. Its streams continue.
    pub fn restart_services(&self) {
        self.control(&json!({"reboot": true}));
    }

    /// Makes a recorder report motion on one channel, from 1.
    pub fn detect_motion(&self, channel: usize) {
        self.control(&json!({"notify": ["VideoSource/MotionAlarm", "State", "true", format!("lens{channel}")]}));
    }

    /// Gives it another habit.
    pub fn add_habit(&self, habit: &str) {
        self.control(&json!({"add_habit": habit}));
    }

    /// Makes it give up a habit.
    pub fn drop_habit(&self, habit: &str) {
        self.control(&json!({"drop_habit": habit}));
    }

    fn control(&self, change: &Value) {
        let response = http::send("POST", self.address, "/control", &change.to_string(), Duration::from_secs(20));
        assert_eq!(response.expect("the camera answers").status, 200);
    }
}
