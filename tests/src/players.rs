//! The HLS players that people embed, side by side on one page, and how each gets on.

use std::thread::sleep;
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::browser::{Browser, number, screenshot};
use crate::dated::Size;
use crate::figures::tell;
use crate::server::Server;

/// What `tests/browser/players-page.js` calls them; their paths, too.
pub const ALL: [&str; 4] = ["hls-js", "hls-js-whole", "shaka", "video-js"];

/// Seconds behind live at most, by the clock in the picture.
const BEHIND_MAX: f64 = 3.0;

/// For so long they stay there: longer than a frozen picture would.
const STEADY: Duration = Duration::from_secs(4);

/// Seconds within which they get there.
const PATIENCE: f64 = 10.0;

/// The page.
#[derive(Debug)]
pub struct Players {
    browser: Browser,
    complaints: Vec<String>,
}

impl Players {
    /// A page without players yet. Each will have a path of its own name.
    pub fn of(server: &Server) -> Self {
        let players = ALL.map(|name| (name, server.hls(name)));
        Self { browser: Browser::for_players(&players, &screenshot("players")), complaints: Vec::new() }
    }

    /// Viewers come, in the place of those who were there: each plays, near live.
    pub fn begin(&mut self, who: &str, size: Size) {
        self.browser.open_players();
        self.expect(who, STEADY, |state, held| is_live(state, held, size));
    }

    /// Each plays, near live, what is published in this size from now on.
    pub fn play_on(&mut self, over: &str, size: Size) {
        let since = Instant::now();
        let is_new = |state: &Value| number(state, "behind") < since.elapsed().as_secs_f64();
        self.expect(over, STEADY, |state, held| is_live(state, held, size) && is_new(state));
    }

    /// The playlists say rightly when their pictures were taken: within a second, of those players that tell.
    pub fn agree_with_playlists(&mut self) {
        self.expect("EXT-X-PROGRAM-DATE-TIME", Duration::ZERO, |state, _| {
            let both = state["dated"].as_f64().zip(state["behind"].as_f64());
            state["dated"].is_null() || both.is_some_and(|(dated, behind)| (dated - behind).abs() < 1.0)
        });
    }

    /// Fails with all that went wrong.
    pub fn assert_content(self) {
        assert!(self.complaints.is_empty(), "\n{}", self.complaints.join("\n"));
    }

    /// Waits until all have been well for `steady`, by their state and the seconds that the machine held them up. Writes down who is
    /// not in time.
    fn expect(&mut self, what: &str, steady: Duration, is_well: impl Fn(&Value, f64) -> bool) {
        let begun = Instant::now();
        let mut well_since = begun;
        loop {
            let state = self.browser.state().unwrap_or_default();
            let (players, held) = (&state["players"], number(&state, "held"));
            let unwell: Vec<&str> = ALL.into_iter().filter(|name| !is_well(&players[name], held)).collect();
            let is_over = if unwell.is_empty() {
                well_since.elapsed() >= steady
            } else {
                well_since = Instant::now();
                begun.elapsed().as_secs_f64() > PATIENCE + held
            };
            if is_over {
                let behind = ALL.map(|name| format!("{name} {:.2}", number(&players[name], "behind")));
                tell(&format!("{what}: {} s behind; the machine held them for {held:.2} s", behind.join(", ")));
                self.complaints.extend(unwell.iter().map(|name| format!("{what}: {name} does {}", players[name])));
                return;
            }
            sleep(Duration::from_millis(100));
        }
    }
}

/// Whether it shows pictures of this size, near live, and leaves nothing to the application. Most players never catch up what a busy
/// machine makes them lose.
fn is_live(state: &Value, held: f64, (width, _): Size) -> bool {
    state["failed"] == ""
        && state["paused"] == false
        && number(state, "width") == f64::from(width)
        && state["behind"].as_f64().is_some_and(|behind| behind < BEHIND_MAX + held)
}
