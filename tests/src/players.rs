//! The HLS players that people embed, side by side on one page, and how each gets on.

use std::thread::sleep;
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::browser::{Browser, number, screenshot};
use crate::dated::Size;
use crate::server::Server;

/// One player.
#[derive(Clone, Copy, Debug)]
pub struct Kind {
    /// What `tests/browser/players-page.js` calls it; its path, too.
    pub name: &'static str,
    /// Seconds behind live at most.
    behind_max: f64,
}

/// Where players are that play parts.
const WITH_PARTS: f64 = 3.0;

/// The others stay three target durations behind the end, as the standard wants (RFC 8216bis section 4.4.3.8), and the end is up to a
/// segment behind live: four seconds at a keyframe each second, and one to begin in.
const WITHOUT_PARTS: f64 = 5.0;

/// All of them.
pub const ALL: [Kind; 4] = [
    Kind { name: "hls-js", behind_max: WITH_PARTS },
    Kind { name: "hls-js-whole", behind_max: WITHOUT_PARTS },
    Kind { name: "shaka", behind_max: WITH_PARTS },
    Kind { name: "video-js", behind_max: WITH_PARTS },
];

/// Seconds within which they get on.
const PATIENCE: f64 = 20.0;

/// Seconds within which a player notices that there is something again.
const NOTICED_WITHIN: f64 = 5.0;

/// The page.
#[derive(Debug)]
pub struct Players {
    browser: Browser,
    complaints: Vec<String>,
}

impl Players {
    /// A page without players yet. Each will have a path of its own name.
    pub fn of(server: &Server) -> Self {
        let players = ALL.map(|kind| (kind.name, server.hls(kind.name)));
        Self { browser: Browser::for_players(&players, &screenshot("players")), complaints: Vec::new() }
    }

    /// Viewers come, in the place of those who were there: each plays, near live.
    pub fn begin(&mut self, who: &str, size: Size) {
        self.browser.open_players();
        self.expect(who, |kind, state, held| is_live(kind, state, held, size));
    }

    /// Each plays, near live, what was published in this size after `since`. Who does not is written down, and has sound successors.
    pub fn play_on(&mut self, over: &str, since: Instant, size: Size) {
        self.go_on(over, since, size, 0.0);
    }

    /// The same after an absence of the publisher. Players begin with the first that comes then, and none catches up: each stays as far
    /// behind as it noticed that late.
    pub fn come_back(&mut self, over: &str, since: Instant, size: Size) {
        self.go_on(over, since, size, NOTICED_WITHIN);
    }

    fn go_on(&mut self, over: &str, since: Instant, size: Size, late: f64) {
        let is_new = |state: &Value| number(state, "behind") < since.elapsed().as_secs_f64();
        if !self.expect(over, |kind, state, held| is_live(kind, state, held + late, size) && is_new(state)) {
            self.begin(&format!("who opens it anew after {over}"), size);
        }
    }

    /// The playlists say rightly when their pictures were taken: within a second, of those players that tell.
    pub fn agree_with_playlists(&mut self) {
        self.expect("EXT-X-PROGRAM-DATE-TIME", |_, state, _| {
            let both = state["dated"].as_f64().zip(state["behind"].as_f64());
            state["dated"].is_null() || both.is_some_and(|(dated, behind)| (dated - behind).abs() < 1.0)
        });
    }

    /// Fails with all that went wrong.
    pub fn assert_content(self) {
        assert!(self.complaints.is_empty(), "\n{}", self.complaints.join("\n"));
    }

    /// Waits until all are well, by their state and the seconds that the machine held them up. Writes down who is not in time.
    fn expect(&mut self, what: &str, is_well: impl Fn(&Kind, &Value, f64) -> bool) -> bool {
        let begun = Instant::now();
        loop {
            let state = self.browser.state().unwrap_or_default();
            let held = number(&state, "held");
            let unwell = |kind: &&Kind| !is_well(kind, &state["players"][kind.name], held);
            if !ALL.iter().any(|kind| unwell(&kind)) {
                return true;
            }
            // Who has given up is not waited for.
            let is_over = ALL.iter().filter(unwell).all(|kind| state["players"][kind.name]["failed"] != "");
            if is_over || begun.elapsed().as_secs_f64() > PATIENCE + held {
                let say = |kind: &Kind| format!("{what}: {} does {}", kind.name, state["players"][kind.name]);
                self.complaints.extend(ALL.iter().filter(unwell).map(say));
                return false;
            }
            sleep(Duration::from_millis(100));
        }
    }
}

/// Whether it shows pictures of this size, near live, and leaves nothing to the application. Most players never catch up what a busy
/// machine makes them lose.
fn is_live(kind: &Kind, state: &Value, held: f64, (width, _): Size) -> bool {
    state["failed"] == ""
        && state["paused"] == false
        && number(state, "width") == f64::from(width)
        && state["behind"].as_f64().is_some_and(|behind| behind < kind.behind_max + held)
}
