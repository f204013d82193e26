//! The requests of an evacuation's job to the source and the receivers. Any of them may be the job's own node.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use weft_base::query::{self, Callers, PeerQuery, QueryRouter};
use weft_cluster::ownership::NodeId;

use super::receiver::ReceiverSpace;
use super::source::{OfferedSegment, SegmentOffer};
use super::{Evacuations, cause, path_name};
use crate::archive::ArchiveError;
use crate::holder::HolderResult;

/// A step of a download continues after this, and the repeated query reports it.
const QUERY_TIMEOUT: Duration = Duration::from_secs(30);

/// An error has no text if the source has not responded.
type EvacuationResponse<T> = Result<T, Option<String>>;

/// A query that yields a `T`.
pub(super) trait EvacuationQuery<T>: PeerQuery<Response = EvacuationResponse<T>> {
    fn run(self, here: &Evacuations) -> impl Future<Output = HolderResult<T>> + Send;
}

/// Fails if a disk with recordings is missing.
#[derive(Serialize, Deserialize)]
pub(super) struct CheckRecordingDisks;

impl PeerQuery for CheckRecordingDisks {
    const NAME: &str = "checkRecordingDisks";
    const CALLERS: Callers = Callers::Core;
    type Response = EvacuationResponse<()>;
}

impl EvacuationQuery<()> for CheckRecordingDisks {
    async fn run(self, here: &Evacuations) -> HolderResult<()> {
        here.archive.local.on_disk(|files, _| files.require_disks()).await
    }
}

/// Makes the receiver fetch the storages that this node knows.
#[derive(Serialize, Deserialize)]
pub(super) struct LearnStoragesFrom(pub(super) u64);

impl PeerQuery for LearnStoragesFrom {
    const NAME: &str = "learnStoragesFrom";
    const CALLERS: Callers = Callers::Core;
    type Response = EvacuationResponse<()>;
}

impl EvacuationQuery<()> for LearnStoragesFrom {
    async fn run(self, here: &Evacuations) -> HolderResult<()> {
        here.archive.buckets.learn_from(&here.archive.cluster, NodeId(self.0)).await;
        here.archive.buckets.forget_listings();
        Ok(())
    }
}

/// Asks whether a path's second storage keeps footage as long as the source does.
#[derive(Serialize, Deserialize)]
pub(super) struct StorageSuffices(pub(super) String);

impl PeerQuery for StorageSuffices {
    const NAME: &str = "storageSuffices";
    const CALLERS: Callers = Callers::Core;
    type Response = EvacuationResponse<bool>;
}

impl EvacuationQuery<bool> for StorageSuffices {
    async fn run(self, here: &Evacuations) -> HolderResult<bool> {
        here.retention.first_survey().await;
        Ok(here.retention.storage_suffices(&path_name(&self.0)?))
    }
}

/// Has the source upload a segment, or describe it.
#[derive(Serialize, Deserialize)]
pub(super) struct OfferFootage {
    pub(super) path: String,
    pub(super) start: i64,
    pub(super) bytes: u64,
}

impl PeerQuery for OfferFootage {
    const NAME: &str = "offerFootage";
    const CALLERS: Callers = Callers::Core;
    type Response = EvacuationResponse<SegmentOffer>;
}

impl EvacuationQuery<SegmentOffer> for OfferFootage {
    async fn run(self, here: &Evacuations) -> HolderResult<SegmentOffer> {
        here.offer(&self.path, self.start, self.bytes).await
    }
}

/// Asks a receiver how much space it has for a segment.
#[derive(Serialize, Deserialize)]
pub(super) struct SpaceForSegment(pub(super) OfferedSegment);

impl PeerQuery for SpaceForSegment {
    const NAME: &str = "spaceForSegment";
    const CALLERS: Callers = Callers::Core;
    type Response = EvacuationResponse<ReceiverSpace>;
}

impl EvacuationQuery<ReceiverSpace> for SpaceForSegment {
    async fn run(self, here: &Evacuations) -> HolderResult<ReceiverSpace> {
        here.space_for(self.0).await
    }
}

/// Has a receiver download more of a segment. It responds with the bytes that it has.
#[derive(Serialize, Deserialize)]
pub(super) struct ReceiveSegment(pub(super) OfferedSegment);

impl PeerQuery for ReceiveSegment {
    const NAME: &str = "receiveSegment";
    const CALLERS: Callers = Callers::Core;
    type Response = EvacuationResponse<u64>;
}

impl EvacuationQuery<u64> for ReceiveSegment {
    async fn run(self, here: &Evacuations) -> HolderResult<u64> {
        here.receive(self.0).await
    }
}

impl Evacuations {
    pub(crate) fn add_queries(self: &Arc<Self>, router: &mut QueryRouter) {
        self.add::<CheckRecordingDisks, _>(router);
        self.add::<LearnStoragesFrom, _>(router);
        self.add::<StorageSuffices, _>(router);
        self.add::<OfferFootage, _>(router);
        self.add::<SpaceForSegment, _>(router);
        self.add::<ReceiveSegment, _>(router);
    }

    /// Queries any node, including this one.
    pub(super) async fn ask<T>(&self, node: NodeId, query: impl EvacuationQuery<T>) -> HolderResult<T> {
        let cluster = &self.archive.cluster;
        let response = if node == cluster.id() {
            self.answer(query).await
        } else {
            query::ask_slowly(cluster, node, &query, QUERY_TIMEOUT).await.map_err(|_| ArchiveError::NoAnswer)?
        };
        response.map_err(|why| why.map_or(ArchiveError::NoAnswer, ArchiveError::Failed))
    }

    fn add<Q: EvacuationQuery<T>, T>(self: &Arc<Self>, router: &mut QueryRouter) {
        router.add(self, async |here, _, query: Q| Some(here.answer(query).await));
    }

    async fn answer<T>(&self, query: impl EvacuationQuery<T>) -> EvacuationResponse<T> {
        let result = query.run(self).await;
        result.map_err(|error| (!matches!(error, ArchiveError::NoAnswer)).then(|| cause(&error)))
    }
}
