//! A viewer of what is packed once for all, such as segments or a multicast group.

use std::sync::Arc;

use weft_cluster::stream::Stream;
use weft_cluster::{Fabric, ReaderHandle, SubscribeError};
use weft_proto::id::PathName;

use super::SessionEnd;
use super::permit::Role;
use super::record::SessionRecord;

/// A place among a path's readers. It is listed and counts for `maxReaders`, but has no cursor and is never woken: its owner asks
/// [`Self::ended`] now and then.
#[derive(Debug)]
pub struct Attending {
    handle: Arc<ReaderHandle>,
    record: Arc<SessionRecord>,
}

impl Attending {
    /// Takes a place for a session.
    pub async fn begin(fabric: &Fabric, path: PathName, record: Arc<SessionRecord>) -> Result<Self, SubscribeError> {
        Ok(Self::at(Arc::new(fabric.attend(path, record.info()).await?), record))
    }

    /// Uses a place that the session has taken before.
    pub fn at(handle: Arc<ReaderHandle>, record: Arc<SessionRecord>) -> Self {
        record.set_role(Some(Role::Reader));
        Self { handle, record }
    }

    /// The stream that is viewed.
    pub fn stream(&self) -> &Arc<Stream> {
        self.handle.stream()
    }

    /// Why the viewer is served no more, if so.
    pub fn ended(&self) -> Option<SessionEnd> {
        self.record.stopped().map(SessionEnd::Stopped).or_else(|| self.handle.ended().map(SessionEnd::Fabric))
    }
}
