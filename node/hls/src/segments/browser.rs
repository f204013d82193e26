//! Times playlist responses for JavaScript players. `weft_proto::hls::browser_playlist` decides their content.

use std::sync::Arc;
use std::time::Duration;

use weft_proto::hls::{
    BlockingReload, BrowserRequest, PlaylistEdge, PlaylistTemplate, Rendition, Window, browser_playlist,
};

use super::{Muxer, MuxerResponse};

/// How long a new player may take to request a segment's last part. hls.js abandons a reload after 800 ms.
const LAST_PART_TIMEOUT: Duration = Duration::from_millis(650);

/// Poll interval for that request. The wait only applies to a viewer's first two segments.
const LAST_PART_POLL: Duration = Duration::from_millis(25);

impl Muxer {
    /// Returns the open segment's number once it has a part, because that is all the buffer a whole-segment player has.
    pub(crate) async fn join(&self) -> u64 {
        let PlaylistEdge { segment, .. } = self.read_state(|state| state.window.live_edge());
        if let Some(rendition) = self.renditions().first() {
            self.playlist(*rendition, BlockingReload { segment: Some(segment), part: Some(0), skip: false }).await;
        }
        segment
    }

    /// Makes a reload wait for a pair of parts. Until one reload delivers two, video.js 8 appends a new initialization
    /// segment before every part, and the browser drops video up to the next keyframe.
    pub(crate) fn reload_for_two_parts(&self, reload: BlockingReload) -> BlockingReload {
        let open = Some(self.read_state(|state| state.window.live_edge().segment));
        if reload.segment < open {
            return BlockingReload { segment: open, part: Some(1), ..reload };
        }
        BlockingReload { part: reload.part.map(|part| part | 1), ..reload }
    }

    /// [`Self::playlist`] for a JavaScript player, for which [`Self::join`] returned `joined`. `next_part` returns the part
    /// that it will request next, if any.
    pub(crate) async fn browser_playlist(
        &self,
        rendition: Rendition,
        mut reload: BlockingReload,
        joined: u64,
        next_part: impl Fn() -> Option<u64>,
    ) -> MuxerResponse<Arc<PlaylistTemplate>> {
        if next_part().is_some()
            && let Some((last, next)) = self.read_state(|state| after_last_part(&state.window, reload))
        {
            // The first append in hls.js starts its worker and can outlast several reloads. Later on, waiting would
            // only delay viewers that fetch their parts from other nodes.
            let is_new = reload.segment <= Some(joined.saturating_add(1));
            let requested = async {
                while is_new && next_part() <= Some(last) {
                    tokio::time::sleep(LAST_PART_POLL).await;
                }
            };
            let _ = tokio::time::timeout(LAST_PART_TIMEOUT, requested).await;
            reload = next;
        }
        let answer = self.playlist(rendition, reload).await;
        let (MuxerResponse::Here(_), Some(index)) = (&answer, self.index(rendition)) else { return answer };
        let [full, delta] = self.read_state(|state| state.playlists[index].clone());
        let asked = if reload.skip { delta } else { full.clone() };
        let request = BrowserRequest { joined, reload, next_part: next_part() };
        MuxerResponse::Here(browser_playlist(&full, &asked, request).map_or(asked, Arc::new))
    }
}

/// A reload for a part beyond the end of a segment waits for the next segment's first part (RFC 8216bis section
/// 6.2.5.2). Returns the number of the last part and the adjusted reload.
fn after_last_part(window: &Window, reload: BlockingReload) -> Option<(u64, BlockingReload)> {
    let segment = window.segment(reload.segment?)?;
    let next = BlockingReload { segment: Some(segment.mark.number + 1), part: Some(0), ..reload };
    (reload.part? as usize >= segment.parts.len()).then_some((segment.parts.last()?.mark.number, next))
}
