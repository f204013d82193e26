//! A stream's operations on messages of timed data.

use std::sync::Arc;

use weft_proto::media::MessageContent;
use weft_proto::time::Now;

use super::messages::{MessageRate, PostError, PostedMessage};
use super::{Entry, Stream};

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

    /// Appends a message of the publisher, if the path carries its name.
    pub(crate) fn push_message(&self, generation: u32, content: MessageContent, own_micros: i64, now: Now) {
        let mut writer = self.writer.lock();
        if writer.generation() == generation
            && let Some(entry) = writer.write_message(content, own_micros, now)
        {
            self.append_messages([entry]);
            drop(writer);
            self.wakers.wake();
        }
    }

    /// The index of the first message that the log has ever had.
    pub(crate) fn first_message(&self) -> Option<u64> {
        self.log.read().first_message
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
