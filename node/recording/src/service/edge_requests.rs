//! Limits an edge's requests to reading the recordings of its own paths, and adding to them.

use weft_cluster::relay::CallingEdge;
use weft_proto::id::PathName;
use weft_proto::wire::recording::{
    EventCommand, EventStart, RecordingRequest as Request, RecordingResponse as Response, StartsCursor,
};

use super::{Recording, responder};
use crate::holder::{Holder as _, HolderResult};

/// Returns `None` for a request that the edge may not make.
pub(super) async fn respond(
    recording: &Recording,
    edge: &CallingEdge,
    request: Request,
) -> HolderResult<Option<Response>> {
    let archive = &recording.archive;
    let is_own = |path: &PathName| edge.scope.contains(path.as_str());
    let own_paths = async || archive.local.paths().await.map(|paths| paths.into_iter().filter(is_own));
    Ok(Some(match request {
        // The events of its own camera, for the timeline.
        Request::Event((ref path, EventCommand::Start(EventStart { is_protected: false, .. })))
            if archive.fabric.owner(path) == Some(edge.node) =>
        {
            responder::respond(recording, request).await?
        }
        _ if request.is_change() => return Ok(None),
        Request::Storage(_) if archive.cluster.is_edge() => return Ok(None),
        Request::Storage(call) => Response::Storage(archive.buckets.serve_edge(&archive.config(), edge, call).await?),
        _ if edge.scope.is_all() || request.path().is_some_and(is_own) => {
            responder::respond(recording, request).await?
        }
        Request::HasUploaded(_) => responder::respond(recording, request).await?,
        Request::Copies(leases) => {
            let refused =
                leases.into_iter().filter(|lease| !is_own(&lease.path) || !archive.recorders.lease_copy(lease));
            Response::Copies(refused.map(|lease| lease.path).collect())
        }
        Request::Paths(()) => Response::Paths(own_paths().await?.collect()),
        // One path at a time, so that no cursor names another.
        Request::PagedStarts((cursor, last)) => {
            let mut paths: Vec<_> = own_paths().await?.filter(|path| (&cursor.path..=&last).contains(&path)).collect();
            paths.sort_unstable();
            let Some(first) = paths.first().cloned() else {
                return Ok(Some(Response::PagedStarts((Vec::new(), None))));
            };
            let cursor = if first == cursor.path { cursor } else { StartsCursor::at(first.clone()) };
            let (starts, next) = archive.local.starts(cursor, first).await?;
            Response::PagedStarts((starts, next.or_else(|| paths.get(1).cloned().map(StartsCursor::at))))
        }
        Request::Status(()) => Response::Status(
            serde_json::to_string(&recording.status.local().await.within(&edge.scope)).unwrap_or_default(),
        ),
        _ => return Ok(None),
    }))
}
