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
use weft_proto::hls::{GroupMember, MediaFile, Rendition};
use weft_proto::id::PathName;
use weft_proto::wire::group::{AlignmentRequest, encode_facts};
use weft_proto::wire::window::{
    AudioRequest, CONVERTED_VARIANT, FileRequest, HlsRequest, SegmentRequest, WindowRequest, encode_segment,
    encode_window,
};
use weft_proto::wire::{WireFrame, to_bytes};

use super::{Muxer, MuxerKey, Muxers, converted, member_of};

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

    /// Whether an edge may use the path of a request, and the other path whose video it asks for.
    fn is_in_scope(&self, edge: &CallingEdge, request: &HlsRequest) -> bool {
        let (path, rendition) = match request {
            HlsRequest::Window(WindowRequest { path, .. })
            | HlsRequest::Segment(SegmentRequest { path, .. })
            | HlsRequest::Audio(AudioRequest { path, .. })
            | HlsRequest::Group(path)
            | HlsRequest::SkipTo((path, _))
            | HlsRequest::Watched(path) => (path, None),
            HlsRequest::MemberWindow((WindowRequest { path, .. }, name))
            | HlsRequest::EndedWindow((WindowRequest { path, .. }, name))
            | HlsRequest::MemberSegment((SegmentRequest { path, .. }, name)) => (path, name.parse().ok()),
            HlsRequest::File(FileRequest { path, name }) => (path, MediaFile::parse(name).map(|file| file.rendition)),
            HlsRequest::Alignment(AlignmentRequest { path, other, .. }) => {
                (path, Some(Rendition::Member(GroupMember::of_path(other))))
            }
            HlsRequest::CanConvert(()) => return true,
        };
        let is_member_permitted = match rendition {
            Some(Rendition::Member(member @ GroupMember::Path(_))) => {
                let renditions = self.muxers.services.renditions_of(path);
                renditions.iter().any(|it| member_of(path, it) == member && edge.scope.contains(it.path.as_str()))
            }
            _ => true,
        };
        edge.scope.contains(path.as_str()) && is_member_permitted
    }
}

impl RequestHandler for WindowResponder {
    fn answer_edge(&self, edge: &CallingEdge, question: Bytes) -> LocalBoxFuture<'static, Option<Vec<Bytes>>> {
        let frame = WireFrame::read(question.clone(), REQUEST_BYTES_MAX).ok();
        let request = frame.and_then(|frame| HlsRequest::decode(&frame).ok()?);
        let is_permitted = request.is_some_and(|request| self.is_in_scope(edge, &request));
        if is_permitted { self.answer(question) } else { std::future::ready(None).boxed_local() }
    }

    fn answer(&self, question: Bytes) -> LocalBoxFuture<'static, Option<Vec<Bytes>>> {
        let muxers = self.muxers.clone();
        async move {
            let frame = WireFrame::read(question, REQUEST_BYTES_MAX).ok()?;
            match HlsRequest::decode(&frame).ok()?? {
                HlsRequest::Window(request) => window(&muxers, &key_of(&request.path, request.variant), &request).await,
                HlsRequest::Segment(request) => {
                    segment(&muxers, &key_of(&request.path, request.variant), &request).await
                }
                HlsRequest::MemberWindow((request, name)) => {
                    window(&muxers, &MuxerKey::of(&request.path, name.parse().ok()?), &request).await
                }
                HlsRequest::MemberSegment((request, name)) => {
                    segment(&muxers, &MuxerKey::of(&request.path, name.parse().ok()?), &request).await
                }
                HlsRequest::Group(path) => Some(vec![encode_facts(&muxers.groups.describe_here(&path).await?).into()]),
                HlsRequest::Alignment(request) => {
                    Some(vec![to_bytes(&muxers.groups.align_here(&request).await).into()])
                }
                HlsRequest::Watched(path) => {
                    muxers.groups.keep_history_here(&path);
                    Some(Vec::new())
                }
                HlsRequest::EndedWindow((request, name)) => ended_window(&muxers, &request, &name),
                HlsRequest::SkipTo((path, number)) => {
                    muxers.services.fabric.stream(&path)?.skip_segments_to(number);
                    Some(Vec::new())
                }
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
    MuxerKey::of(path, if variant & CONVERTED_VARIANT == 0 { Rendition::Main } else { Rendition::Converted })
}

async fn window(muxers: &Arc<Muxers>, key: &MuxerKey, request: &WindowRequest) -> Option<Vec<Bytes>> {
    let muxer = if request.begin { muxer_of(muxers, key).await? } else { muxers.find(key)? };
    // The log's backlog yields segments immediately. Without a backlog there is nothing to report yet.
    let _ = timeout(SEGMENT_WAIT, muxer.settled()).await;
    let snapshot = muxer.snapshot().filter(|_| muxer.peers.has_variant(request.variant))?;
    Some(vec![encode_window(muxer.renditions(), &snapshot).into()])
}

fn ended_window(muxers: &Muxers, request: &WindowRequest, name: &str) -> Option<Vec<Bytes>> {
    let key =
        name.parse().map_or_else(|_| key_of(&request.path, request.variant), |it| MuxerKey::of(&request.path, it));
    let muxer = muxers.rest(&key).filter(|muxer| muxer.peers.has_variant(request.variant))?;
    let age = u32::try_from(muxers.ended_for(&key)?.as_millis()).ok()?;
    let window = encode_window(muxer.renditions(), &muxer.snapshot()?);
    Some(vec![Bytes::copy_from_slice(&age.to_be_bytes()), window.into()])
}

async fn segment(muxers: &Arc<Muxers>, key: &MuxerKey, request: &SegmentRequest) -> Option<Vec<Bytes>> {
    let muxer = muxer_of(muxers, key).await.or_else(|| muxers.rest(key));
    let muxer = muxer.filter(|muxer| muxer.peers.has_variant(request.variant))?;
    let _ = timeout(SEGMENT_WAIT, muxer.complete(request.number)).await;
    muxer.with_segment(request.number, encode_segment)
}

fn file(muxers: &Muxers, request: &FileRequest) -> Option<Vec<Bytes>> {
    let file = MediaFile::parse(&request.name)?;
    let key = MuxerKey::of(&request.path, file.rendition);
    muxers.find(&key).or_else(|| muxers.rest(&key))?.file_here(&file)
}

async fn audio(muxers: &Muxers, request: &AudioRequest) -> Option<Vec<Bytes>> {
    let stream = muxers.services.fabric.stream(&request.path).filter(|_| convert::IS_BUILT_IN)?;
    let (audio, _) = converted::convert(&muxers.services, &stream, request).await?;
    Some(vec![audio.to_bytes().into()])
}
