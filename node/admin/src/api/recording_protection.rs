//! `/v3/recordings/protect`, `unprotect` and `protected`: the intervals whose footage is kept from deletion.
//!
//! The configuration stores the intervals. A segment may also be marked without one: by an event, by hand, or by 0.5.0.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;
use std::time::SystemTime;

use axum::Json;
use axum::extract::{Path, Query, State};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use weft_base::clock::unix_micros;
use weft_config::{Edit, Protection, ProtectionEdit};
use weft_proto::id::PathName;
use weft_recording::archive::{Archive, Gathered, PathInterval, overlap, widened};
use weft_serve::audit::AuditAct;

use super::links::check_note;
use super::openapi::{Routes, Schema, get, post};
use super::recordings::{IntervalQuery, known, time, timestamp};
use super::shapes::Timestamp;
use super::{ApiError, ConfigSource, WriteRequest};

/// A protection ends at most this far ahead, so that a mistyped date cannot fill the disk.
const AHEAD_MICROS_MAX: i64 = 86_400_000_000;

/// An end that is less far ahead means now, by the client's clock.
const CLOCK_SLACK_MICROS: i64 = 10_000_000;

/// Footage of this age may still be on its way to the disk.
const BACKLOG_MICROS_MAX: i64 = weft_recording::BACKLOG_MAX.as_micros() as i64;

/// The most protections that an error names.
const NAMED_MAX: usize = 10;

#[derive(Clone)]
struct ProtectionStore {
    archive: Archive,
    /// Holds the intervals.
    config: Option<Arc<dyn ConfigSource>>,
}

pub(super) fn routes<S>(archive: Archive, config: Option<Arc<dyn ConfigSource>>) -> Routes<S> {
    let [protects, unprotects] = [
        post("/v3/recordings/protect/{*name}", "Protect the footage of an interval from deletion").query(
            "note",
            "string",
            "The reason, in up to 100 characters",
        ),
        post("/v3/recordings/unprotect/{*name}", "End the protection that has exactly this interval"),
    ]
    .map(|operation| {
        let operation = operation.required_query("start", "date-time").required_query("end", "date-time");
        operation.audited_as(AuditAct::Protection).returns(Schema::of::<ProtectionView>())
    });
    let lists = get("/v3/recordings/protected/{*name}", "The protections of a path, with their notes, in pages")
        .query("start", "date-time", "The earliest start, or `next` of the previous page")
        .query("end", "date-time", "Protections start before this time")
        .returns(Schema::of::<ProtectedPageView>());
    Routes::default()
        .route(protects, protect)
        .route(unprotects, unprotect)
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
    /// The number of existing segments that are protected now, or no longer.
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

/// A protected interval, or consecutive segments that are protected without one.
#[derive(Serialize, ToSchema)]
struct ProtectedFootageView {
    start: Timestamp,
    end: Timestamp,
    /// Its note, if it has one.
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
) -> Result<Json<ProtectionView>, ApiError> {
    let archive = &store.archive;
    let path = known(archive, &name).await?;
    let wanted = query.parse(&path)?;
    let interval = wanted.interval();
    let now = unix_micros(SystemTime::now());
    if interval.end > now + AHEAD_MICROS_MAX {
        return Err(ApiError::BadRequest("a protection can end at most a day from now: give an earlier 'end'".into()));
    }
    let others: Vec<_> = store.protections_of(&path).iter().map(Protection::interval).collect();
    // Marks that exist without an interval get one, or they would end with this protection.
    let bare = archive.bare_marks_at(&path, &interval, &others).await?;
    let mut marked = archive.protect(&path, &interval).await?;
    let may_grow = interval.end > now - BACKLOG_MICROS_MAX;
    if marked.found.is_empty() && marked.missing.is_empty() && !may_grow {
        return Err(ApiError::NotFound("nothing is recorded in this interval, so nothing is protected".into()));
    }
    let is_ahead = interval.end > now + CLOCK_SLACK_MICROS;
    let marks_suffice =
        wanted.note.is_empty() && !is_ahead && !others.iter().any(|other| overlap(other, &widened(&interval)));
    let added = bare.iter().map(|stretch| Protection::new(&path, stretch, String::new())).chain([wanted]).collect();
    // This is stored even if some nodes are missing, and labels what the others have marked.
    let stored = store.write(ProtectionEdit::Add(added)).await;
    if let Some(cause) = stored.err().filter(|_| !marks_suffice) {
        let what = "the existing segments are protected, but the interval and its note are not stored";
        return Err(ApiError::Unavailable(format!("{what}: {cause}")));
    }
    if may_grow {
        // The recorders mark their segments from now on, but may have closed one in between.
        marked = archive.protect(&path, &interval).await?;
    }
    require_all(&marked.missing)?;
    if is_ahead
        && let nodes = Vec::from_iter(archive.nodes_that_cannot_protect_ahead(&path).await?)
        && !nodes.is_empty()
    {
        let why = "these nodes do not answer, or run 0.5.0";
        let message = format!("future footage may not be protected, because {why}: {}", nodes.join(", "));
        return Err(ApiError::Unavailable(message));
    }
    Ok(Json(ProtectionView { segments: marked.found.len() }))
}

async fn unprotect(
    State(store): State<ProtectionStore>,
    Path(name): Path<String>,
    Query(query): Query<ProtectionQuery>,
) -> Result<Json<ProtectionView>, ApiError> {
    let archive = &store.archive;
    let path = known(archive, &name).await?;
    let interval = query.parse(&path)?.interval();
    let mut ended = store.protections_of(&path);
    ended.retain(|protection| overlap(&protection.interval(), &interval));
    if !ended.is_empty() && ended.iter().all(|protection| protection.interval() != interval) {
        return Err(no_such_protection(&ended));
    }
    ended.retain(|protection| protection.interval() == interval);
    let others = store.protections().into_iter().filter(|protection| !ended.contains(protection));
    let mut kept: Vec<_> = others.filter_map(|protection| path_interval(&protection)).collect();
    if !ended.is_empty() {
        kept.extend(archive.protected_events_at(&path, &interval).await);
    }
    // The interval stays until all marks are gone, so that the request can be repeated.
    let Gathered { found, missing } = archive.unprotect(&path, &interval, &kept).await?;
    require_all(&missing)?;
    if !ended.is_empty() {
        let failed = |cause| format!("the segments are no longer protected, but the interval is still stored: {cause}");
        store.write(ProtectionEdit::Remove(ended)).await.map_err(|cause| ApiError::Unavailable(failed(cause)))?;
        if interval.end > unix_micros(SystemTime::now()) - BACKLOG_MICROS_MAX {
            // A recorder may have marked another segment in between.
            require_all(&archive.unprotect(&path, &interval, &kept).await?.missing)?;
        }
    }
    Ok(Json(ProtectionView { segments: found.len() }))
}

async fn list(
    State(store): State<ProtectionStore>,
    Path(name): Path<String>,
    Query(interval): Query<IntervalQuery>,
) -> Result<Json<ProtectedPageView>, ApiError> {
    let path = known(&store.archive, &name).await?;
    let starts = interval.parse()?;
    let protections = store.protections_of(&path);
    let intervals: Vec<_> = protections.iter().map(Protection::interval).collect();
    let Gathered { found: (bare, next), missing } = store.archive.bare_marks(&path, starts.clone(), &intervals).await?;
    let in_page = starts.start..next.unwrap_or(starts.end);
    let stored = intervals.into_iter().zip(protections).filter(|(interval, _)| in_page.contains(&interval.start));
    let mut rows: Vec<_> = stored.map(|(interval, protection)| (interval, protection.note)).collect();
    rows.extend(bare.into_iter().map(|stretch| (stretch, String::new())));
    rows.sort_by_key(|(interval, _)| interval.start);
    Ok(Json(ProtectedPageView {
        items: rows.into_iter().map(|(interval, note)| ProtectedFootageView::new(&interval, note)).collect(),
        next: next.map(timestamp),
        missing_nodes: Vec::from_iter(missing),
    }))
}

fn require_all(missing: &BTreeSet<String>) -> Result<(), ApiError> {
    if missing.is_empty() {
        return Ok(());
    }
    Err(ApiError::Unavailable(format!(
        "not done on nodes that do not answer or cannot change their files; repeat the request later: {}",
        Vec::from_iter(missing.iter().cloned()).join(", ")
    )))
}

fn no_such_protection(overlapping: &[Protection]) -> ApiError {
    let describe = |Protection { start, end, note, .. }: &Protection| {
        if note.is_empty() { format!("{start} to {end}") } else { format!("{start} to {end} ({note})") }
    };
    let named: Vec<_> = overlapping.iter().take(NAMED_MAX).map(describe).collect();
    ApiError::Conflict(format!("no protection has exactly this interval; these overlap it: {}", named.join(", ")))
}

fn path_interval(protection: &Protection) -> Option<PathInterval> {
    Some((PathName::new(&protection.path).ok()?, protection.interval()))
}

impl ProtectionQuery {
    /// The result has whole milliseconds, as a stored protection does.
    fn parse(self, path: &PathName) -> Result<Protection, ApiError> {
        let interval = time("start", &self.start)?..time("end", &self.end)?;
        if interval.is_empty() {
            return Err(ApiError::BadRequest("'end' must be later than 'start'".into()));
        }
        check_note(&self.note).map_err(ApiError::BadRequest)?;
        Ok(Protection::new(path, &(interval.start..interval.end.max(interval.start + 1000)), self.note))
    }
}

impl ProtectionStore {
    fn protections(&self) -> Vec<Protection> {
        self.config.iter().flat_map(|config| config.in_force().records.protections.clone()).collect()
    }

    /// The protections of a camera's footage, under any of its names.
    fn protections_of(&self, path: &PathName) -> Vec<Protection> {
        let mut all = self.protections();
        let concerns = self.archive.protection_filter(path);
        all.retain(|protection| path_interval(protection).is_some_and(|protection| concerns(&protection)));
        all
    }

    async fn write(&self, edit: ProtectionEdit) -> Result<(), String> {
        let config = self.config.as_ref().ok_or("this node stores none")?;
        config.write(Edit::Protection(edit), WriteRequest::default()).await.map(drop).map_err(|error| error.to_string())
    }
}

impl ProtectedFootageView {
    fn new(&Range { start, end }: &Range<i64>, note: String) -> Self {
        let note = (!note.is_empty()).then(|| ClipNoteView { start: timestamp(start), end: timestamp(end), note });
        Self { start: timestamp(start), end: timestamp(end), notes: Vec::from_iter(note) }
    }
}
