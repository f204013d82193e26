//! Describes a request for footage to the audit trail.

use weft_serve::audit::{AuditAct, AuditEvent};
use weft_serve::session::permit::Permit;

use super::query::{self, DownloadFormat};
use super::request::PlaybackRequest;
use super::timeline::date;

/// The timeline's previews are clips of this length. They count as playback.
const PREVIEW_MICROS: i64 = 200_000;

/// A playlist's URLs can be passed on, or reach another node.
pub(super) fn chunk_event(request: &PlaybackRequest, permit: &Permit) -> AuditEvent {
    let mut event =
        AuditEvent::new(AuditAct::Use(request.action), &permit.user, Some(request.client().ip()), permit.path.as_str());
    event.set_series(());
    event
}

/// Returns `None` for a request of `/get` that can return no footage.
pub(super) fn event(request: &PlaybackRequest, permit: &Permit) -> Option<AuditEvent> {
    if request.is_head() {
        return None;
    }
    let interval = query::playlist_interval(request.query()).ok()?;
    let micros = interval.end.saturating_sub(interval.start);
    let is_export =
        query::download_format(request.query()).ok()? != DownloadFormat::Playlist && micros > PREVIEW_MICROS;
    let mut event = chunk_event(request, permit);
    event.detail = format!("from {}", date(interval.start));
    if is_export {
        event.act = AuditAct::Export;
        event.detail = format!("{} s {}", micros as f64 / 1e6, event.detail);
        // A download may request many ranges.
        event.set_series(interval);
    }
    Some(event)
}
