//! Answers the requests that other nodes send through [`RemoteNode`](crate::remote::RemoteNode).

use std::sync::Arc;

use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use weft_cluster::relay::{CallingEdge, RequestHandler};
use weft_proto::wire::WireFrame;
use weft_proto::wire::recording::{RecordingRequest as Request, RecordingResponse as Response};
use weft_proto::wire::storage::CHUNK_BYTES_MAX;

use super::{Recording, edge_requests};
use crate::holder::{ArchiveError, Deletion, Holder, HolderResult, OverlapQuery};

/// The size limit of a request, which holds a path and a file name, a batch of leases, or a chunk of an upload.
const REQUEST_BYTES_MAX: usize = CHUNK_BYTES_MAX + (16 << 10);

pub(super) struct Responder(pub(super) Arc<Recording>);

impl Responder {
    fn handle(&self, edge: Option<CallingEdge>, question: Bytes) -> LocalBoxFuture<'static, Option<Vec<Bytes>>> {
        let recording = self.0.clone();
        async move {
            let request = Request::decode(&WireFrame::read(question, REQUEST_BYTES_MAX).ok()?).ok()??;
            let response = match edge {
                Some(edge) => edge_requests::respond(&recording, &edge, request).await.transpose()?,
                None => respond(&recording, request).await,
            };
            let response = response.unwrap_or_else(|error| match error {
                ArchiveError::Failed(why) => Response::Failed(why),
                other => Response::Failed(other.to_string()),
            });
            Some(vec![response.encode().into()])
        }
        .boxed_local()
    }
}

impl RequestHandler for Responder {
    fn answer(&self, question: Bytes) -> LocalBoxFuture<'static, Option<Vec<Bytes>>> {
        self.handle(None, question)
    }

    fn answer_edge(&self, edge: &CallingEdge, question: Bytes) -> LocalBoxFuture<'static, Option<Vec<Bytes>>> {
        self.handle(Some(edge.clone()), question)
    }
}

pub(super) async fn respond(recording: &Recording, request: Request) -> HolderResult<Response> {
    let archive = &recording.archive;
    let local: &(dyn Holder + 'static) = &archive.local;
    Ok(match request {
        Request::Bytes(_)
        | Request::Block(_)
        | Request::Header(_)
        | Request::Fragments(_)
        | Request::PagedSummaries(_)
            if archive.hides_footage() =>
        {
            Response::Failed("its file restricts playback, and the cluster does not: see `weft problems`".into())
        }
        Request::Paths(()) => Response::Paths(local.paths().await?),
        Request::PagedStarts((cursor, last)) => Response::PagedStarts(local.starts(cursor, last).await?),
        Request::Segments((path, starts, limit)) => Response::Segments(local.segments(path, starts, limit).await?),
        Request::PagedSummaries((path, interval, cursor)) => {
            Response::PagedSummaries(local.summaries(OverlapQuery::new(&path, interval).at(cursor)).await?)
        }
        Request::Protect((path, interval, cursor, is_protected)) => {
            Response::Protect(local.protect(OverlapQuery::new(&path, interval).at(cursor), is_protected).await?)
        }
        Request::Delete((path, start_micros)) => match local.delete(path, start_micros).await? {
            Deletion::Protected => Response::Undeletable(()),
            outcome => Response::Deleted(outcome == Deletion::Deleted),
        },
        Request::Verify((path, start, offset)) => Response::Verify(local.verify(path, start, offset).await?),
        Request::Header(file) => Response::Bytes(local.header(file).await?),
        Request::Fragments((file, offset)) => Response::Fragments(local.fragments(file, offset).await?),
        Request::Bytes((file, range)) => Response::Bytes(local.read(file, range).await?),
        Request::Block((file, offset)) => {
            *archive.local.files.served_at.lock() = Some(std::time::Instant::now());
            Response::Block(local.block(file, offset).await?)
        }
        Request::Event((path, command)) => Response::Event(archive.local_event(&path, command).await?),
        Request::Copies(leases) => {
            let refused = leases.into_iter().filter(|lease| !archive.recorders.lease_copy(lease));
            Response::Copies(refused.map(|lease| lease.path).collect())
        }
        Request::Repair((path, start, target)) => Response::Confirmed(archive.repair_here(&path, start, target).await?),
        Request::HasUploaded(storage) => {
            Response::Confirmed(archive.local.files.memory.read(|known| known.uploaded_to.contains(&storage)))
        }
        Request::Status(()) => {
            Response::Status(serde_json::to_string(&recording.status.local().await).unwrap_or_default())
        }
        Request::Release(path) => {
            recording.retention.release(path.as_ref());
            Response::Confirmed(true)
        }
        Request::Storage(_) => Response::Failed("only an edge uses the storage through another node".into()),
    })
}
