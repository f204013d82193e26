//! Compares the holes in a camera's footage with the gaps that a node lists. Pure.

use std::ops::Range;
use std::time::Duration;

use jiff::Timestamp;
use serde_json::Value;

use super::cameras::FPS;
use super::footage::Frames;
use super::site::{items, text};
use crate::experiment::Result;

/// A node lists gaps of over 2 s. The rest allows for the wait for a keyframe.
const HOLE_FRAMES_MIN: u32 = 3 * FPS;

/// The response of `/v3/recordings/gaps`.
pub(super) struct GapList(Vec<Range<Timestamp>>);

impl GapList {
    pub(super) fn new(response: &Value) -> Self {
        let dates = |gap: &Value| Some(text(&gap["start"]).parse().ok()?..text(&gap["end"]).parse().ok()?);
        Self(items(&response["items"]).filter_map(dates).collect())
    }

    pub(super) fn has(&self, date: Timestamp) -> bool {
        self.0.iter().any(|gap| gap.contains(&date))
    }

    /// Fails if one of these holes is not in the list. `now` is the number of the present frame.
    pub(super) fn explains(&self, holes: &[Range<u32>], now: u32) -> Result<()> {
        let date = |frame: u32| Timestamp::now() - Duration::from_secs(now.saturating_sub(frame).into()) / FPS;
        let is_listed =
            |hole: &&Range<u32>| self.0.iter().any(|gap| gap.start < date(hole.end) && date(hole.start) < gap.end);
        match holes.iter().find(|hole| !is_listed(hole)) {
            Some(hole) => Err(format!("lacks the frames {hole:?}, but lists only the gaps {:?}", self.0)),
            None => Ok(()),
        }
    }
}

/// The long runs of frames that are missing between those of a camera.
pub(super) fn holes(frames: &Frames, camera: u16) -> Vec<Range<u32>> {
    let numbers: Vec<u32> = frames.range((camera, 0)..=(camera, u32::MAX)).map(|(_, number)| *number).collect();
    numbers.windows(2).map(|pair| pair[0] + 1..pair[1]).filter(|hole| hole.end - hole.start > HOLE_FRAMES_MIN).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn long_hole_must_be_listed() {
        let frames: Frames = [0, FPS, 10 * FPS].map(|number| (1, number)).into();
        let holes = holes(&frames, 1);
        let ago = |seconds| (Timestamp::now() - Duration::from_secs(seconds)).to_string();
        for (start, end, is_listed) in [(19, 10, true), (5, 1, false)] {
            let list = GapList::new(&json!({"items": [{"start": ago(start), "end": ago(end)}]}));
            assert_eq!(list.explains(&holes, 20 * FPS).is_ok(), is_listed);
        }
    }
}
