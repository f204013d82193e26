//! A muxer's requests to other nodes, for their windows and for missing segments.

use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt as _;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use tokio::time::timeout;
use weft_cluster::Fabric;
use weft_cluster::ownership::NodeId;
use weft_proto::hls::{MediaFile, Rendition, Segment, Variant, WindowSnapshot};
use weft_proto::wire::window::{
    CONVERTED_VARIANT, HlsRequest, SegmentRequest, WindowRequest, decode_segment, decode_window, file_request,
    variant_number,
};

use super::MuxerKey;

/// Timeout for fetching the other nodes' windows. On a healthy network it takes milliseconds.
const WINDOW_TIMEOUT: Duration = Duration::from_millis(500);

/// Timeout for fetching a segment or a file.
const BODY_TIMEOUT: Duration = Duration::from_secs(5);

/// Delay before the same request also goes to the next node, in case the previous one has died.
const HEDGE_DELAY: Duration = Duration::from_millis(250);

/// Timeout for agreeing on a truncated segment, during which nothing new is listed. A node that does not respond is
/// presumed dead, so this is no longer than failure detection takes.
const END_TIMEOUT: Duration = Duration::from_millis(400);

/// Maximum size of an encoded window, which holds segment numbers and initialization segments.
const WINDOW_BYTES_MAX: usize = 4 << 20;

/// Allowance for boxes and headers in a response, on top of its media.
const HEAD_BYTES_MAX: usize = 1 << 20;

/// Sends requests about one path to the other nodes.
#[derive(Clone, Debug)]
pub(super) struct PeerClient {
    fabric: Fabric,
    key: MuxerKey,
    /// The number that selects the same muxer on another node.
    variant: u8,
    segment_bytes_max: usize,
}

/// Another node's window.
pub(super) struct PeerWindow {
    pub(super) renditions: Vec<Rendition>,
    pub(super) snapshot: WindowSnapshot,
}

impl PeerClient {
    pub(super) fn new(fabric: Fabric, key: &MuxerKey, variant: Variant, segment_bytes_max: usize) -> Self {
        let variant = variant_number(variant) | if key.is_converted() { CONVERTED_VARIANT } else { 0 };
        Self { fabric, key: key.clone(), variant, segment_bytes_max }
    }

    /// Whether a request with this variant number is for the same muxer.
    pub(super) const fn has_variant(&self, number: u8) -> bool {
        self.variant == number
    }

    /// Returns the most advanced window among the other nodes. The path's owner starts a muxer if it has none.
    pub(super) async fn window(&self) -> Option<PeerWindow> {
        let (path, variant) = (self.key.path.clone(), self.variant);
        let request = match (WindowRequest { path, variant, begin: true }, self.key.peer_name()) {
            (request, Some(name)) => HlsRequest::MemberWindow((request, name)).encode(),
            (request, None) => HlsRequest::Window(request).encode(),
        };
        let ask = |node| self.fabric.ask(node, request.clone(), WINDOW_TIMEOUT, WINDOW_BYTES_MAX);
        let responses = join_all(self.others().into_iter().map(ask)).await;
        let windows = responses.into_iter().flatten().filter_map(|response| decode_window(&response));
        let windows = windows.filter(|(_, snapshot)| snapshot.target_seconds > 0);
        let reach = |snapshot: &WindowSnapshot| {
            let last = snapshot.segments.last()?;
            Some((last.mark.number, snapshot.segments.len()))
        };
        let is_own = |rendition: &Rendition| MuxerKey::of(&self.key.path, *rendition) == self.key;
        let windows = windows.filter(|(renditions, _)| renditions.iter().all(is_own));
        let best = windows.max_by_key(|(_, snapshot)| reach(snapshot));
        best.map(|(renditions, snapshot)| PeerWindow { renditions, snapshot })
    }

    /// Returns the window that another node still serves after the publisher has left, and how long ago that ended.
    pub(super) async fn ended_window(&self) -> Option<(PeerWindow, Duration)> {
        let request = WindowRequest { path: self.key.path.clone(), variant: self.variant, begin: false };
        let request = HlsRequest::EndedWindow((request, self.key.peer_name().unwrap_or_default())).encode();
        let ask = |node| self.fabric.ask(node, request.clone(), WINDOW_TIMEOUT, WINDOW_BYTES_MAX);
        let responses = join_all(self.others().into_iter().map(ask)).await;
        let decode = |response: Bytes| {
            let (age, window) = response.split_first_chunk()?;
            let (renditions, snapshot) = decode_window(window)?;
            let is_own = renditions.iter().all(|rendition| MuxerKey::of(&self.key.path, *rendition) == self.key);
            let age = Duration::from_millis(u32::from_be_bytes(*age).into());
            is_own.then_some((PeerWindow { renditions, snapshot }, age))
        };
        responses.into_iter().flatten().filter_map(decode).min_by_key(|(_, age)| *age)
    }

    /// Asks the path's owner to give its next segment at least this number.
    pub(super) async fn skip_to(&self, number: u64) {
        let path = &self.key.path;
        if let Some(owner) = self.fabric.owner(path).filter(|_| !self.fabric.is_published_here(path)) {
            self.fabric.ask(owner, HlsRequest::SkipTo((path.clone(), number)).encode(), WINDOW_TIMEOUT, 0).await;
        } else if let Some(stream) = self.fabric.stream(path) {
            stream.skip_segments_to(number);
        }
    }

    /// Fetches a complete segment from the first node that has it.
    pub(super) async fn segment(
        &self,
        number: u64,
        renditions: usize,
        is_wanted: impl Fn(&Segment) -> bool,
    ) -> Option<Segment> {
        let is_it = |segment: &Segment| segment.mark.number == number && is_wanted(segment);
        self.first(&self.segment_request(number), |response| decode_segment(response, renditions).filter(is_it)).await
    }

    /// Fetches every other node's version of a truncated segment.
    pub(super) async fn ends(&self, number: u64, renditions: usize) -> Vec<Segment> {
        let request = self.segment_request(number);
        let ask = |node| self.fabric.ask(node, request.clone(), END_TIMEOUT, self.response_bytes_max());
        let responses = join_all(self.others().into_iter().map(ask)).await;
        responses.into_iter().flatten().filter_map(|response| decode_segment(response, renditions)).collect()
    }

    /// Fetches a file that another node has listed.
    pub(super) async fn file(&self, file: &MediaFile) -> Option<Bytes> {
        let request = file_request(self.key.path.clone(), file).encode();
        self.first(&request, |response| Some(response).filter(|response| !response.is_empty())).await
    }

    /// Tries the nodes in turn, overlapping requests when one is slow, and returns the first usable response.
    async fn first<T>(&self, request: &[u8], read: impl Fn(Bytes) -> Option<T>) -> Option<T> {
        let mut others = self.others().into_iter();
        let mut pending = FuturesUnordered::new();
        loop {
            if let Some(node) = others.next() {
                pending.push(self.fabric.ask(node, request.to_vec(), BODY_TIMEOUT, self.response_bytes_max()));
            }
            let is_last = others.len() == 0;
            let response = match is_last {
                true => pending.next().await,
                false => timeout(HEDGE_DELAY, pending.next()).await.unwrap_or(Some(None)),
            };
            match response {
                Some(response) => {
                    if let Some(found) = response.and_then(&read) {
                        return Some(found);
                    }
                }
                None if is_last => return None,
                None => {}
            }
        }
    }

    fn segment_request(&self, number: u64) -> Vec<u8> {
        let (path, variant) = (self.key.path.clone(), self.variant);
        match (SegmentRequest { path, variant, number }, self.key.peer_name()) {
            (request, Some(name)) => HlsRequest::MemberSegment((request, name)).encode(),
            (request, None) => HlsRequest::Segment(request).encode(),
        }
    }

    const fn response_bytes_max(&self) -> usize {
        self.segment_bytes_max.saturating_mul(2).saturating_add(HEAD_BYTES_MAX)
    }

    /// The nodes to query, nearest first.
    pub(super) fn others(&self) -> Vec<NodeId> {
        self.fabric.others(&self.key.path)
    }
}
