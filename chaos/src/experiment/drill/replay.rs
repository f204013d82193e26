//! Replays an interval of a path over RTSP, and judges that like a download.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::{Duration, Instant};

use super::cameras::FPS;
use super::footage::{Frames, Replayed, SEAM_FRAMES};
use super::judge::{DrillRule, Judgement};
use super::machines::{CLIENT_TIMEOUT, Listener};
use super::site::{DrillSite, login, require};
use super::step::{EDGE, ReplayStep, Right};
use crate::experiment::Result;
use crate::probe::ProbeError;
use crate::probe::protocol::{Transport, Url};
use crate::probe::reader::SingleReader;

/// A frame is dated by its arrival, and a replay begins at a keyframe. So this many frames at either end may be in it or not.
const MARGIN_FRAMES: u32 = 3 * FPS;

/// A replay that reaches past the last footage ends only when the node no longer expects more.
const END_TIMEOUT: Duration = CLIENT_TIMEOUT.saturating_mul(2);

impl DrillSite<'_> {
    /// If the user is refused, the administrator replays the interval, so that each step judges footage.
    pub(super) fn replay(&mut self, ReplayStep { node, user, path, from, to }: &ReplayStep) -> Result<()> {
        let now = self.cameras.now();
        let number = |ago: u16| now.saturating_sub(u32::from(ago) * FPS);
        let date = |ago: u16| jiff::Timestamp::now() - Duration::from_secs(ago.into());
        let address = self.machines.address(node, Listener::Rtsp);
        let target = format!("{address}/{path}?from={:.3}&to={:.3}&rateControl=no", date(*from), date(*to));

        let of_user = self.replay_as(&login(user, &self.model.settings.users[user]), &target)?;
        let is_user_admitted = of_user.is_some();
        let frames = match of_user {
            Some(frames) => frames,
            None => self.replay_as(&self.machines.admin(), &target)?.ok_or("the administrator is refused")?,
        };
        self.replayed = Replayed { numbers: number(*from)..number(*to), is_user_admitted, frames };
        Ok(())
    }

    /// Judges the last replay. One that a fault has obstructed may lack footage, but must not show another's.
    pub(super) fn check_replay(&mut self, step: &ReplayStep, is_obstructed: bool) -> Judgement {
        let ReplayStep { node, user, path, .. } = step;
        let Replayed { numbers, is_user_admitted, frames } = std::mem::take(&mut self.replayed);
        let in_replay = |outcome: Result<()>| outcome.map_err(|why| format!("in the replay on node {node}, {why}"));

        let is_granted = self.model.settings.users[user].may(Right::Playback, path);
        let verb = if is_user_admitted { "gets" } else { "is refused" };
        let access = require(is_user_admitted == is_granted, || format!("{user} {verb} {path}"));
        DrillRule::RightPeople.unless(in_replay(access))?;
        let distinct = Frames::from_iter(frames.iter().copied());
        DrillRule::RightPeople.unless(in_replay(self.ledger.check_cameras(path, &distinct)))?;
        DrillRule::Works.unless(in_replay(require_once_within(&frames, &numbers)))?;

        // An edge gets no footage that was recorded under a name outside its scope.
        if is_obstructed || node == EDGE {
            return Ok(());
        }
        let certain = numbers.start + MARGIN_FRAMES..numbers.end.saturating_sub(MARGIN_FRAMES);
        let whole = self.ledger.check_interval(path, certain, &distinct, self.cameras.now());
        DrillRule::SameCamera.unless(in_replay(whole))
    }

    /// Returns `None` if the client is not let in, and no frames for an interval without footage.
    fn replay_as(&mut self, login: &str, target: &str) -> Result<Option<Vec<(u16, u32)>>> {
        let url = format!("rtsp://{login}@{target}");
        self.machines.transcript.push(format!("ffmpeg -rtsp_transport tcp -i '{url}' -c copy -y replay.h264"));
        let session = url.parse().and_then(|url: Url| crate::probe::rtsp::play(&url, Transport::Tcp));
        let mut reader = match session.and_then(SingleReader::new) {
            Err(ProbeError::Refused { status: 401, .. }) => return Ok(None),
            Err(ProbeError::Refused { status: 404, .. }) => return Ok(Some(Vec::new())),
            reader => reader.map_err(|error| format!("the replay of {target}: {error}"))?,
        };
        let begun = Instant::now();
        let mut frames = Vec::new();
        while let Some(batch) = reader.read()
            && begun.elapsed() < END_TIMEOUT
        {
            frames.extend(batch.iter().map(|frame| (frame.stamp.path, frame.stamp.seq)));
            if reader.has_bye() {
                return Ok(Some(frames));
            }
        }
        Err(format!("the replay of {target} has no BYE after {} frames", frames.len()))
    }
}

/// Fails if a frame is outside the interval, or if more are repeated in a row than a seam explains.
fn require_once_within(frames: &[(u16, u32)], numbers: &Range<u32>) -> Result<()> {
    let possible = numbers.start.saturating_sub(MARGIN_FRAMES)..numbers.end + MARGIN_FRAMES;
    let mut seen = BTreeSet::new();
    let mut repeated_in_a_row = 0;
    for &(camera, number) in frames {
        require(possible.contains(&number), || format!("frame {number} is outside the interval {numbers:?}"))?;
        repeated_in_a_row = if seen.insert((camera, number)) { 0 } else { repeated_in_a_row + 1 };
        require(repeated_in_a_row <= SEAM_FRAMES, || {
            format!("the frames up to {number} of camera {camera} are repeated")
        })?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stray_and_repeated_frames_fail() {
        for (parts, is_right) in [
            ([95..150, 150..200], true),
            ([100..152, 150..200], true),
            ([100..153, 150..200], false),
            ([80..150, 150..200], false),
            ([100..150, 150..220], false),
        ] {
            let frames = Vec::from_iter(parts.iter().cloned().flatten().map(|number| (0, number)));
            assert_eq!(require_once_within(&frames, &(100..200)).is_ok(), is_right, "{parts:?}");
        }
    }
}
