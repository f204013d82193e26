//! Remembers facts about a log's messages after their entries have been trimmed. Pure.

use std::collections::VecDeque;

use weft_proto::media::PlacedMessage;

use super::entry::Entry;

/// Encoders repeat each cue several times, so this covers the last few ad breaks.
const LASTING_MAX: usize = 64;

#[derive(Debug)]
pub(super) struct MessageNotes {
    /// The index of the log's first message.
    pub(super) first_index: Option<u64>,
    /// The newest [lasting](weft_proto::media::MessageContent::is_lasting) messages, oldest first.
    pub(super) lasting: VecDeque<PlacedMessage>,
}

impl MessageNotes {
    pub(super) const fn new() -> Self {
        Self { first_index: None, lasting: VecDeque::new() }
    }

    /// Notes an entry that holds a message.
    pub(super) fn add(&mut self, index: u64, entry: &Entry) {
        self.first_index.get_or_insert(index);
        if let Some(placed) = entry.placed_message().filter(|placed| placed.message.content.is_lasting()) {
            if self.lasting.len() == LASTING_MAX {
                self.lasting.pop_front();
            }
            self.lasting.push_back(placed);
        }
    }
}
