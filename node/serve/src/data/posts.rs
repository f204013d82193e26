//! Carries a post to the node that has the path's publisher. That needs no quorum.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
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
    /// Only in this case may the messages have been delivered.
    #[error("the node that has the path's publisher has not confirmed the messages")]
    Unconfirmed,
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
pub struct DataPosts(OnceLock<Cluster>);

impl DataPosts {
    /// Connects to the other nodes, and takes their posts.
    pub fn add_queries(&self, router: &mut QueryRouter, cluster: &Cluster, fabric: &Fabric) {
        self.0.get_or_init(|| cluster.clone());
        let state = Arc::new((fabric.clone(), Mutex::new(OpenPosts::default())));
        router.add(&state, async |state, _, PostData { path, piece }| {
            let (fabric, open) = &*state;
            let body = match open.lock().add(piece, Instant::now()) {
                Assembly::Whole(body) => body,
                Assembly::Incomplete => return Some(Ok(())),
                Assembly::Refused => return Some(Err(PostFailure::TooFast("too many large posts at once".to_owned()))),
            };
            let post = MessageJson::parse_post(&body).ok()?;
            Some(fabric.post(&PathName::new(&path).ok()?, &post).map_err(PostFailure::from))
        });
    }

    /// Delivers all messages of a body, or none.
    pub async fn post(&self, fabric: &Fabric, path: &PathName, body: &str) -> Result<(), PostFailure> {
        let post = MessageJson::parse_post(body).map_err(PostFailure::Invalid)?;
        let deadline = Instant::now() + HANDOVER_WAIT;
        loop {
            let result = self.attempt(fabric, path, (body, &post)).await;
            if result != Err(PostFailure::NoPublisher) || fabric.owner(path).is_none() || Instant::now() >= deadline {
                return result;
            }
            sleep(HANDOVER_POLL_INTERVAL).await;
        }
    }

    async fn attempt(
        &self,
        fabric: &Fabric,
        path: &PathName,
        (body, post): (&str, &[PostedMessage]),
    ) -> Result<(), PostFailure> {
        let owner = fabric.owner(path).zip(self.0.get()).filter(|(owner, cluster)| *owner != cluster.id());
        // Without a quorum, this node may have a publisher of which the cluster knows nothing.
        match (fabric.post(path, post), owner) {
            (Err(PostError::NoPublisher), Some((owner, cluster))) => {
                for piece in pieces::split(body) {
                    let query = PostData { path: path.to_string(), piece };
                    query::ask(cluster, owner, &query, OWNER_TIMEOUT).await.map_err(|_| PostFailure::Unconfirmed)??;
                }
                Ok(())
            }
            (result, _) => Ok(result?),
        }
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
