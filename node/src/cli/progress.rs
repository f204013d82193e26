//! A progress bar on standard error, if that is a terminal.

use std::io::{IsTerminal as _, Write as _, stderr};
use std::time::{Duration, Instant};

const BAR_WIDTH: usize = 30;
const REDRAW_EVERY: Duration = Duration::from_millis(100);

/// One line that is redrawn in place, and erased when this is dropped.
pub(super) struct ProgressBar {
    verb: &'static str,
    done: u64,
    total: u64,
    /// Formats an amount with its unit.
    amount: fn(u64) -> String,
    is_shown: bool,
    drawn_at: Instant,
    /// The length of the line on the screen.
    width: usize,
}

impl ProgressBar {
    pub(super) fn new(verb: &'static str, total: u64, amount: fn(u64) -> String) -> Self {
        let is_shown = stderr().is_terminal();
        let mut bar = Self { verb, done: 0, total, amount, is_shown, drawn_at: Instant::now(), width: 0 };
        bar.draw(&bar.line());
        bar
    }

    pub(super) fn advance(&mut self, by: u64) {
        self.set(self.done + by, self.total);
    }

    pub(super) fn set(&mut self, done: u64, total: u64) {
        self.done = done;
        self.total = total;
        if self.done == self.total || self.drawn_at.elapsed() >= REDRAW_EVERY {
            self.draw(&self.line());
        }
    }

    fn line(&self) -> String {
        // The total is unknown.
        if self.total == 0 && self.done > 0 {
            return format!("{} {}", self.verb, (self.amount)(self.done));
        }
        let share = if self.total == 0 { 1.0 } else { (self.done as f64 / self.total as f64).min(1.0) };
        let (bar, percent) = ("#".repeat((share * BAR_WIDTH as f64) as usize), (share * 100.0) as u32);
        let (done, total) = ((self.amount)(self.done), (self.amount)(self.total));
        format!("{} [{bar:-<BAR_WIDTH$}] {percent:>3}%  {done} of {total}", self.verb)
    }

    /// Overwrites with spaces, because older Windows consoles do not know escape sequences.
    fn draw(&mut self, line: &str) {
        if self.is_shown {
            let width = std::mem::replace(&mut self.width, line.len());
            let _ = write!(stderr().lock(), "\r{line:width$}\r");
        }
        self.drawn_at = Instant::now();
    }
}

impl Drop for ProgressBar {
    fn drop(&mut self) {
        self.draw("");
    }
}
