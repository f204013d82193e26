//! A stream's operations on messages of timed data.

use std::sync::Arc;

use weft_proto::media::{PlacedMessage, StampedMessage, TimedMessage};
use weft_proto::time::Now;

use super::messages::{MessageRate, PostError, PostedMessage};
use super::{Entry, Stream, Writer};

impl Stream {
    /// Sets the names of the messages that the path carries.
    pub(crate) fn set_message_names(&self, names: Vec<String>) {
        self.writer.lock().gate.set_names(names);
    }

    /// The traffic of each name that has passed through this node as the path's owner.
    pub fn message_rates(&self, now: Now) -> Vec<MessageRate> {
        self.writer.lock().gate.rates(now)
    }

    /// Appends all of a client's messages, or none.
    pub(crate) fn post(&self, post: &[PostedMessage], now: Now) -> Result<(), PostError> {
        let mut writer = self.writer.lock();
        self.append_messages(writer.post(post, now)?);
        drop(writer);
        self.wakers.wake();
        Ok(())
    }

    /// Whether the path carries messages with this name.
    pub(crate) fn carries_message(&self, name: &str) -> bool {
        self.writer.lock().gate.carries(name)
    }

    /// Appends a message of the publisher, if the path carries its name.
    pub(crate) fn push_message(&self, generation: u32, message: StampedMessage, now: Now) {
        self.append_own(generation, |writer| writer.write_message(message, now));
    }

    /// Appends a message of the path from which the publisher makes this one.
    pub(crate) fn copy_message(&self, generation: u32, message: &TimedMessage, now: Now) {
        self.append_own(generation, |writer| writer.copy_message(message, now));
    }

    fn append_own(&self, generation: u32, write: impl FnOnce(&mut Writer) -> Option<Entry>) {
        let mut writer = self.writer.lock();
        if writer.generation() == generation
            && let Some(entry) = write(&mut writer)
        {
            self.append_messages([entry]);
            drop(writer);
            self.wakers.wake();
        }
    }

    /// The index of the first message that the log has ever had.
    pub(crate) fn first_message(&self) -> Option<u64> {
        self.log.read().messages.first_index
    }

    /// The recent messages that still concern a new reader, even if the log no longer has them. Oldest first.
    pub fn lasting_messages(&self) -> Vec<PlacedMessage> {
        self.log.read().messages.lasting.iter().cloned().collect()
    }

    /// The caller holds the writer, so that positions stay in order.
    fn append_messages(&self, entries: impl IntoIterator<Item = Entry>) {
        let mut log = self.log.write();
        let before = log.bytes();
        entries.into_iter().for_each(|entry| log.push(Arc::new(entry)));
        // Messages are small, so the next batch of media may enforce the budget.
        self.budget.note(before, log.bytes());
    }
}
