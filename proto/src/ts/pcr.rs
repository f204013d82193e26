//! Chooses the program clock reference, so that no track falls behind it. Pure; times are in 90 kHz ticks.
//!
//! The PCR runs a lead before the video's DTS. Muxers send audio up to a second after the video of the same time, and
//! players discard what the PCR has passed. The lead therefore grows to cover the lag that is seen, and the PCR waits
//! for audio that is overdue.

use smallvec::SmallVec;

use crate::media::TrackId;

const MILLISECOND: i64 = 90;

/// The smallest lead, which leaves time for a unit's packets to arrive. A player's delay grows with the lead.
pub(super) const LEAD_MIN: i64 = 100 * MILLISECOND;

/// The lead in files, where it costs no delay. It is the most that section 2.4.2.7 allows.
pub(super) const FILE_LEAD: i64 = 1_000 * MILLISECOND;

/// The distance between the PCR and the last unit of an audio track.
const AUDIO_MARGIN: i64 = 60 * MILLISECOND;

/// Audio that lags by more than this has stopped, and is not waited for.
const LAG_MAX: i64 = 2_000 * MILLISECOND;

/// The step of a PCR that is waiting. Some receivers divide by the difference of two.
pub(super) const WAITING_STEP: i64 = MILLISECOND / 10;

/// The clock of one program.
#[derive(Clone, Debug)]
pub(super) struct ProgramClock {
    pub(super) lead: i64,
    lead_min: i64,
    /// The last DTS of the track that carries the PCR, and its PCR.
    last: Option<(i64, i64)>,
    /// The last DTS of each other audio track.
    audio: SmallVec<(TrackId, Option<i64>), 2>,
}

impl ProgramClock {
    pub(super) fn new(lead_min: i64, audio: impl Iterator<Item = TrackId>) -> Self {
        Self { lead: lead_min, lead_min, last: None, audio: audio.map(|track| (track, None)).collect() }
    }

    /// Continues the clock of a program with other tracks.
    pub(super) fn continue_from(&mut self, old: &Self) {
        self.lead = self.lead.max(old.lead);
        self.last = old.last;
    }

    /// Returns the PCR for a unit of the track that carries it.
    pub(super) fn stamp(&mut self, dts: i64) -> i64 {
        // The lead recovers from a passing delay within half an hour.
        self.lead = (self.lead - 1).max(self.lead_min);
        let audio = self.audio.iter().filter_map(|(_, last)| *last).filter(|last| dts - last <= LAG_MAX);
        let pcr = audio.map(|last| last - AUDIO_MARGIN).fold(dts - self.lead, i64::min);
        let earliest = self.last.filter(|(last, _)| *last <= dts).map(|(_, pcr)| pcr + WAITING_STEP);
        let pcr = earliest.map_or(pcr, |earliest| pcr.max(earliest.min(dts)));
        self.last = Some((dts, pcr));
        pcr
    }

    /// Records a unit of another track.
    pub(super) fn note(&mut self, track: TrackId, dts: i64) {
        let Some((_, last)) = self.audio.iter_mut().find(|(id, _)| *id == track) else { return };
        // After a gap in the audio, only the new unit shows its lag.
        let previous = last.replace(dts).filter(|previous| dts - previous <= LEAD_MIN).unwrap_or(dts);
        if let Some(lag) = self.last.map(|(clock, _)| clock - previous).filter(|lag| *lag <= LAG_MAX) {
            self.lead = self.lead.max(lag + AUDIO_MARGIN);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const AUDIO: TrackId = TrackId(1);

    /// Runs 25 fps video for a minute. `audio_until` gives the end of the audio that has arrived by each frame. Returns
    /// the PCR's lead at each frame in milliseconds, and the number of audio frames behind it after the first second.
    fn run(audio_until: impl Fn(i64) -> i64) -> (Vec<i64>, usize) {
        let (mut clock, mut audio, mut late) = (ProgramClock::new(LEAD_MIN, [AUDIO].into_iter()), 0, 0);
        let mut last_pcr = i64::MIN;
        let frame = |dts: i64| {
            let pcr = clock.stamp(dts);
            assert!(core::mem::replace(&mut last_pcr, pcr) < pcr);
            while audio <= audio_until(dts) {
                clock.note(AUDIO, audio);
                late += usize::from(audio < pcr && audio > 90_000);
                audio += 1_920;
            }
            (dts - pcr) / MILLISECOND
        };
        ((0..1_500).map(|frame| frame * 3_600).map(frame).collect(), late)
    }

    #[test]
    fn tracks_in_step_add_no_delay() {
        let (leads, late) = run(|dts| dts);
        assert!(late == 0 && leads.iter().all(|lead| *lead <= 125), "{late} {leads:?}");
    }

    #[test]
    fn lagging_audio_stays_ahead() {
        // Bursts of 360 ms that also trail by 600 ms.
        let (leads, late) = run(|dts| dts / 32_400 * 32_400 - 54_000);
        assert!(late == 0 && leads[100..].iter().all(|lead| (1_000..1_050).contains(lead)), "{late} {leads:?}");
    }

    #[test]
    fn stopped_audio_is_not_awaited() {
        let (leads, _) = run(|dts| dts.min(900_000));
        assert!(leads[400..].iter().all(|lead| *lead <= 125), "{leads:?}");
    }
}
