//! Answers a request for the multivariant playlist with `?frames=key`.

use std::rc::Rc;

use weft_proto::hls::Rendition;

use super::request::{made, open};
use super::respond::{HttpError, HttpResponse};
use super::server::LocalServer;
use super::viewer::HlsViewer;

/// Returns a playlist whose only variant has the keyframes of the viewer's path.
pub(super) async fn multivariant(
    local_server: &Rc<LocalServer>,
    viewer: &HlsViewer,
) -> Result<HttpResponse, HttpError> {
    if viewer.target.rendition.as_ref().is_some_and(|rendition| rendition.track > 0) {
        return Err(HttpError::Bad("HLS has `frames=key` only for the first video track of a path".into()));
    }
    let muxer = open(local_server, &viewer.muxer_key(&local_server.server, Rendition::Keyframes)?).await?;
    let playlist = made(muxer.multivariant(false).await)?;
    Ok(viewer.playlist(&muxer, &playlist, viewer.playlist_cache()))
}
