//! `/v3/recordings/protect`, `unprotect` and `protected`: footage that is kept from deletion, and the notes on it.

use std::ops::Range;
use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, Query, State};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use weft_config::{ClipNote, ClipNoteEdit, Edit};
use weft_proto::id::PathName;
use weft_recording::archive::{Archive, ArchiveScope, Gathered};
use weft_serve::audit::AuditAct;

use super::links::check_note;
use super::openapi::{Routes, Schema, get, post};
use super::recordings::{IntervalQuery, SEGMENTS_PER_PAGE, known, time, timestamp};
use super::shapes::Timestamp;
use super::{ApiError, ConfigSource, WriteRequest};

/// Protected segments with a shorter gap between them are listed as one interval.
const GAP_MICROS_MAX: i64 = 2_000_000;

/// A segment is at most a day long.
const SEGMENT_MICROS_MAX: i64 = 86_400_000_000;

#[derive(Clone)]
struct ProtectionStore {
    archive: Archive,
    /// Holds the notes.
    config: Option<Arc<dyn ConfigSource>>,
}

pub(super) fn routes<S>(archive: Archive, config: Option<Arc<dyn ConfigSource>>) -> Routes<S> {
    let [protects, unprotects] =
        [
            post("/v3/recordings/protect/{*name}", "Protect the segments that overlap an interval from deletion")
                .query("note", "string", "The reason, in up to 100 characters"),
            post("/v3/recordings/unprotect/{*name}", "End the protection of the segments that overlap an interval"),
        ]
        .map(|operation| {
            let operation = operation.required_query("start", "date-time").required_query("end", "date-time");
            operation.audited_as(AuditAct::Protection).returns(Schema::of::<ProtectionView>())
        });
    let lists = get("/v3/recordings/protected/{*name}", "The protected footage of a path, with its notes, in pages")
        .query("start", "date-time", "The earliest start of a segment, or `next` of the previous page")
        .query("end", "date-time", "Segments start before this time")
        .returns(Schema::of::<ProtectedPageView>());
    Routes::default()
        .route(protects, |store, name, query| protect(store, name, query, true))
        .route(unprotects, |store, name, query| protect(store, name, query, false))
        .route(lists, list)
        .with_state(ProtectionStore { archive, config })
}

#[derive(Deserialize)]
struct ProtectionQuery {
    start: String,
    end: String,
    #[serde(default)]
    note: String,
}

#[derive(Serialize, ToSchema)]
struct ProtectionView {
    /// The number of segments that overlap the interval.
    segments: usize,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct ProtectedPageView {
    /// A page covers 1000 segments, so it may be empty although more follow.
    items: Vec<ProtectedFootageView>,
    /// The `start` of the next page; null on the last one.
    next: Option<Timestamp>,
    /// The nodes that did not answer.
    missing_nodes: Vec<String>,
}

/// Consecutive protected segments.
#[derive(Serialize, ToSchema)]
struct ProtectedFootageView {
    start: Timestamp,
    end: Timestamp,
    notes: Vec<ClipNoteView>,
}

/// A note, with the interval that was asked to be protected.
#[derive(Serialize, ToSchema)]
struct ClipNoteView {
    start: Timestamp,
    end: Timestamp,
    note: String,
}

async fn protect(
    State(store): State<ProtectionStore>,
    Path(name): Path<String>,
    Query(query): Query<ProtectionQuery>,
    is_protected: bool,
) -> Result<Json<ProtectionView>, ApiError> {
    let path = known(&store.archive, &name).await?;
    let interval = time("start", &query.start)?..time("end", &query.end)?;
    if interval.is_empty() {
        return Err(ApiError::BadRequest("'end' must be later than 'start'".into()));
    }
    check_note(&query.note).map_err(ApiError::BadRequest)?;
    let Gathered { found, missing } = store.archive.protect(&path, interval.clone(), is_protected).await?;
    // The note also labels a protection that has reached only some nodes.
    if is_protected && !found.is_empty() && !query.note.is_empty() {
        store.write(ClipNoteEdit::Set(Box::new(ClipNote::new(&path, &interval, query.note)))).await?;
    }
    if !missing.is_empty() {
        return Err(ApiError::Unavailable(format!(
            "not done on nodes that do not answer or cannot change their files; repeat the request later: {}",
            Vec::from_iter(missing).join(", ")
        )));
    }
    if !is_protected {
        store.remove_ended_notes(&path, &widened(&interval)).await?;
    }
    Ok(Json(ProtectionView { segments: found.len() }))
}

async fn list(
    State(store): State<ProtectionStore>,
    Path(name): Path<String>,
    Query(interval): Query<IntervalQuery>,
) -> Result<Json<ProtectedPageView>, ApiError> {
    let path = known(&store.archive, &name).await?;
    let Gathered { found: (intervals, next), missing } = store.protected(&path, interval.parse()?).await?;
    let notes = store.notes(&path);
    let items = intervals.iter().map(|interval| ProtectedFootageView {
        start: timestamp(interval.start),
        end: timestamp(interval.end),
        notes: notes.iter().filter(|note| note.overlaps(interval)).map(ClipNoteView::of).collect(),
    });
    Ok(Json(ProtectedPageView {
        items: items.collect(),
        next: next.map(timestamp),
        missing_nodes: Vec::from_iter(missing),
    }))
}

/// The interval that contains every segment which overlaps this one.
const fn widened(interval: &Range<i64>) -> Range<i64> {
    interval.start.saturating_sub(SEGMENT_MICROS_MAX)..interval.end.saturating_add(SEGMENT_MICROS_MAX)
}

impl ProtectionStore {
    /// The protected intervals in one page of segments, and the start of the next page.
    async fn protected(
        &self,
        path: &PathName,
        starts: Range<i64>,
    ) -> Result<Gathered<(Vec<Range<i64>>, Option<i64>)>, ApiError> {
        let Gathered { found, missing } =
            self.archive.list(ArchiveScope::Cluster, path, starts, SEGMENTS_PER_PAGE).await?;
        let mut intervals: Vec<Range<i64>> = Vec::new();
        let mut follows_protected = false;
        for (segment, _) in &found.segments {
            let start = segment.start_micros;
            // A file that cannot be read has no duration, but must be listed too.
            let end = start.saturating_add(segment.duration_micros.unwrap_or(GAP_MICROS_MAX));
            match intervals.last_mut() {
                _ if !segment.is_protected => {}
                Some(last) if follows_protected && start.saturating_sub(last.end) < GAP_MICROS_MAX => {
                    last.end = last.end.max(end);
                }
                _ => intervals.push(start..end),
            }
            follows_protected = segment.is_protected;
        }
        Ok(Gathered { found: (intervals, found.next), missing })
    }

    fn notes(&self, path: &PathName) -> Vec<ClipNote> {
        let all = self.config.iter().flat_map(|config| config.in_force().records.notes.clone());
        all.filter(|note| note.path == path.as_str()).collect()
    }

    /// Removes the notes in an interval that are known to have no protected footage left.
    async fn remove_ended_notes(&self, path: &PathName, interval: &Range<i64>) -> Result<(), ApiError> {
        let mut ended = self.notes(path);
        ended.retain(|note| note.overlaps(interval));
        let mut cursor = ended.iter().map(|note| widened(&note.interval()).start).min();
        let end = ended.iter().map(|note| note.interval().end).max().unwrap_or_default();
        while let Some(start) = cursor {
            let Gathered { found: (intervals, next), missing } = self.protected(path, start..end).await?;
            ended.retain(|note| missing.is_empty() && !intervals.iter().any(|interval| note.overlaps(interval)));
            cursor = next;
        }
        if ended.is_empty() { Ok(()) } else { self.write(ClipNoteEdit::Remove(ended)).await }
    }

    async fn write(&self, edit: ClipNoteEdit) -> Result<(), ApiError> {
        let failed =
            |cause: String| ApiError::Unavailable(format!("the protection is changed, but its note is not: {cause}"));
        let config = self.config.as_ref().ok_or_else(|| failed("this node stores none".into()))?;
        config.write(Edit::ClipNote(edit), WriteRequest::default()).await.map_err(|error| failed(error.to_string()))?;
        Ok(())
    }
}

impl ClipNoteView {
    fn of(note: &ClipNote) -> Self {
        let Range { start, end } = note.interval();
        Self { start: timestamp(start), end: timestamp(end), note: note.note.clone() }
    }
}
