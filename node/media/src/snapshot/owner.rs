//! Fetches a snapshot from the node that owns the path, which costs far less than relaying the stream.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tokio::sync::Semaphore;
use weft_base::query::{self, Caller, Callers, PeerQuery, QueryResponse, QueryRouter};
use weft_cluster::Fabric;
use weft_cluster::limits::QUERY_RESPONSE_BYTES_MAX;
use weft_cluster::ownership::State;
use weft_proto::id::PathName;
use weft_proto::time::WallClock;

use super::cache::ItemOrigin;
use super::keyframe::KeyframeSearch;
use super::{Snapshot, SnapshotError, SnapshotFormat, SnapshotRequest, Snapshots};
use crate::limits::SNAPSHOT_SIDE_MAX;

/// Longer than the owner waits for a keyframe, and shorter than a request may wait.
const QUERY_TIMEOUT: Duration = Duration::from_secs(13);

/// The first byte of a response that has an error as JSON. The value 0 is retired.
const ERROR: u8 = 1;

/// The first byte of a response that has the date in Unix microseconds, as 8 big-endian bytes, then the file.
const DATED_FILE: u8 = 2;

/// The height of a request that does not limit it.
const ANY_HEIGHT: u16 = SNAPSHOT_SIDE_MAX as u16;

/// Asks a path's owner for a snapshot.
#[derive(Serialize, Deserialize)]
struct SnapshotQuery {
    path: String,
    format: QueryFormat,
    options: QueryOptions,
}

impl PeerQuery for SnapshotQuery {
    const NAME: &str = "snapshot";
    const CALLERS: Callers = Callers::Any;
    type Response = SnapshotResponse;

    fn permits(&self, caller: &Caller, _: &State) -> bool {
        caller.scope.contains(&self.path)
    }
}

/// The result of [`encode`]. It is not JSON, because it carries a file.
struct SnapshotResponse(Bytes);

impl QueryResponse for SnapshotResponse {
    fn into_bytes(self) -> Option<Vec<u8>> {
        Some(self.0.into())
    }

    fn from_bytes(bytes: Bytes) -> Option<Self> {
        Some(Self(bytes))
    }
}

/// The kind of snapshot.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
enum QueryFormat {
    /// A JPEG image of at most this width.
    Jpeg(u16),
    /// An MP4 file.
    Mp4,
}

/// The rest of a request.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct QueryOptions {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    height: Option<u16>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    max_age_millis: Option<u64>,
}

impl Snapshots {
    /// Makes snapshots for other nodes.
    pub fn add_queries(self: &Arc<Self>, router: &mut QueryRouter, fabric: &Fabric) {
        let context = (self.clone(), fabric.clone());
        router
            .add(&context, async |(snapshots, fabric), _, query: SnapshotQuery| snapshots.answer(fabric, query).await);
    }

    /// A query is never passed on, so nodes that disagree about the owner cannot form a loop.
    async fn answer(self: Arc<Self>, fabric: Fabric, query: SnapshotQuery) -> Option<SnapshotResponse> {
        let SnapshotQuery { path, format, options } = query;
        let SnapshotRequest { format, max_age } = join(format, options);
        let result = match fabric.available_stream(&PathName::new(&path).ok()?) {
            Some(stream) => self.of_search(KeyframeSearch::new(&stream, fabric.clock(), max_age), format).await,
            None => Err(SnapshotError::NoStream),
        };
        encode(result).map(|bytes| SnapshotResponse(bytes.into()))
    }

    pub(super) async fn ask_owner(&self, path: &PathName, request: SnapshotRequest) -> Result<Snapshot, SnapshotError> {
        let (cluster, asked) = (self.cluster.get().ok_or(SnapshotError::NoStream)?, Instant::now());
        let owner = cluster.state().read().paths().get(path).and_then(|record| record.owner_node());
        let owner = owner.filter(|owner| *owner != cluster.id()).ok_or(SnapshotError::NoStream)?;
        let ask = async |slots: &Semaphore| {
            let _slot = slots.acquire().await.map_err(|_| SnapshotError::Busy)?;
            let (format, options) = split(request);
            let query = SnapshotQuery { path: path.to_string(), format, options };
            let response = query::ask_slowly(cluster, owner, &query, QUERY_TIMEOUT).await;
            decode(&response.map_err(|_| SnapshotError::OwnerUnavailable)?.0)
        };
        let remember = |result: &_| {
            self.cache.lock().insert_snapshot(path, request.format, ItemOrigin::Owner(Instant::now()), result);
        };
        if request.max_age.is_some() {
            // Only the owner can judge the age. It may wait for seconds, which must not delay other requests.
            let result = Ok(ask(&self.waiting_queries).await?);
            remember(&result);
            return result;
        }
        let _turn = self.turn(path).await;
        if let Some(result) = self.cache.lock().of_owner(path, request.format, asked) {
            return result;
        }
        let result = ask(&self.queries).await;
        remember(&result);
        result
    }
}

fn split(request: SnapshotRequest) -> (QueryFormat, QueryOptions) {
    let (format, height) = match request.format {
        SnapshotFormat::Jpeg { width, height } => (QueryFormat::Jpeg(width), (height != ANY_HEIGHT).then_some(height)),
        SnapshotFormat::Mp4 => (QueryFormat::Mp4, None),
    };
    let max_age_millis = request.max_age.map(|age| u64::try_from(age.as_millis()).unwrap_or(u64::MAX));
    (format, QueryOptions { height, max_age_millis })
}

fn join(format: QueryFormat, options: QueryOptions) -> SnapshotRequest {
    let format = match format {
        QueryFormat::Jpeg(width) => SnapshotFormat::Jpeg { width, height: options.height.unwrap_or(ANY_HEIGHT) },
        QueryFormat::Mp4 => SnapshotFormat::Mp4,
    };
    SnapshotRequest { format, max_age: options.max_age_millis.map(Duration::from_millis) }
}

fn encode(result: Result<Snapshot, SnapshotError>) -> Option<Vec<u8>> {
    /// Space for the envelope of the response.
    const MARGIN_BYTES: usize = 1024;
    let error = match result {
        Ok(Snapshot { body, date, .. }) if body.len() + MARGIN_BYTES <= QUERY_RESPONSE_BYTES_MAX => {
            return Some([&[DATED_FILE][..], &date.unix_micros().to_be_bytes(), &body].concat());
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
        Some((&DATED_FILE, rest)) if let Some(micros) = rest.first_chunk() => {
            Ok(Snapshot::new(response.slice(9..), WallClock::from_unix_micros(i64::from_be_bytes(*micros))))
        }
        Some((&ERROR, json)) if json.len() <= ERROR_BYTES_MAX => {
            Err(serde_json::from_slice(json).unwrap_or(SnapshotError::OwnerUnavailable))
        }
        _ => Err(SnapshotError::OwnerUnavailable),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ARRIVED: WallClock = WallClock::from_unix_micros(7);

    fn transmit(result: Result<Vec<u8>, SnapshotError>) -> Result<Vec<u8>, SnapshotError> {
        let response = encode(result.map(|body| Snapshot::new(body.into(), ARRIVED))).unwrap();
        let snapshot = decode(&response.into())?;
        assert_eq!(snapshot.date, ARRIVED);
        Ok(snapshot.body.into())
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
        for response in [&b""[..], b"\x07", b"\x02short", b"\x01\"newer\""] {
            assert_eq!(decode(&response.into()).unwrap_err(), SnapshotError::OwnerUnavailable);
        }
    }

    #[test]
    fn query_format_is_stable() {
        let plain = r#"{"path":"cam","format":{"jpeg":320},"options":{}}"#;
        let SnapshotQuery { format, options, .. } = serde_json::from_str(plain).unwrap();
        assert_eq!(join(format, options).format, SnapshotFormat::Jpeg { width: 320, height: 8192 });

        let format = SnapshotFormat::Jpeg { width: 320, height: 90 };
        let request = SnapshotRequest { format, max_age: Some(Duration::ZERO) };
        let (format, options) = split(request);
        assert_eq!(join(format, options), request);
        let query = SnapshotQuery { path: "cam".into(), format, options };
        let limited = r#"{"snapshot":{"path":"cam","format":{"jpeg":320},"options":{"height":90,"maxAgeMillis":0}}}"#;
        assert_eq!(query::encode(&query), limited.as_bytes());
    }
}
