//! Puts messages of timed data between a publisher's units. They take a position, but no marks, and move no clock.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use weft_proto::id::Position;
use weft_proto::media::{Kind, MessageAssembler, MessageContent, StampedMessage, TimedMessage, Unit, UnitDate};
use weft_proto::time::Now;

use super::super::entry::Entry;
use super::super::messages::{MESSAGE_LEAD_MAX, MessageGate, PostError, PostedMessage};
use super::{PublisherState, Writer};

/// How far the timestamp of a publisher's message may be behind its media, in microseconds.
const STAMP_AGE_MICROS_MAX: i64 = 5_000_000;

/// How long a message from a track of data waits for its frame.
const FRAME_WAIT_MAX: Duration = Duration::from_secs(1);

/// The state of the present publisher that is needed to date and assemble messages.
#[derive(Debug, Default)]
pub(super) struct PublisherMessages {
    /// `None` before its first entry, which must be media, because that may begin an epoch.
    newest: Option<NewestUnit>,
    /// The path time that the last post took for the present.
    present_micros: Option<i64>,
    assembler: MessageAssembler,
    /// The latest presentation time of its video, in microseconds.
    shown_micros: Option<i64>,
    /// Muxers often put a message before its frame. If that is a keyframe, a reader who starts there would miss it.
    early: VecDeque<EarlyMessage>,
}

#[derive(Debug)]
struct EarlyMessage {
    content: MessageContent,
    micros: i64,
    arrived: Now,
}

#[derive(Clone, Copy, Debug)]
struct NewestUnit {
    date: UnitDate,
    arrived: Now,
}

/// Where the date of a message comes from.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Dated {
    /// It is final.
    ByPost,
    /// It follows any correction of the frames' dates.
    ByTimestamp,
}

impl PublisherMessages {
    /// Notes a unit of media or data, and returns the message that it completes.
    fn follow(&mut self, entry: &Entry, gate: &MessageGate) -> Option<EarlyMessage> {
        let track = entry.tracks.get(entry.unit.track)?;
        let micros = track.clock_rate.to_micros(entry.unit.pts);
        if track.kind() == Kind::Video || entry.tracks.video().next().is_none() {
            self.shown_micros = self.shown_micros.max(Some(micros));
        }
        let name = MessageAssembler::name_of(track).filter(|name| gate.carries(name))?;
        let content = self.assembler.push(name, &entry.unit)?;
        Some(EarlyMessage { content, micros, arrived: entry.arrived })
    }

    /// Takes the early messages whose frame has come, or that have waited long enough. They stay in order.
    fn take_due(&mut self, now: Now) -> Vec<EarlyMessage> {
        let is_due =
            |it: &&EarlyMessage| Some(it.micros) <= self.shown_micros || now.since(it.arrived) >= FRAME_WAIT_MAX;
        let due = self.early.iter().take_while(is_due).count();
        self.early.drain(..due).collect()
    }
}

impl Writer {
    /// Turns posted messages into entries: all of them, or none.
    pub(crate) fn post(&mut self, post: &[PostedMessage], now: Now) -> Result<Vec<Entry>, PostError> {
        if self.is_handed_over(now) {
            return Err(PostError::NoPublisher);
        }
        let messages = &mut self.session.as_mut().ok_or(PostError::NoPublisher)?.messages;
        let (newest, micros) = messages.newest.zip(self.latest_micros).ok_or(PostError::NoPublisher)?;
        // Units arrive in bursts, and that must not swap two captions.
        let estimate = micros.saturating_add(now.since(newest.arrived).as_micros() as i64);
        let present_micros = messages.present_micros.map_or(estimate, |earlier| earlier.max(estimate));
        messages.present_micros = Some(present_micros);
        // By the path's own dates, because those may be a camera's.
        let present = newest.date.at(present_micros);
        self.gate.admit_post(post, present, now)?;
        let dated =
            post.iter().map(|it| TimedMessage { date: it.date.unwrap_or(present), content: it.content.clone() });
        Ok(dated.filter_map(|message| self.place_message(&message, micros, Dated::ByPost, now)).collect())
    }

    /// Turns a message of the publisher into an entry.
    pub(crate) fn write_message(&mut self, message: StampedMessage, now: Now) -> Option<Entry> {
        if self.is_handed_over(now) {
            return None;
        }
        let micros = self.session.as_ref()?.timestamps.path_micros(message.micros)?;
        let latest = self.latest_micros?;
        // Some encoders stamp all their messages with zero.
        let plausible = -STAMP_AGE_MICROS_MAX..=MESSAGE_LEAD_MAX.as_micros() as i64;
        let micros = if plausible.contains(&micros.saturating_sub(latest)) { micros } else { latest };
        if !self.gate.admit_own(&message.content, now) {
            return None;
        }
        self.stamp_message(message.content, micros, now)
    }

    /// Turns a message that another path has admitted into an entry with the same date.
    pub(crate) fn copy_message(&mut self, message: &TimedMessage, now: Now) -> Option<Entry> {
        self.place_message(message, self.latest_micros?, Dated::ByPost, now)
    }

    /// Follows the publisher's entries, and returns the messages that belong behind this one.
    pub(super) fn messages_after(&mut self, entry: &Entry) -> Vec<Entry> {
        let Some(PublisherState { messages, .. }) = &mut self.session else { return Vec::new() };
        messages.newest = Some(NewestUnit { date: entry.date, arrived: entry.arrived });
        if self.gate.is_empty() {
            return Vec::new();
        }
        if let Some(message) = messages.follow(entry, &self.gate)
            && self.gate.admit_own(&message.content, entry.arrived)
        {
            messages.early.push_back(message);
        }
        let due = messages.take_due(entry.arrived);
        due.into_iter().filter_map(|it| self.stamp_message(it.content, it.micros, entry.arrived)).collect()
    }

    /// Takes over the messages that were still waiting for their frames where `log` ends.
    pub(in crate::stream) fn resume_messages(&mut self, log: &[Arc<Entry>]) {
        let Some(PublisherState { messages, .. }) = &mut self.session else { return };
        for entry in log {
            if let Some(written) = entry.message() {
                let found = messages.early.iter().position(|early| early.content == written.content);
                messages.early.drain(..found.map_or(0, |index| index + 1));
            } else if let Some(message) = messages.follow(entry, &self.gate) {
                messages.early.push_back(message);
            }
        }
    }

    fn stamp_message(&mut self, content: MessageContent, micros: i64, now: Now) -> Option<Entry> {
        let date = self.session.as_ref()?.messages.newest?.date.at(micros);
        self.place_message(&TimedMessage { date, content }, micros, Dated::ByTimestamp, now)
    }

    fn place_message(&mut self, message: &TimedMessage, micros: i64, dated: Dated, now: Now) -> Option<Entry> {
        let session = self.session.as_ref()?;
        // A message must not move the path's live edge.
        let dts_micros = micros.min(self.latest_micros?);
        let entry = Entry {
            position: Position { epoch: self.epoch, seq: self.next_seq },
            unit: Unit { dts: dts_micros, ..message.to_unit(micros, dated == Dated::ByTimestamp) },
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
