//! Access to the registry and the live paths for the layers above: publications, subscriptions, relays and the fabric.

use std::sync::Arc;

use actix::{Actor, Addr, Handler, Message};
use weft_proto::id::PathName;
use weft_proto::media::VideoSet;
use weft_proto::time::{Now, WallClock};

use super::core::SessionId;
use super::directory::Directory;
use super::registry::{Registry, SessionEnded};
use super::video_demand::VideoNeed;
use super::viewer_count::ViewerCount;
use crate::ownership::NodeId;
use crate::stream::Stream;
use crate::task::spawn;

/// A running registry. Usable on any thread.
pub(crate) struct RegistryHandle {
    directory: Arc<Directory>,
    address: Addr<Registry>,
    pub(crate) viewers: ViewerCount,
}

impl RegistryHandle {
    /// Starts the registry on the current thread, which must run an actix system.
    pub(crate) fn start(directory: Arc<Directory>) -> Arc<Self> {
        Arc::new(Self { address: Registry::new(directory.clone()).start(), directory, viewers: ViewerCount::default() })
    }

    /// Requests a slot in a path and wraps it in a handle that releases it on drop. `None` if the registry has stopped.
    ///
    /// Cancel safe: the request runs in its own task, so a slot granted after the caller has gone is released too.
    pub(crate) async fn open<M, T, E, H>(
        self: Arc<Self>,
        request: M,
        into_handle: impl FnOnce(Arc<Self>, T) -> H + Send + 'static,
    ) -> Option<Result<H, E>>
    where
        M: Message<Result = Result<T, E>> + Send + 'static,
        Registry: Handler<M>,
        T: Send + 'static,
        E: Send + 'static,
        H: Send + 'static,
    {
        let answer = self.address.send(request);
        let opening = async move { Some(answer.await.ok()?.map(|granted| into_handle(self, granted))) };
        spawn(opening).await.ok()?
    }

    /// Sends a message that has no response.
    pub(crate) fn notify<M>(&self, message: M)
    where
        M: Message<Result = ()> + Send + 'static,
        Registry: Handler<M>,
    {
        self.address.do_send(message);
    }

    /// Tells the registry that a session ended.
    pub(crate) fn notice(&self, path: PathName, publisher: bool, id: SessionId) {
        self.notify(SessionEnded { path, publisher, id });
    }

    /// The nodes that relay a path from this one, with one entry per subscription.
    pub(crate) fn children_of(&self, path: &PathName) -> Vec<NodeId> {
        self.directory.find(path).map_or_else(Vec::new, |shared| shared.relay_subscribers())
    }

    /// Declares that a reader needs these video tracks of a path.
    pub(crate) fn need(&self, path: &PathName, videos: VideoSet) -> VideoNeed {
        self.directory.video_demands.of(path).add(videos)
    }

    /// Returns a path's stream, if it is on this node.
    pub(crate) fn stream(&self, path: &PathName) -> Option<Arc<Stream>> {
        self.directory.find(path).map(|shared| shared.stream.clone())
    }

    pub(crate) fn now(&self) -> Now {
        self.directory.clock.now()
    }

    pub(crate) fn instant(&self, at: Now) -> std::time::Instant {
        self.directory.clock.instant(at)
    }

    pub(crate) fn clocks(&self) -> (Now, WallClock) {
        self.directory.clock.both()
    }
}

impl std::fmt::Debug for RegistryHandle {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RegistryHandle").finish_non_exhaustive()
    }
}
