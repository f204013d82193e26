//! A viewer of output that all viewers share, such as segments or a multicast group.

use std::sync::Arc;

use weft_cluster::ReaderHandle;
use weft_cluster::stream::Stream;

use super::SessionEnd;
use super::permit::Role;
use super::registry::SessionRecord;

/// A reader slot on a path. It is listed and counts toward `maxReaders`, but has no cursor and is never woken: its
/// owner polls [`Self::ended`].
#[derive(Debug)]
pub struct Attending {
    handle: Arc<ReaderHandle>,
    record: Arc<SessionRecord>,
}

impl Attending {
    /// Gives a slot to its session.
    pub fn at(handle: Arc<ReaderHandle>, record: Arc<SessionRecord>) -> Self {
        record.set_role(Some(Role::Reader));
        Self { handle, record }
    }

    /// The stream being viewed.
    pub fn stream(&self) -> &Arc<Stream> {
        self.handle.stream()
    }

    /// See [`ReaderHandle::set_counted_elsewhere`].
    pub fn set_counted_elsewhere(&self, is_elsewhere: bool) {
        self.handle.set_counted_elsewhere(is_elsewhere);
        self.record.with_meter(|meter| meter.set_counted_elsewhere(is_elsewhere));
    }

    /// Why the viewer was ended, if it was.
    pub fn ended(&self) -> Option<SessionEnd> {
        self.record.stopped().map(SessionEnd::Stopped).or_else(|| self.handle.ended().map(SessionEnd::Fabric))
    }
}
