//! Drives a page in headless Chromium or Firefox.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use crate::process::Process;
use crate::sys::Signal;
use crate::{rust_files, tools, wait};

/// A browser with one page. Exits on drop.
#[derive(Debug)]
pub struct Browser {
    process: Process,
    screenshot: PathBuf,
}

/// The browser's role on a WebRTC page.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// Plays the stream.
    Read,
    /// Plays the stream, and measures the [test signal](crate::signal) in it. Also works on the HLS page.
    Listen,
    /// Plays the test signal on a virtual sound device, and times its clicks against its flashes. Needs PulseAudio.
    Sync,
    /// Clicks the publish button and shares the browser's camera and microphone.
    Publish,
    /// Publishes a tone and video that encodes the current time.
    Clock,
    /// Publishes the camera in three simulcast layers.
    Layers,
    /// Publishes the camera from the page, with its simulcast option.
    Simulcast,
    /// Plays the stream in a small window, which [`Browser::forget_gap`] enlarges.
    Tile,
}

impl Role {
    /// The role's name in the script.
    const fn name(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Listen => "listen",
            Self::Sync => "sync",
            Self::Publish => "publish",
            Self::Clock => "clock",
            Self::Layers => "layers",
            Self::Simulcast => "simulcast",
            Self::Tile => "tile",
        }
    }
}

impl Browser {
    /// Opens a page that plays HLS. `screenshot` is where [`Self::screenshot`] puts its picture.
    pub fn open(url: &str, screenshot: &Path) -> Self {
        Self::start(&["watch.mjs", url], screenshot)
    }

    /// Opens a page for WebRTC.
    pub fn open_webrtc(role: Role, url: &str, screenshot: &Path) -> Self {
        Self::start(&["webrtc.mjs", role.name(), url], screenshot)
    }

    /// Opens a page for WebRTC in Firefox.
    pub fn open_firefox(role: Role, url: &str, screenshot: &Path) -> Self {
        let firefox = tools::firefox();
        let more = [("WEFT_BROWSER", "firefox".as_ref()), ("WEFT_FIREFOX", firefox.as_os_str())];
        Self::start_with(&["webrtc.mjs", role.name(), url], screenshot, &more)
    }

    /// Opens a WebRTC player behind a proxy that adds a path prefix.
    pub fn open_behind_proxy(url: &str, screenshot: &Path) -> Self {
        Self::start_with(&["webrtc.mjs", Role::Read.name(), url], screenshot, &[("WEFT_PROXY", "1".as_ref())])
    }

    /// Publishes as [`Role::Clock`], in this codec.
    pub fn publish_clock(url: &str, codec: &str, screenshot: &Path) -> Self {
        Self::start_with(&["webrtc.mjs", "clock", url], screenshot, &[("WEFT_VIDEO_CODEC", codec.as_ref())])
    }

    /// Opens a page for third-party players, each given as a name from `players-page.js` and a playlist URL. Does not
    /// start them.
    pub fn for_players(players: &[(&str, String)], screenshot: &Path) -> Self {
        let players: Vec<String> = players.iter().map(|(name, url)| format!("{name}={url}")).collect();
        let script: Vec<&str> = std::iter::once("players.mjs").chain(players.iter().map(String::as_str)).collect();
        Self::start(&script, screenshot)
    }

    /// Opens a URL in a plain video element, seeks to a time in seconds, and plays from there.
    pub fn seek_in(url: &str, seconds: f64, screenshot: &Path) -> Self {
        Self::start(&["seek.mjs", url, &seconds.to_string()], screenshot)
    }

    /// Starts or restarts the players.
    pub fn open_players(&self) {
        let opened = |state: &Value| state["opened"].as_u64();
        let before = opened(&self.wait_for("a page for players", 60, |state| opened(state).is_some()));
        self.process.signal(Signal::User2);
        self.wait_for("players on the page", 30, |state| opened(state) > before);
    }

    /// Runs a script that prints its state as lines of JSON, with these arguments and then `screenshot`.
    pub fn start(script: &[&str], screenshot: &Path) -> Self {
        Self::start_with(script, screenshot, &[])
    }

    fn start_with(script: &[&str], screenshot: &Path, more: &[(&str, &OsStr)]) -> Self {
        let folder = rust_files::root().join("tests/browser");
        assert!(
            folder.join("node_modules/puppeteer-core").is_dir(),
            "puppeteer-core is missing: `npm ci` in tests/browser (`tests/run` does)"
        );
        let mut node = Command::new(tools::node());
        node.args(script)
            .arg(screenshot)
            .envs(more.iter().copied())
            .env("WEFT_CHROMIUM", tools::chromium())
            .current_dir(folder);
        Self { process: Process::start("browser", node), screenshot: screenshot.to_owned() }
    }

    /// The newest state of the page's player.
    pub fn state(&self) -> Option<Value> {
        let log = self.process.log();
        log.lines()
            .rev()
            .filter_map(|line| serde_json::from_str(line).ok())
            .find(|value: &Value| value["say"].is_string())
    }

    /// Waits for a state of the player.
    pub fn wait_for(&self, what: &str, seconds: u64, is: impl Fn(&Value) -> bool) -> Value {
        let said = std::fmt::from_fn(|f| write!(f, "{what}; the browser said:\n{}", tail(&self.process.log())));
        wait::until(&said, seconds, || self.state().filter(&is))
    }

    /// Waits until frames are being sent. The browser may start slowly, and readers cannot join before then.
    pub fn wait_sending(&self) {
        self.wait_for("pictures to be sent", 60, |state| state["frames"].as_f64().is_some_and(|frames| frames > 0.0));
    }

    /// Resets the longest frame gap, because frames are often late while the browser starts.
    pub fn forget_gap(&self) {
        self.process.signal(Signal::User2);
        wait::until("the page to forget its gap", 15, || {
            self.process.log().contains("\"forgotten\":true").then_some(())
        });
    }

    /// Frames decoded so far.
    pub fn frames(&self) -> u64 {
        self.state().and_then(|state| state["frames"].as_u64()).unwrap_or(0)
    }

    /// Takes a screenshot and returns its path.
    pub fn screenshot(&self) -> &Path {
        self.process.signal(Signal::User1);
        wait::until("a screenshot", 15, || self.process.log().contains("\"screenshot\":true").then_some(()));
        &self.screenshot
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        // On SIGTERM, the script cleans up its child processes and profile folder.
        self.process.signal(Signal::Terminate);
        let limit = std::time::Instant::now() + std::time::Duration::from_secs(10);
        while self.process.ended().is_none() && std::time::Instant::now() < limit {
            std::thread::sleep(std::time::Duration::from_millis(50));
        }
    }
}

fn tail(log: &str) -> String {
    let lines: Vec<&str> = log.lines().collect();
    lines[lines.len().saturating_sub(12)..].join("\n")
}

/// The path of a screenshot, which is kept for inspection.
pub fn screenshot(name: &str) -> PathBuf {
    let folder = tools::target().join("screenshots");
    std::fs::create_dir_all(&folder).expect("make the folder of screenshots");
    folder.join(format!("{name}.png"))
}

/// Reads a number from a page's state, defaulting to 0.
pub fn number(state: &Value, name: &str) -> f64 {
    state[name].as_f64().unwrap_or_default()
}

/// The command that runs a script of `tests/browser`.
pub fn script(name: &str) -> Command {
    let mut command = Command::new(tools::node());
    command.arg(rust_files::root().join("tests/browser").join(name)).env("WEFT_CHROMIUM", tools::chromium());
    command
}

/// Runs such a command, which must print `done: all`.
pub fn finish_script(command: Command, seconds: u64) {
    let mut browser = Process::start("the browser", command);
    browser.wait(seconds);
    assert!(browser.log().contains("done: all\n"), "{}", browser.log());
    crate::figures::print_figure(&browser.log());
}
