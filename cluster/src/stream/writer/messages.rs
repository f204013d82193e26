//! Puts messages of timed data between a publisher's units. They take a position, but no marks, and move no clock.

use weft_proto::id::Position;
use weft_proto::media::{MessageAssembler, MessageContent, TimedMessage, Unit, UnitDate};
use weft_proto::time::Now;

use super::super::entry::Entry;
use super::super::messages::{MESSAGE_LEAD_MAX, PostError, PostedMessage};
use super::Writer;

/// The state of the present publisher that is needed to date and assemble messages.
#[derive(Debug, Default)]
pub(super) struct PublisherMessages {
    /// `None` before its first entry, which must be media, because that may begin an epoch.
    newest: Option<NewestUnit>,
    assembler: MessageAssembler,
}

#[derive(Clone, Copy, Debug)]
struct NewestUnit {
    date: UnitDate,
    arrived: Now,
}

impl Writer {
    /// Turns posted messages into entries: all of them, or none.
    pub(crate) fn post(&mut self, post: &[PostedMessage], now: Now) -> Result<Vec<Entry>, PostError> {
        let session = self.session.as_ref().filter(|session| now >= session.paused_until);
        let newest = session.and_then(|session| session.messages.newest);
        let (newest, micros) = newest.zip(self.latest_micros).ok_or(PostError::NoPublisher)?;
        // By the path's own dates, because those may be a camera's.
        let present = newest.date.at(micros.saturating_add(now.since(newest.arrived).as_micros() as i64));
        self.gate.admit_post(post, present, now)?;
        let dated =
            post.iter().map(|it| TimedMessage { date: it.date.unwrap_or(present), content: it.content.clone() });
        Ok(dated.filter_map(|message| self.place_message(&message, (micros, false), now)).collect())
    }

    /// Turns a message of the publisher into an entry. `own_micros` is a time on the publisher's timeline.
    pub(crate) fn write_message(&mut self, content: MessageContent, own_micros: i64, now: Now) -> Option<Entry> {
        let session = self.session.as_ref().filter(|session| now >= session.paused_until)?;
        let (micros, latest) = (session.timestamps.path_micros(own_micros)?, self.latest_micros?);
        // Some encoders stamp all their messages with zero.
        let is_plausible = micros.abs_diff(latest) <= MESSAGE_LEAD_MAX.as_micros() as u64;
        self.stamp_message(content, if is_plausible { micros } else { latest }, now)
    }

    /// Follows the publisher's entries, and returns the message that one of them completes.
    pub(super) fn message_after(&mut self, entry: &Entry) -> Option<Entry> {
        let messages = &mut self.session.as_mut()?.messages;
        messages.newest = Some(NewestUnit { date: entry.date, arrived: entry.arrived });
        if self.gate.is_empty() {
            return None;
        }
        let track = entry.tracks.get(entry.unit.track)?;
        let name = MessageAssembler::name_of(track).filter(|name| self.gate.carries(name))?;
        let content = messages.assembler.push(name, &entry.unit)?;
        self.stamp_message(content, track.clock_rate.to_micros(entry.unit.pts), entry.arrived)
    }

    fn stamp_message(&mut self, content: MessageContent, micros: i64, now: Now) -> Option<Entry> {
        let date = self.session.as_ref()?.messages.newest?.date.at(micros);
        if !self.gate.admit_own(&content, now) {
            return None;
        }
        self.place_message(&TimedMessage { date, content }, (micros, true), now)
    }

    fn place_message(&mut self, message: &TimedMessage, (micros, is_stamped): (i64, bool), now: Now) -> Option<Entry> {
        let session = self.session.as_ref()?;
        // A message must not move the path's live edge.
        let dts_micros = micros.min(self.latest_micros?);
        let entry = Entry {
            position: Position { epoch: self.epoch, seq: self.next_seq },
            unit: Unit { dts: dts_micros, ..message.to_unit(micros, is_stamped) },
            dts_micros,
            arrived: now,
            date: session.messages.newest?.date,
            marks: None,
            group_start: false,
            group: self.group,
            generation: self.generation,
            publication: self.generation,
            missed: false,
            omitted_bytes: 0,
            is_relayed: false,
            tracks: session.tracks.clone(),
        };
        self.next_seq += 1;
        Some(entry)
    }
}
