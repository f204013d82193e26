//! The messages that a demuxer has found in a publisher's stream, until they are published.

use super::MessageContent;
use crate::limits::MESSAGE_QUEUE_BYTES_MAX;

/// A publisher's message, which is dated by its timestamp.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StampedMessage {
    /// Its name and payload.
    pub content: MessageContent,
    /// Its time on the publisher's timeline.
    pub micros: i64,
}

impl StampedMessage {
    /// The memory that it uses. Its payload may be a single byte.
    pub const fn bytes(&self) -> usize {
        self.content.payload.len() + size_of::<Self>()
    }
}

/// Keeps messages in order. When it is full, it drops new ones.
#[derive(Debug, Default)]
pub struct MessageQueue {
    messages: Vec<StampedMessage>,
    bytes: usize,
}

impl MessageQueue {
    /// Appends a message, if there is space.
    pub fn push(&mut self, message: StampedMessage) {
        if self.bytes + message.bytes() <= MESSAGE_QUEUE_BYTES_MAX {
            self.bytes += message.bytes();
            self.messages.push(message);
        }
    }

    /// Takes all messages.
    pub fn take(&mut self) -> Vec<StampedMessage> {
        core::mem::take(self).messages
    }

    /// Takes the messages that `is_due` accepts.
    pub fn take_if(&mut self, is_due: impl Fn(&StampedMessage) -> bool) -> Vec<StampedMessage> {
        let due: Vec<_> = self.messages.extract_if(.., |message| is_due(message)).collect();
        self.bytes -= due.iter().map(StampedMessage::bytes).sum::<usize>();
        due
    }
}

impl Extend<StampedMessage> for MessageQueue {
    fn extend<T: IntoIterator<Item = StampedMessage>>(&mut self, messages: T) {
        messages.into_iter().for_each(|message| self.push(message));
    }
}
