//! The shell commands that repeat a drill, with the pauses between them.

use std::time::{Duration, Instant};

/// Shorter pauses are left out.
const PAUSE_MIN: Duration = Duration::from_millis(100);

#[derive(Default)]
pub(super) struct Transcript {
    pub(super) lines: Vec<String>,
    last_at: Option<Instant>,
}

impl Transcript {
    pub(super) fn push(&mut self, line: String) {
        let pause = self.last_at.replace(Instant::now()).map(|at| at.elapsed());
        if let Some(pause) = pause.filter(|pause| *pause > PAUSE_MIN) {
            self.lines.push(format!("sleep {}", pause.as_secs() + 1));
        }
        self.lines.push(line);
    }
}
