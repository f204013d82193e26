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

/// A JavaScript player, as identified from its request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BrowserPlayer {
    /// The segment number that [`Muxer::join`] returned for this player.
    pub joined: u64,
    /// video.js 8 re-appends a new initialization segment before every part until one reload delivers two parts. Each
    /// time, the browser drops video up to the next keyframe.
    pub needs_two_parts: bool,
}

impl Muxer {
    /// Returns the open segment's number once it has a part, because that is all the buffer a whole-segment player has.
    pub(crate) async fn join(&self) -> u64 {
        let PlaylistEdge { segment, .. } = self.read_state(|state| state.window.live_edge());
        if let Some(rendition) = self.renditions().first() {
            self.playlist(*rendition, BlockingReload { segment: Some(segment), part: Some(0), skip: false }, false)
                .await;
        }
        segment
    }

    /// [`Self::playlist`] for a JavaScript player. `next_part` returns the part that it will request next, if any.
    pub(crate) async fn browser_playlist(
        &self,
        rendition: Rendition,
        mut reload: BlockingReload,
        player: BrowserPlayer,
        next_part: impl Fn() -> Option<u64>,
    ) -> MuxerResponse<Arc<PlaylistTemplate>> {
        if player.needs_two_parts && reload.segment == Some(player.joined) {
            // The player starts near the end of this segment and shows nothing before the next keyframe anyway.
            reload.part = None;
        }
        let next_part = || next_part().filter(|_| !player.needs_two_parts);
        if next_part().is_some()
            && let Some((last, next)) = self.read_state(|state| after_last_part(&state.window, reload))
        {
            // The first append in hls.js starts its worker and can outlast several reloads. Later on, waiting would
            // only delay viewers that fetch their parts from other nodes.
            let is_new = reload.segment <= Some(player.joined.saturating_add(1));
            let requested = async {
                while is_new && next_part() <= Some(last) {
                    tokio::time::sleep(LAST_PART_POLL).await;
                }
            };
            let _ = tokio::time::timeout(LAST_PART_TIMEOUT, requested).await;
            reload = next;
        }
        let answer = self.playlist(rendition, reload, false).await;
        let (MuxerResponse::Here(_), Some(index)) = (&answer, self.index(rendition)) else { return answer };
        if player.needs_two_parts
            && let Some(second) = self.read_state(|state| second_part_of_new_init(&state.window))
        {
            self.playlist(rendition, second, false).await;
        }
        let [full, delta] = self.read_state(|state| state.playlists[index].clone());
        let asked = if reload.skip { delta } else { full.clone() };
        let request = BrowserRequest { joined: player.joined, reload, next_part: next_part() };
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

/// Returns a reload that waits for the second part, if only one part follows a new initialization segment.
fn second_part_of_new_init(window: &Window) -> Option<BlockingReload> {
    let mut newest = window.listed().rev();
    let (open, before) = (newest.next()?, newest.next()?);
    let second = BlockingReload { segment: Some(open.mark.number), part: Some(1), skip: false };
    (open.parts.len() == 1 && open.inits != before.inits).then_some(second)
}
