//! Fetches a snapshot from the node that owns the path, which costs far less than relaying the stream.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use weft_cluster::Fabric;
use weft_cluster::limits::QUERY_RESPONSE_BYTES_MAX;
use weft_proto::id::PathName;

use super::cache::ItemOrigin;
use super::{Snapshot, SnapshotError, SnapshotFormat, Snapshots};

/// Longer than the owner waits for a keyframe, and shorter than a request may wait.
const QUERY_TIMEOUT: Duration = Duration::from_secs(13);

/// The first byte of a response. The file follows, or the error as JSON.
const FILE: u8 = 0;
const ERROR: u8 = 1;

/// A query to a path's owner.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum SnapshotQuery {
    /// Asks for a snapshot.
    Snapshot {
        /// The path.
        path: String,
        /// The kind of snapshot.
        format: SnapshotFormat,
    },
}

impl Snapshots {
    /// Answers another node's query. It is never passed on, so nodes that disagree about the owner cannot form a loop.
    pub async fn answer(self: Arc<Self>, fabric: Fabric, query: SnapshotQuery) -> Option<Vec<u8>> {
        let SnapshotQuery::Snapshot { path, format } = query;
        encode(match fabric.available_stream(&PathName::new(&path).ok()?) {
            Some(stream) => self.of_stream(&stream, format).await,
            None => Err(SnapshotError::NoStream),
        })
    }

    pub(super) async fn ask_owner(&self, path: &PathName, format: SnapshotFormat) -> Result<Snapshot, SnapshotError> {
        let (cluster, asked) = (self.cluster.get().ok_or(SnapshotError::NoStream)?, Instant::now());
        let owner = cluster.state().read().paths().get(path).and_then(|record| record.owner_node());
        let owner = owner.filter(|owner| *owner != cluster.id()).ok_or(SnapshotError::NoStream)?;
        let _turn = self.turn(path).await;
        if let Some(result) = self.cache.lock().of_owner(path, format, asked) {
            return result;
        }
        let _slot = self.queries.acquire().await.map_err(|_| SnapshotError::Busy)?;
        let query = serde_json::to_vec(&SnapshotQuery::Snapshot { path: path.to_string(), format }).unwrap_or_default();
        let mut responses = cluster.query_client().query_slowly(vec![(owner, query)], QUERY_TIMEOUT).await;
        let result = decode(&responses.parts.pop().map(|part| part.answer).unwrap_or_default());
        self.cache.lock().insert_snapshot(path, format, ItemOrigin::Owner(Instant::now()), &result);
        result
    }
}

fn encode(result: Result<Snapshot, SnapshotError>) -> Option<Vec<u8>> {
    /// Space for the envelope of the response.
    const MARGIN_BYTES: usize = 1024;
    let error = match result {
        Ok(Snapshot { body, .. }) if body.len() + MARGIN_BYTES <= QUERY_RESPONSE_BYTES_MAX => {
            return Some([&[FILE][..], &body].concat());
        }
        Ok(_) => SnapshotError::OwnerUnavailable,
        Err(error) => error,
    };
    Some([vec![ERROR], serde_json::to_vec(&error).ok()?].concat())
}

fn decode(response: &Bytes) -> Result<Snapshot, SnapshotError> {
    /// The cache does not count the size of an error.
    const ERROR_BYTES_MAX: usize = 1024;
    match response.split_first() {
        Some((&FILE, _)) => Ok(Snapshot::new(response.slice(1..))),
        Some((&ERROR, json)) if json.len() <= ERROR_BYTES_MAX => {
            Err(serde_json::from_slice(json).unwrap_or(SnapshotError::OwnerUnavailable))
        }
        _ => Err(SnapshotError::OwnerUnavailable),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn transmit(result: Result<Vec<u8>, SnapshotError>) -> Result<Vec<u8>, SnapshotError> {
        let response = encode(result.map(|body| Snapshot::new(body.into()))).unwrap();
        decode(&response.into()).map(|snapshot| snapshot.body.into())
    }

    #[test]
    fn files_and_errors_round_trip() {
        for result in [Ok(vec![1, 2]), Err(SnapshotError::TooLarge(9000, 16)), Err(SnapshotError::NoVideo)] {
            assert_eq!(transmit(result.clone()), result);
        }
        assert_eq!(transmit(Ok(vec![0; QUERY_RESPONSE_BYTES_MAX])), Err(SnapshotError::OwnerUnavailable));
    }

    #[test]
    fn unknown_response_means_unavailable() {
        for response in [&b""[..], b"\x07", b"\x01\"newer\""] {
            assert_eq!(decode(&response.into()).unwrap_err(), SnapshotError::OwnerUnavailable);
        }
    }

    #[test]
    fn query_format_is_stable() {
        let query = SnapshotQuery::Snapshot { path: "cam".into(), format: SnapshotFormat::Jpeg(320) };
        assert_eq!(serde_json::to_string(&query).unwrap(), r#"{"snapshot":{"path":"cam","format":{"jpeg":320}}}"#);
    }
}
