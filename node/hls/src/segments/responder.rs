//! Handles HLS requests from other nodes, on the worker that receives them.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use tokio::time::timeout;
use weft_media::convert;
use weft_serve::io::worker::Worker;

use weft_cluster::relay::{CallingEdge, RequestHandler};
use weft_proto::hls::MediaFile;
use weft_proto::id::PathName;
use weft_proto::wire::WireFrame;
use weft_proto::wire::window::{
    AudioRequest, CONVERTED_VARIANT, FileRequest, HlsRequest, SegmentRequest, WindowRequest, encode_segment,
    encode_window,
};

use super::{Muxer, MuxerKey, Muxers, converted};

/// Maximum request size. A request holds a path and a file name.
const REQUEST_BYTES_MAX: usize = 16 << 10;

/// How long a request may wait for the open segment, or for the first segment of a muxer that it started.
const SEGMENT_WAIT: Duration = Duration::from_millis(300);

/// Serves a node's windows, segments and files to other nodes.
pub(crate) struct WindowResponder {
    muxers: Arc<Muxers>,
}

impl WindowResponder {
    /// Creates a responder that serves from `muxers`.
    pub(crate) const fn new(muxers: Arc<Muxers>) -> Self {
        Self { muxers }
    }
}

impl RequestHandler for WindowResponder {
    fn answer_edge(&self, edge: &CallingEdge, question: Bytes) -> LocalBoxFuture<'static, Option<Vec<Bytes>>> {
        let frame = WireFrame::read(question.clone(), REQUEST_BYTES_MAX).ok();
        let is_permitted =
            frame.and_then(|frame| HlsRequest::decode(&frame).ok()?).is_some_and(|request| match request {
                HlsRequest::Window(WindowRequest { path, .. })
                | HlsRequest::Segment(SegmentRequest { path, .. })
                | HlsRequest::File(FileRequest { path, .. })
                | HlsRequest::Audio(AudioRequest { path, .. }) => edge.scope.contains(path.as_str()),
                HlsRequest::CanConvert(()) => true,
            });
        if is_permitted { self.answer(question) } else { std::future::ready(None).boxed_local() }
    }

    fn answer(&self, question: Bytes) -> LocalBoxFuture<'static, Option<Vec<Bytes>>> {
        let muxers = self.muxers.clone();
        async move {
            let frame = WireFrame::read(question, REQUEST_BYTES_MAX).ok()?;
            match HlsRequest::decode(&frame).ok()?? {
                HlsRequest::Window(request) => window(&muxers, request).await,
                HlsRequest::Segment(request) => segment(&muxers, &request).await,
                HlsRequest::File(request) => file(&muxers, &request),
                HlsRequest::Audio(request) => audio(&muxers, &request).await,
                HlsRequest::CanConvert(()) => convert::IS_BUILT_IN.then(Vec::new),
            }
        }
        .boxed_local()
    }
}

/// Returns the path's muxer, starting one if this node owns the path.
async fn muxer_of(muxers: &Arc<Muxers>, key: &MuxerKey) -> Option<Arc<Muxer>> {
    if let Some(muxer) = muxers.find(key) {
        return Some(muxer);
    }
    if !muxers.services.fabric.is_published_here(&key.path) {
        return None;
    }
    let muxer = muxers.open(&Worker::current()?, key).await.ok()?;
    muxer.touch();
    Some(muxer)
}

fn key_of(path: &PathName, variant: u8) -> MuxerKey {
    MuxerKey { path: path.clone(), is_converted: variant & CONVERTED_VARIANT != 0 }
}

async fn window(muxers: &Arc<Muxers>, request: WindowRequest) -> Option<Vec<Bytes>> {
    let WindowRequest { path, variant, begin } = request;
    let muxer = match begin {
        true => muxer_of(muxers, &key_of(&path, variant)).await?,
        false => muxers.find(&key_of(&path, variant))?,
    };
    // The log's backlog yields segments immediately. Without a backlog there is nothing to report yet.
    let _ = timeout(SEGMENT_WAIT, muxer.settled()).await;
    let snapshot = muxer.snapshot().filter(|_| muxer.peers.has_variant(variant))?;
    Some(vec![encode_window(muxer.renditions(), &snapshot).into()])
}

async fn segment(muxers: &Arc<Muxers>, request: &SegmentRequest) -> Option<Vec<Bytes>> {
    let muxer = muxer_of(muxers, &key_of(&request.path, request.variant)).await;
    let muxer = muxer.filter(|muxer| muxer.peers.has_variant(request.variant))?;
    let _ = timeout(SEGMENT_WAIT, muxer.complete(request.number)).await;
    muxer.with_segment(request.number, encode_segment)
}

fn file(muxers: &Muxers, request: &FileRequest) -> Option<Vec<Bytes>> {
    let file = MediaFile::parse(&request.name)?;
    muxers.find(&MuxerKey::of(&request.path, file.rendition))?.file_here(&file)
}

async fn audio(muxers: &Muxers, request: &AudioRequest) -> Option<Vec<Bytes>> {
    let stream = muxers.services.fabric.stream(&request.path).filter(|_| convert::IS_BUILT_IN)?;
    let (audio, _) = converted::convert(&muxers.services, &stream, request).await?;
    Some(vec![audio.to_bytes().into()])
}
