//! Keeps account of the frames of one camera's last minute that must be playable. Pure.

use std::collections::BTreeSet;

use crate::experiment::Result;
use crate::experiment::drill::cameras::FPS;
use crate::experiment::drill::footage::SEAM_FRAMES;

const MINUTE_FRAMES: u32 = 60 * FPS;

#[derive(Default)]
pub(super) struct LastMinute {
    owed: BTreeSet<u32>,
    /// A recorded frame since which the camera has been connected.
    connected_since: Option<u32>,
}

impl LastMinute {
    /// Excuses the frames between the last check and the next.
    pub(super) const fn disconnect(&mut self) {
        self.connected_since = None;
    }

    /// Fails if frames of the minute before `now` are missing, up to the newest one that was played.
    pub(super) fn check(&mut self, played: &BTreeSet<u32>, now: u32) -> Result<()> {
        if let Some(&newest) = played.last() {
            let since = self.connected_since.replace(newest).unwrap_or(newest);
            self.owed.extend(since..=newest);
        }
        self.owed.extend(played);
        self.owed.retain(|frame| frame + MINUTE_FRAMES >= now);
        let missing: Vec<u32> = self.owed.difference(played).copied().collect();
        let mut holes = missing.chunk_by(|one, next| one + 1 == *next);
        match holes.find(|hole| hole.len() > SEAM_FRAMES) {
            Some([first, .., last]) => {
                Err(format!("lacks {} frames of its last minute, among them {first} to {last}", missing.len()))
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after_ten_frames() -> LastMinute {
        let mut minute = LastMinute::default();
        minute.check(&(0..10).collect(), 10).unwrap();
        minute
    }

    #[test]
    fn only_a_disconnect_excuses_a_hole() {
        let played = (0..10).chain(20..30).collect();
        assert!(after_ten_frames().check(&played, 30).is_err());
        let mut minute = after_ten_frames();
        minute.disconnect();
        assert!(minute.check(&played, 30).is_ok());
    }

    #[test]
    fn frames_stay_for_a_minute() {
        assert!(after_ten_frames().check(&(10..300).collect(), 300).is_err());
        assert!(after_ten_frames().check(&(10..310).collect(), 310).is_ok());
    }
}
