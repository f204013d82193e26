//! Orders a forward's video and audio by decode time. Platforms take one timeline, but muxers send audio up to a second
//! after its video. Pure.

use std::collections::VecDeque;

use weft_proto::media::Kind;

/// A track has stalled once the other has advanced by this much without it.
const STALL_MICROS: i64 = 1_500_000;

/// A larger step of one track is a pause of the whole stream, and counts only this much.
const STEP_MICROS_MAX: i64 = 500_000;

/// The most that one track waits for another that is still arriving.
const LAG_MICROS_MAX: i64 = 5_000_000;

/// The most units that wait, in case timestamps do not advance.
const UNITS_MAX: usize = 1024;

/// Holds units until the other track has reached their time.
pub(super) struct Interleaver<T> {
    /// Video, then audio.
    lanes: [Lane<T>; 2],
}

struct Lane<T> {
    queue: VecDeque<(i64, T)>,
    newest: Option<i64>,
    /// How far the other track has advanced since this one's last unit.
    silent_micros: i64,
    is_expected: bool,
}

impl<T> Interleaver<T> {
    pub(super) fn new() -> Self {
        Self {
            lanes: [(); 2].map(|()| Lane { queue: VecDeque::new(), newest: None, silent_micros: 0, is_expected: true }),
        }
    }

    /// Sets whether the stream has a track of this kind.
    pub(super) fn expect(&mut self, kind: Kind, is_expected: bool) {
        self.lanes[lane(kind)].is_expected = is_expected;
    }

    pub(super) fn push(&mut self, kind: Kind, micros: i64, unit: T) {
        let own = &mut self.lanes[lane(kind)];
        let step = own.newest.replace(micros).map_or(0, |last| (micros - last).clamp(0, STEP_MICROS_MAX));
        own.queue.push_back((micros, unit));
        own.silent_micros = 0;
        self.lanes[1 - lane(kind)].silent_micros += step;
    }

    /// Adds something that is not media behind the newest video, or else audio. It does not count as either.
    pub(super) fn push_behind(&mut self, item: T) {
        let mut flowing = self.lanes.iter_mut().filter(|lane| lane.is_flowing());
        if let Some((micros, queue)) = flowing.find_map(|lane| Some((lane.newest?, &mut lane.queue))) {
            queue.push_back((micros, item));
        }
    }

    /// Takes the earliest unit, if no earlier one is expected or `is_flush` is set.
    pub(super) fn pop(&mut self, is_flush: bool) -> Option<T> {
        let front = |index: usize| Some((self.lanes[index].queue.front()?.0, index));
        let (micros, index) = [0, 1].into_iter().filter_map(front).min()?;
        let (own, other) = (&self.lanes[index], &self.lanes[1 - index]);
        let is_overdue = own.newest > Some(micros + LAG_MICROS_MAX) || own.queue.len() > UNITS_MAX;
        let is_due = is_flush || is_overdue || !other.is_flowing() || other.newest >= Some(micros);
        self.lanes[index].queue.pop_front_if(|_| is_due).map(|(_, unit)| unit)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.lanes.iter().all(|lane| lane.queue.is_empty())
    }

    /// Whether the stream has audio that is still arriving or waiting.
    pub(super) fn has_audio(&self) -> bool {
        let audio = &self.lanes[lane(Kind::Audio)];
        audio.is_flowing() || !audio.queue.is_empty()
    }
}

impl<T> Lane<T> {
    const fn is_flowing(&self) -> bool {
        self.is_expected && self.silent_micros <= STALL_MICROS
    }
}

fn lane(kind: Kind) -> usize {
    usize::from(kind == Kind::Audio)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sends 10 s of video, with the audio that `audio_at` gives for each frame. Returns the times in sending order.
    fn run(audio_at: impl Fn(i64) -> Option<i64>) -> (Vec<i64>, Interleaver<i64>) {
        let (mut interleaver, mut sent) = (Interleaver::new(), Vec::new());
        for micros in (0..250).map(|frame| frame * 40_000) {
            interleaver.push(Kind::Video, micros, micros);
            audio_at(micros).into_iter().for_each(|micros| interleaver.push(Kind::Audio, micros, micros));
            sent.extend(std::iter::from_fn(|| interleaver.pop(false)));
        }
        (sent, interleaver)
    }

    #[test]
    fn lagging_audio_is_sent_in_order() {
        let (sent, interleaver) = run(|micros| Some(micros - 570_000));
        assert!(sent.is_sorted() && sent.len() == 485 && interleaver.has_audio(), "{}", sent.len());
    }

    #[test]
    fn stalled_audio_releases_the_video() {
        let (sent, interleaver) = run(|micros| (micros < 2_000_000).then_some(micros));
        assert!(sent.is_sorted() && sent.len() == 300 && !interleaver.has_audio());
    }
}
