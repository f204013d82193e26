//! Carries a post to the node that has the path's publisher. That needs no quorum.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use weft_base::query::{self, Caller, Callers, PeerQuery, QueryRouter};
use weft_cluster::Fabric;
use weft_cluster::membership::Cluster;
use weft_cluster::ownership::State;
use weft_cluster::stream::{PostError, PostedMessage};
use weft_proto::id::PathName;

use super::MessageJson;
use super::pieces::{self, Assembly, OpenPosts, PostPiece};

const OWNER_TIMEOUT: Duration = Duration::from_secs(2);

/// While a path changes hands, its owner has no publisher for a moment.
const HANDOVER_WAIT: Duration = Duration::from_secs(1);
const HANDOVER_POLL_INTERVAL: Duration = Duration::from_millis(25);

/// Why a post has failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "camelCase")]
pub enum PostFailure {
    /// The path is not live.
    #[error("no one is publishing to the path")]
    NoPublisher,
    /// The path cannot take these messages.
    #[error("{0}")]
    Invalid(String),
    /// It cannot take them now.
    #[error("{0}")]
    TooFast(String),
    /// The owner has not responded, so the messages may have been delivered.
    #[error("the node that has the path's publisher has not confirmed the messages")]
    Unconfirmed,
    /// The messages are in the stream of an owner that may have been replaced.
    #[error("the path's node is cut off from its cluster: its readers get the messages, but those elsewhere may not")]
    CutOff,
}

/// A post from another node.
#[derive(Debug, Serialize, Deserialize)]
struct PostData {
    path: String,
    piece: PostPiece,
}

impl PeerQuery for PostData {
    const NAME: &str = "postData";
    const CALLERS: Callers = Callers::Any;
    type Response = Result<(), PostFailure>;

    fn permits(&self, caller: &Caller, _: &State) -> bool {
        caller.scope.contains(&self.path)
    }
}

/// The way to the owners of paths.
#[derive(Default)]
pub struct DataPosts(OnceLock<Arc<PostRouter>>);

struct PostRouter {
    cluster: Cluster,
    fabric: Fabric,
    /// Whether this node is cut off from a majority of the voters.
    isolation: watch::Receiver<bool>,
    open_posts: Mutex<OpenPosts>,
}

impl DataPosts {
    /// Connects to the other nodes, and takes their posts.
    pub fn add_queries(
        &self,
        queries: &mut QueryRouter,
        cluster: Cluster,
        fabric: Fabric,
        isolation: watch::Receiver<bool>,
    ) {
        let router =
            self.0.get_or_init(|| Arc::new(PostRouter { cluster, fabric, isolation, open_posts: Mutex::default() }));
        queries.add(router, async |router, _, PostData { path, piece }| {
            let body = match router.open_posts.lock().add(piece, Instant::now()) {
                Assembly::Whole(body) => body,
                Assembly::Incomplete => return Some(Ok(())),
                Assembly::Refused => return Some(Err(PostFailure::TooFast("too many large posts at once".to_owned()))),
            };
            let post = MessageJson::parse_post(&body).ok()?;
            Some(router.post_here(&PathName::new(&path).ok()?, &post))
        });
    }

    /// Delivers all messages of a body, or none.
    pub async fn post(&self, path: &PathName, body: &str) -> Result<(), PostFailure> {
        let post = MessageJson::parse_post(body).map_err(PostFailure::Invalid)?;
        let router = self.0.get().ok_or(PostFailure::NoPublisher)?;
        let deadline = Instant::now() + HANDOVER_WAIT;
        loop {
            let result = router.attempt(path, body, &post).await;
            let is_changing_hands = result == Err(PostFailure::NoPublisher) && router.fabric.owner(path).is_some();
            if !is_changing_hands || Instant::now() >= deadline {
                return result;
            }
            sleep(HANDOVER_POLL_INTERVAL).await;
        }
    }
}

impl PostRouter {
    async fn attempt(&self, path: &PathName, body: &str, post: &[PostedMessage]) -> Result<(), PostFailure> {
        // Without a quorum, this node may have a publisher of which the cluster knows nothing.
        let result = self.post_here(path, post);
        let other_owner = self.fabric.owner(path).filter(|owner| *owner != self.cluster.id());
        let (Err(PostFailure::NoPublisher), Some(owner)) = (&result, other_owner) else { return result };
        for piece in pieces::split(body) {
            let query = PostData { path: path.to_string(), piece };
            query::ask(&self.cluster, owner, &query, OWNER_TIMEOUT).await.map_err(|_| PostFailure::Unconfirmed)??;
        }
        Ok(())
    }

    fn post_here(&self, path: &PathName, post: &[PostedMessage]) -> Result<(), PostFailure> {
        self.fabric.post(path, post)?;
        // This node cannot tell whether the others are down, or have moved the path and its readers. So it serves
        // the readers that it has, but promises nothing.
        if *self.isolation.borrow() && self.cluster.has_successor(path) {
            return Err(PostFailure::CutOff);
        }
        Ok(())
    }
}

impl From<PostError> for PostFailure {
    fn from(error: PostError) -> Self {
        match error {
            PostError::NoPublisher => Self::NoPublisher,
            PostError::TooFast => Self::TooFast(error.to_string()),
            PostError::UnknownName(_) | PostError::Invalid(_) => Self::Invalid(error.to_string()),
        }
    }
}
