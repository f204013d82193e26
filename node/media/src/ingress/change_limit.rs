//! Bounds how often a publisher changes its tracks. Each change can cost a recorded file and reconnect some readers.

use std::time::Duration;

use weft_proto::time::Now;

/// A channel changes a few times at each advertising break. More than this within [`WINDOW`] comes from damage.
const CHANGES_MAX: u32 = 60;
const WINDOW: Duration = Duration::from_secs(60);

/// Counts the changes of one publisher.
#[derive(Debug, Default)]
pub struct ChangeLimit {
    /// The start of the current window, and the changes in it.
    window: Option<(Now, u32)>,
}

impl ChangeLimit {
    /// Counts a change, unless there have been too many.
    pub fn admit(&mut self, now: Now) -> bool {
        self.window.take_if(|(since, _)| now.since(*since) > WINDOW);
        let (_, count) = self.window.get_or_insert((now, 0));
        *count = count.saturating_add(1);
        *count <= CHANGES_MAX
    }
}
