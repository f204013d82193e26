//! Handles HLS requests from other nodes, on the worker that receives them.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use tokio::time::timeout;
use weft_cluster::Fabric;
use weft_cluster::relay::RequestHandler;
use weft_proto::hls::MediaFile;
use weft_proto::id::PathName;
use weft_proto::wire::WireFrame;
use weft_proto::wire::window::{
    FileRequest, HlsRequest, SegmentRequest, WindowRequest, encode_segment, encode_window, variant_number,
};

use super::{Muxer, Muxers};
use crate::io::worker::Worker;

/// Maximum request size. A request holds a path and a file name.
const REQUEST_BYTES_MAX: usize = 16 << 10;

/// How long a request may wait for the open segment, or for the first segment of a muxer that it started.
const SEGMENT_WAIT: Duration = Duration::from_millis(300);

/// Serves a node's windows, segments and files to other nodes.
pub struct WindowResponder {
    muxers: Arc<Muxers>,
    fabric: Fabric,
}

impl WindowResponder {
    /// Creates a responder that serves from `muxers`.
    pub const fn new(muxers: Arc<Muxers>, fabric: Fabric) -> Self {
        Self { muxers, fabric }
    }
}

impl RequestHandler for WindowResponder {
    fn permits_edge(&self, _: &Bytes) -> bool {
        true
    }

    fn answer(&self, question: Bytes) -> LocalBoxFuture<'static, Option<Vec<Bytes>>> {
        let (muxers, fabric) = (self.muxers.clone(), self.fabric.clone());
        async move {
            let frame = WireFrame::read(question, REQUEST_BYTES_MAX).ok()?;
            match HlsRequest::decode(&frame).ok()?? {
                HlsRequest::Window(request) => window(&muxers, &fabric, request).await,
                HlsRequest::Segment(request) => segment(&muxers, &fabric, &request).await,
                HlsRequest::File(request) => file(&muxers, &request),
            }
        }
        .boxed_local()
    }
}

/// Returns the path's muxer, starting one if this node owns the path.
async fn muxer_of(muxers: &Arc<Muxers>, fabric: &Fabric, path: &PathName) -> Option<Arc<Muxer>> {
    if let Some(muxer) = muxers.find(path) {
        return Some(muxer);
    }
    if !fabric.is_published_here(path) {
        return None;
    }
    let muxer = muxers.open(fabric, &Worker::current()?, path).await.ok()?;
    muxer.touch();
    Some(muxer)
}

async fn window(muxers: &Arc<Muxers>, fabric: &Fabric, request: WindowRequest) -> Option<Vec<Bytes>> {
    let WindowRequest { path, variant, begin } = request;
    let muxer = match begin {
        true => muxer_of(muxers, fabric, &path).await?,
        false => muxers.find(&path)?,
    };
    // The log's backlog yields segments immediately. Without a backlog there is nothing to report yet.
    let _ = timeout(SEGMENT_WAIT, muxer.settled()).await;
    let snapshot = muxer.snapshot().filter(|_| variant == variant_number(muxer.variant()))?;
    Some(vec![encode_window(muxer.renditions(), &snapshot).into()])
}

async fn segment(muxers: &Arc<Muxers>, fabric: &Fabric, request: &SegmentRequest) -> Option<Vec<Bytes>> {
    let muxer = muxer_of(muxers, fabric, &request.path).await;
    let muxer = muxer.filter(|muxer| request.variant == variant_number(muxer.variant()))?;
    let _ = timeout(SEGMENT_WAIT, muxer.complete(request.number)).await;
    muxer.with_segment(request.number, encode_segment)
}

fn file(muxers: &Muxers, request: &FileRequest) -> Option<Vec<Bytes>> {
    let muxer: Arc<Muxer> = muxers.find(&request.path)?;
    muxer.file_here(&MediaFile::parse(&request.name)?)
}
