//! Admits messages of timed data to a path, within its names and limits. Pure.

use std::collections::BTreeMap;
use std::time::Duration;

use weft_proto::media::MessageContent;
use weft_proto::time::{Now, WallClock};

use crate::limits::{MESSAGE_BYTES_PER_SECOND_MAX, MESSAGES_PER_SECOND_MAX};

/// How far a message's date may be behind the path's present.
pub const MESSAGE_AGE_MAX: Duration = Duration::from_secs(60);

/// How far a posted one may be ahead.
const POST_LEAD_MAX: Duration = Duration::from_secs(5);

/// How far any may be ahead. A publisher announces an ad break many seconds before it.
pub const MESSAGE_LEAD_MAX: Duration = Duration::from_secs(60);

/// Rates are averages over this time.
const RATE_WINDOW: Duration = Duration::from_secs(5);

/// A message that a client has posted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PostedMessage {
    /// `None` means now.
    pub date: Option<WallClock>,
    /// Its name and payload.
    pub content: MessageContent,
}

/// Why posted messages were refused. None of them has been delivered.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PostError {
    /// The path has no publisher on this node, or that has yet to send a frame.
    #[error("no one is publishing to the path")]
    NoPublisher,
    /// The name is not listed.
    #[error("the path does not carry `{0}`: add that name to its key `data`")]
    UnknownName(String),
    /// A field is out of bounds.
    #[error("{0}")]
    Invalid(String),
    /// More than the path takes now.
    #[error("a path takes at most {MESSAGES_PER_SECOND_MAX} messages and 256 KB a second")]
    TooFast,
}

/// The traffic of one name.
#[derive(Clone, Debug, PartialEq)]
pub struct MessageRate {
    /// The name.
    pub name: String,
    /// The messages since the path came to this node.
    pub messages: u64,
    /// The publisher's messages that exceeded the path's limits.
    pub dropped: u64,
    /// The recent rate of messages.
    pub messages_per_second: f64,
    /// The recent rate of their payloads.
    pub bytes_per_second: f64,
}

/// The names that a path carries, and what remains of its allowances.
#[derive(Debug, Default)]
pub(super) struct MessageGate {
    names: BTreeMap<String, NameMeter>,
    /// Each has its own, so that a flood of posts does not cost a drone its telemetry.
    posts: Allowance,
    publisher: Allowance,
}

/// A leaky bucket that holds one second's worth of traffic.
#[derive(Debug, Default)]
struct Allowance {
    /// The recent traffic that still counts against the limit, and when that was computed.
    used: Traffic,
    used_at: Now,
}

#[derive(Debug, Default)]
struct NameMeter {
    messages: u64,
    dropped: u64,
    /// The number of the newest window with a message.
    window: u64,
    in_window: Traffic,
    in_window_before: Traffic,
}

/// An amount of messages.
#[derive(Clone, Copy, Debug, Default)]
struct Traffic {
    messages: f64,
    bytes: f64,
}

impl MessageGate {
    pub(super) fn set_names(&mut self, names: Vec<String>) {
        let mut known = std::mem::take(&mut self.names);
        self.names =
            names.into_iter().map(|name| known.remove_entry(&name).unwrap_or((name, NameMeter::default()))).collect();
    }

    pub(super) fn is_empty(&self) -> bool {
        self.names.is_empty()
    }

    pub(super) fn carries(&self, name: &str) -> bool {
        self.names.contains_key(name)
    }

    /// Admits all of a post or nothing. `present` is the date of the path's live edge.
    pub(super) fn admit_post(&mut self, post: &[PostedMessage], present: WallClock, now: Now) -> Result<(), PostError> {
        for PostedMessage { date, content } in post {
            if let Some(mistake) = content.mistake() {
                return Err(PostError::Invalid(mistake.to_owned()));
            } else if !self.carries(&content.name) {
                return Err(PostError::UnknownName(content.name.clone()));
            }
            let lead = date.map_or(0, |date| date.unix_micros().saturating_sub(present.unix_micros())) as f64 / 1e6;
            if lead > POST_LEAD_MAX.as_secs_f64() || -lead > MESSAGE_AGE_MAX.as_secs_f64() {
                let side = if lead > 0.0 { "ahead of" } else { "behind" };
                return Err(PostError::Invalid(format!(
                    "`date` is {:.1} s {side} the stream, and may be at most 60 s behind or 5 s ahead",
                    lead.abs()
                )));
            }
        }
        if !self.posts.spend(post.iter().map(|message| &message.content), now) {
            return Err(PostError::TooFast);
        }
        post.iter().for_each(|message| self.count(&message.content, now));
        Ok(())
    }

    /// Whether a message of the publisher is admitted.
    pub(super) fn admit_own(&mut self, content: &MessageContent, now: Now) -> bool {
        let is_admitted =
            self.carries(&content.name) && content.mistake().is_none() && self.publisher.spend([content], now);
        if is_admitted {
            self.count(content, now);
        } else if let Some(meter) = self.names.get_mut(&content.name) {
            meter.dropped += 1;
        }
        is_admitted
    }

    fn count(&mut self, content: &MessageContent, now: Now) {
        if let Some(meter) = self.names.get_mut(&content.name) {
            meter.add(content, now);
        }
    }

    pub(super) fn rates(&self, now: Now) -> Vec<MessageRate> {
        let describe = |(name, meter): (&String, &NameMeter)| {
            let last = meter.last_whole_window(now);
            MessageRate {
                name: name.clone(),
                messages: meter.messages,
                dropped: meter.dropped,
                messages_per_second: last.messages / RATE_WINDOW.as_secs_f64(),
                bytes_per_second: last.bytes / RATE_WINDOW.as_secs_f64(),
            }
        };
        self.names.iter().map(describe).collect()
    }
}

impl Allowance {
    /// Returns whether all of these fit. If not, it spends nothing.
    fn spend<'a>(&mut self, all: impl IntoIterator<Item = &'a MessageContent>, now: Now) -> bool {
        let limit = Traffic { messages: MESSAGES_PER_SECOND_MAX as f64, bytes: MESSAGE_BYTES_PER_SECOND_MAX as f64 };
        let passed = now.since(self.used_at).as_secs_f64();
        let mut used = Traffic {
            messages: (self.used.messages - passed * limit.messages).max(0.0),
            bytes: (self.used.bytes - passed * limit.bytes).max(0.0),
        };
        all.into_iter().for_each(|content| used.add(content));
        if used.messages > limit.messages || used.bytes > limit.bytes {
            return false;
        }
        self.used = used;
        self.used_at = self.used_at.max(now);
        true
    }
}

impl NameMeter {
    fn add(&mut self, content: &MessageContent, now: Now) {
        if window_of(now) > self.window {
            self.in_window_before = self.last_whole_window(now);
            self.in_window = Traffic::default();
            self.window = window_of(now);
        }
        self.in_window.add(content);
        self.messages += 1;
    }

    fn last_whole_window(&self, now: Now) -> Traffic {
        match window_of(now).saturating_sub(self.window) {
            0 => self.in_window_before,
            1 => self.in_window,
            _ => Traffic::default(),
        }
    }
}

impl Traffic {
    const fn add(&mut self, content: &MessageContent) {
        self.messages += 1.0;
        self.bytes += content.payload.len() as f64;
    }
}

const fn window_of(now: Now) -> u64 {
    now.micros() / RATE_WINDOW.as_micros() as u64
}

#[cfg(test)]
#[path = "messages_test.rs"]
mod tests;
