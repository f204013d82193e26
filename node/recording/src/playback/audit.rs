//! Describes a request for footage to the audit trail.

use weft_serve::audit::{AuditAct, AuditEvent};
use weft_serve::auth::Action;
use weft_serve::session::permit::Permit;

use super::query::{self, DownloadFormat};
use super::request::PlaybackRequest;
use super::timeline::date;

/// The timeline's previews are clips of this length. They count as playback.
const PREVIEW_MICROS: i64 = 200_000;

/// Returns `None` for a request of `/get` that can return no footage.
pub(super) fn event(request: &PlaybackRequest, permit: &Permit) -> Option<AuditEvent> {
    if request.is_head() {
        return None;
    }
    let interval = query::playlist_interval(request.query()).ok()?;
    let micros = interval.end.saturating_sub(interval.start);
    let is_export =
        query::download_format(request.query()).ok()? != DownloadFormat::Playlist && micros > PREVIEW_MICROS;
    let act = if is_export { AuditAct::Export } else { AuditAct::Use(Action::Playback) };
    let mut event = AuditEvent::new(act, &permit.user, Some(request.client().ip()), permit.path.as_str());
    let start = date(interval.start);
    event.detail = if is_export { format!("{} s from {start}", micros as f64 / 1e6) } else { format!("from {start}") };
    // A player requests many intervals, and a download may request many ranges of one.
    event.set_series(is_export.then_some(interval));
    Some(event)
}
