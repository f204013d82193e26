//! Access to a stream for clients that take a single frame instead of playing it.

use std::sync::Arc;

use weft_proto::id::PathName;

use super::Fabric;
use crate::path::{ReaderRole, SessionInfo, SubscribeError};
use crate::stream::Stream;
use crate::subscription::ReaderHandle;

impl Fabric {
    /// Returns the path's stream if it [is available](Self::is_available) on this node. Creates no demand.
    pub fn available_stream(&self, path: &PathName) -> Option<Arc<Stream>> {
        let directory = &self.inner.directory;
        directory.find(path).filter(|shared| directory.is_available(shared)).map(|shared| shared.stream.clone())
    }

    /// Starts the path's on-demand source or relay, and keeps it running while the handle lives. The handle is not
    /// listed and does not count towards `maxReaders`.
    pub async fn demand(&self, path: PathName, info: SessionInfo) -> Result<ReaderHandle, SubscribeError> {
        self.place(path, info, ReaderRole::Asking).await
    }
}
