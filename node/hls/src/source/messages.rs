//! Paces a source's timed data with its media, and finds the cues that only its playlist has. Performs no I/O.

use std::collections::VecDeque;

use bytes::Bytes;
use weft_cluster::stream::MESSAGE_LEAD_MAX;
use weft_proto::media::message::names;
use weft_proto::media::{MessageQueue, StampedMessage};
use weft_proto::time::WallClock;
use weft_proto::ts::Splice;

/// A playlist's cue is taken from this long before its time until this long after it, in microseconds.
const LISTED_LEAD_MICROS: i64 = 30_000_000;
const LISTED_AGE_MICROS: i64 = 5_000_000;

/// The number of cues whose repetitions are recognised.
const KNOWN_CUES_MAX: usize = 256;

/// The messages that have left the buffers before their time.
#[derive(Debug, Default)]
pub(super) struct MessagePacer {
    early: MessageQueue,
    /// The fingerprint and time of recent cues.
    known_cues: VecDeque<(u32, i64)>,
}

impl MessagePacer {
    /// Adds a message, unless it repeats a cue. A cue may be in a segment, and in every playlist at every reload.
    pub(super) fn push(&mut self, message: StampedMessage) {
        if let Some(splice) = Splice::of_message(&message.content) {
            let cue = (splice.fingerprint, message.micros);
            if self.known_cues.iter().any(|known| Splice::is_repetition(*known, cue)) {
                return;
            }
            self.known_cues.truncate(KNOWN_CUES_MAX - 1);
            self.known_cues.push_front(cue);
        }
        self.early.push(message);
    }

    /// Takes the messages that are due when the media has reached this time. A cue is due at once, as a warning.
    pub(super) fn take_due(&mut self, micros: i64) -> Vec<StampedMessage> {
        let waits = 1..MESSAGE_LEAD_MAX.as_micros() as i64;
        self.early.take_if(|message| {
            !waits.contains(&message.micros.saturating_sub(micros)) || message.content.name == names::SCTE35
        })
    }
}

/// Returns the cues of a playlist that are near a frame with this date and time.
pub(super) fn listed_cues(
    splices: &[(WallClock, Bytes)],
    date: WallClock,
    micros: i64,
) -> impl Iterator<Item = StampedMessage> {
    splices.iter().filter_map(move |(splice_date, section)| {
        let lead = splice_date.unix_micros().saturating_sub(date.unix_micros());
        if !(-LISTED_AGE_MICROS..=LISTED_LEAD_MICROS).contains(&lead) {
            return None;
        }
        let (_, content) = Splice::message(section.clone())?;
        Some(StampedMessage { content, micros: micros.saturating_add(lead) })
    })
}
