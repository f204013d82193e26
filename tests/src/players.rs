//! Runs popular HLS players side by side on one page and checks their playback.

use std::thread::sleep;
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::browser::{Browser, number, screenshot};
use crate::dated::Size;
use crate::figures::print_figure;
use crate::server::Server;

/// The players' names in `tests/browser/players-page.js`, also used as their paths.
pub const ALL: [&str; 4] = ["hls-js", "hls-js-whole", "shaka", "video-js"];

/// The maximum latency in seconds, measured by the clock in the video.
const BEHIND_MAX: f64 = 3.0;

/// How long playback must stay healthy. A frozen frame would fail within this time.
const STEADY: Duration = Duration::from_secs(4);

/// The timeout in seconds for playback to become healthy.
const TIMEOUT_SECONDS: f64 = 10.0;

/// The page.
#[derive(Debug)]
pub struct Players {
    browser: Browser,
    failures: Vec<String>,
}

impl Players {
    /// A page without players yet. Each will have a path of its own name.
    pub fn of(server: &Server) -> Self {
        let players = ALL.map(|name| (name, server.hls(name)));
        Self { browser: Browser::for_players(&players, &screenshot("players")), failures: Vec::new() }
    }

    /// Starts or restarts the players and checks that each plays near live.
    pub fn begin(&mut self, who: &str, size: Size) {
        self.browser.open_players();
        self.expect(who, STEADY, |state, held| is_live(state, held, size));
    }

    /// Checks that each player shows new video of this size, near live.
    pub fn play_on(&mut self, over: &str, size: Size) {
        let since = Instant::now();
        let is_new = |state: &Value| number(state, "behind") < since.elapsed().as_secs_f64();
        self.expect(over, STEADY, |state, held| is_live(state, held, size) && is_new(state));
    }

    /// Checks that program date times are accurate to a second, for players that report them.
    pub fn agree_with_playlists(&mut self) {
        self.expect("EXT-X-PROGRAM-DATE-TIME", Duration::ZERO, |state, _| {
            let both = state["dated"].as_f64().zip(state["behind"].as_f64());
            state["dated"].is_null() || both.is_some_and(|(dated, behind)| (dated - behind).abs() < 1.0)
        });
    }

    /// Fails if any check has failed.
    pub fn assert_content(self) {
        assert!(self.failures.is_empty(), "\n{}", self.failures.join("\n"));
    }

    /// Waits until all players have been healthy for `steady`, and records those that time out. The predicate gets a
    /// player's state and the seconds lost to machine stalls.
    fn expect(&mut self, what: &str, steady: Duration, is_healthy: impl Fn(&Value, f64) -> bool) {
        let begun = Instant::now();
        let mut healthy_since = begun;
        loop {
            let state = self.browser.state().unwrap_or_default();
            let (players, held) = (&state["players"], number(&state, "held"));
            let unhealthy: Vec<&str> = ALL.into_iter().filter(|name| !is_healthy(&players[name], held)).collect();
            let is_over = if unhealthy.is_empty() {
                healthy_since.elapsed() >= steady
            } else {
                healthy_since = Instant::now();
                begun.elapsed().as_secs_f64() > TIMEOUT_SECONDS + held
            };
            if is_over {
                let behind = ALL.map(|name| format!("{name} {:.2}", number(&players[name], "behind")));
                print_figure(&format!("{what}: {} s behind; the machine held them for {held:.2} s", behind.join(", ")));
                self.failures.extend(unhealthy.iter().map(|name| format!("{what}: {name} does {}", players[name])));
                return;
            }
            sleep(Duration::from_millis(100));
        }
    }
}

/// Whether a player shows video of this size near live, without errors. Most players never recover time lost to machine
/// stalls.
fn is_live(state: &Value, held: f64, (width, _): Size) -> bool {
    state["failed"] == ""
        && state["paused"] == false
        && number(state, "width") == f64::from(width)
        && state["behind"].as_f64().is_some_and(|behind| behind < BEHIND_MAX + held)
}
