//! When script players in browsers get their playlists. What these list is decided by `weft_proto::hls::browser_playlist`.

use std::sync::Arc;
use std::time::Duration;

use weft_proto::hls::{
    BlockingReload, BrowserRequest, PlaylistEdge, PlaylistTemplate, Rendition, Window, browser_playlist,
};

use super::{Muxer, MuxerResponse};

/// How long a new player may take to request a segment's last part. hls.js gives a reload up after 800 ms.
const LAST_PART_WITHIN: Duration = Duration::from_millis(650);

/// How often that is checked. Only a viewer's first two segments wait so.
const LAST_PART_POLL: Duration = Duration::from_millis(25);

/// A script player, as its request shows it.
#[derive(Clone, Copy, Debug)]
pub struct BrowserPlayer {
    /// What [`Muxer::join`] told it.
    pub joined: u64,
    /// video.js 8 appends a new initialisation segment again before each part, until one reload brings it two parts. Each time the
    /// browser drops the video up to the next keyframe.
    pub needs_two_parts: bool,
}

impl Muxer {
    /// The number of the open segment, once that has a part: a player of whole segments has only that much in reserve.
    pub async fn join(&self) -> u64 {
        let PlaylistEdge { segment, .. } = self.look(|state| state.window.live_edge());
        if let Some(rendition) = self.renditions().first() {
            self.playlist(*rendition, BlockingReload { segment: Some(segment), part: Some(0), skip: false }, false)
                .await;
        }
        segment
    }

    /// [`Self::playlist`] for a script player. `next_part` tells which part it will request next, if it plays parts.
    pub async fn browser_playlist(
        &self,
        rendition: Rendition,
        mut reload: BlockingReload,
        player: BrowserPlayer,
        next_part: impl Fn() -> Option<u64>,
    ) -> MuxerResponse<Arc<PlaylistTemplate>> {
        if player.needs_two_parts && reload.segment == Some(player.joined) {
            // It starts near the end of this segment, and shows nothing before the next keyframe anyway.
            reload.part = None;
        }
        let next_part = || next_part().filter(|_| !player.needs_two_parts);
        if next_part().is_some()
            && let Some((last, next)) = self.look(|state| after_last_part(&state.window, reload))
        {
            // The first append of hls.js starts its worker, and can outlast several reloads. Later the wait would only delay viewers
            // who request their parts from other nodes.
            let is_new = reload.segment <= Some(player.joined.saturating_add(1));
            let requested = async {
                while is_new && next_part() <= Some(last) {
                    tokio::time::sleep(LAST_PART_POLL).await;
                }
            };
            let _ = tokio::time::timeout(LAST_PART_WITHIN, requested).await;
            reload = next;
        }
        let answer = self.playlist(rendition, reload, false).await;
        let (MuxerResponse::Here(_), Some(index)) = (&answer, self.index(rendition)) else { return answer };
        if player.needs_two_parts
            && let Some(second) = self.look(|state| second_part_of_new_init(&state.window))
        {
            self.playlist(rendition, second, false).await;
        }
        let [full, delta] = self.look(|state| state.playlists[index].clone());
        let asked = if reload.skip { delta } else { full.clone() };
        let request = BrowserRequest { joined: player.joined, reload, next_part: next_part() };
        MuxerResponse::Here(browser_playlist(&full, &asked, request).map_or(asked, Arc::new))
    }
}

/// A reload for a part after a segment's last waits for the first of the next one (RFC 8216bis section 6.2.5.2). Returns the
/// number of that last part, too.
fn after_last_part(window: &Window, reload: BlockingReload) -> Option<(u64, BlockingReload)> {
    let segment = window.segment(reload.segment?)?;
    let next = BlockingReload { segment: Some(segment.mark.number + 1), part: Some(0), ..reload };
    (reload.part? as usize >= segment.parts.len()).then_some((segment.parts.last()?.mark.number, next))
}

/// What to wait for while only one part with a new initialisation segment is listed.
fn second_part_of_new_init(window: &Window) -> Option<BlockingReload> {
    let mut newest = window.listed().rev();
    let (open, before) = (newest.next()?, newest.next()?);
    let second = BlockingReload { segment: Some(open.mark.number), part: Some(1), skip: false };
    (open.parts.len() == 1 && open.inits != before.inits).then_some(second)
}
