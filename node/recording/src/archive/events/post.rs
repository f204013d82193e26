//! Starts and stops events. The recorders merge all of a path's into one clip, but each with a label is stored by itself.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use serde_json::json;
use tracing::warn;
use uuid::Uuid;
use weft_base::query::{Caller, Callers, PeerQuery};
use weft_cluster::ownership::State;
use weft_config::webhooks::LABELLED_EVENT;
use weft_proto::id::PathName;
use weft_proto::wire::recording::{EventCommand, EventStart};
use weft_serve::camera::CameraLabel;

use super::view::EventView;
use crate::archive::{Archive, ArchiveError, Gathered};
use crate::holder::HolderResult;
use crate::limits::{EVENT_PAGE_MAX, EVENTS_PER_DAY_MAX, RECORDING_EVENT_MAX};
use crate::local::{EventLabel, EventPosition, EventSearch, StoredEvent};
use crate::write::lead_of;

const AGE_MICROS_MAX: i64 = RECORDING_EVENT_MAX.as_micros() as i64;
const LEAD_MICROS_MAX: i64 = 5_000_000;

/// An event that ended longer ago than this and the pre-roll has nothing left to record.
const RECENT_FOR: Duration = Duration::from_secs(60);

/// An event without a label extends a running one only if that is among this many newest, so that a start stays cheap.
const EXTENDED_EVENTS_MAX: usize = 100;

/// The request for an event with a label.
#[derive(Debug)]
pub struct LabelledStart {
    /// It must have no [mistake](EventLabel::mistake).
    pub label: EventLabel,
    /// In Unix microseconds; `None` is now.
    pub date: Option<i64>,
    /// Its clip, relative to that date.
    pub clip: EventStart,
}

/// The result of a request that starts or stops an event.
#[derive(Debug)]
pub struct EventOutcome {
    /// `None` for a stop, and if no node could store an event without a label.
    pub id: Option<Uuid>,
    /// In Unix microseconds.
    pub clip: Range<i64>,
    /// Whether the clip is protected from deletion.
    pub is_protected: bool,
    /// The label of the node that records it.
    pub node: Option<String>,
    /// The labels of the nodes that did not answer.
    pub missing: BTreeSet<String>,
}

/// The reason why an event with a label was not taken.
#[derive(Debug, thiserror::Error)]
pub enum EventError {
    /// Its date is out of bounds.
    #[error("`date` must be at most a day back and 5 s ahead, and not from a time when another camera had this name")]
    BadDate,
    /// Its day is full.
    #[error("the clip is recorded, but its label is not stored: a path takes {EVENTS_PER_DAY_MAX} events a day")]
    TooMany,
    /// The nodes have failed.
    #[error(transparent)]
    Archive(#[from] ArchiveError),
}

/// Stores an event under a name. The response is `false` if its day is full.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct StoreEvent {
    name: String,
    event: StoredEvent,
}

impl PeerQuery for StoreEvent {
    const NAME: &str = "storeEvent";
    const CALLERS: Callers = Callers::Any;
    type Response = bool;

    fn permits(&self, caller: &Caller, state: &State) -> bool {
        caller.is_among(Callers::Trusted) || caller.owns(state, &self.name)
    }
}

impl Archive {
    /// Starts an event without a label, or extends the running one.
    pub async fn start_event(&self, path: &PathName, start: EventStart) -> HolderResult<Option<EventOutcome>> {
        let date = self.now_micros();
        let running = self
            .running_events_of(path, date, EXTENDED_EVENTS_MAX)
            .await
            .into_iter()
            .find(|it| it.event.label.is_none());
        let Some(mut outcome) = self.command_event(path, EventCommand::Start(start)).await? else { return Ok(None) };
        let clip = outcome.clip.clone();
        let query = match running {
            Some(StoreEvent { name, event }) => StoreEvent { name, event: event.with_clip(clip) },
            None => {
                let event = StoredEvent { id: Uuid::new_v4(), date, clip, version: 0, label: None };
                StoreEvent { name: path.to_string(), event }
            }
        };
        // The clip is being recorded, which is what such a caller wants.
        match self.store_event(&query).await {
            Ok(_) => outcome.id = Some(query.event.id),
            Err(error) => warn!(%path, "an event is recorded, but searches will not find it: {error}"),
        }
        Ok(Some(outcome))
    }

    /// Adds an event with a label, and records its clip as far as that is still possible.
    pub async fn start_labelled_event(
        &self,
        path: &PathName,
        start: LabelledStart,
    ) -> Result<EventOutcome, EventError> {
        let now = self.now_micros();
        let date = start.date.unwrap_or(now);
        if !(now - AGE_MICROS_MAX..=now + LEAD_MICROS_MAX).contains(&date) {
            return Err(EventError::BadDate);
        }
        let name = self.names_at(path, date).into_iter().next().ok_or(EventError::BadDate)?;
        let clip = self.clip_around(path, date, &start.clip);
        let is_protected = start.clip.is_protected;
        let mut outcome =
            EventOutcome { id: None, clip: clip.clone(), is_protected, node: None, missing: BTreeSet::new() };
        let reach = RECENT_FOR.max(self.config().record(path).pre_roll);
        if clip.end >= now - reach.as_micros() as i64 {
            let before_micros = Some((now - clip.start).max(0).cast_unsigned());
            let after_micros = (clip.end - now).max(0).cast_unsigned();
            let command = EventCommand::Start(EventStart { before_micros, after_micros, is_protected });
            if let Some(recorded) = self.command_event(path, command).await? {
                outcome = EventOutcome { clip: clip.clone(), ..recorded };
            }
        } else if is_protected {
            outcome.missing = self.protect(path, &clip).await?.missing;
        }
        let event = StoredEvent { id: Uuid::new_v4(), date, clip, version: 0, label: Some(start.label) };
        outcome.id = Some(event.id);
        outcome.missing.extend(self.announce_event(path, &StoreEvent { name: name.to_string(), event }).await?);
        Ok(outcome)
    }

    /// Ends a path's clip, and with it all events that are running. Returns `None` if there is no clip.
    pub async fn stop_events(&self, path: &PathName) -> HolderResult<Option<EventOutcome>> {
        let outcome = self.command_event(path, EventCommand::Stop).await?;
        let now = self.now_micros();
        let stop = async |StoreEvent { name, event }| {
            let clip = event.clip.start..now.max(event.date);
            if let Err(error) = self.store_event(&StoreEvent { name, event: event.with_clip(clip) }).await {
                warn!(%path, "an event is stopped, but searches show its earlier end: {error}");
            }
        };
        join_all(self.running_events_of(path, now, usize::MAX).await.into_iter().map(stop)).await;
        Ok(outcome)
    }

    /// Stores what a camera of this node has detected, for `length` from its date. The camera extends the clip by itself.
    pub async fn label_camera_event(
        &self,
        path: &PathName,
        CameraLabel { id, kind, date, has_ended }: CameraLabel,
        length: Duration,
    ) -> Result<(), EventError> {
        let date = date.unix_micros();
        let request = EventStart { before_micros: None, after_micros: length.as_micros() as u64, is_protected: false };
        let label = Some(EventLabel { name: kind.to_owned(), score: None, data: None });
        let event =
            StoredEvent { id, date, clip: self.clip_around(path, date, &request), version: has_ended.into(), label };
        self.announce_event(path, &StoreEvent { name: path.to_string(), event }).await.map(drop)
    }

    pub(super) async fn answer_store(&self, StoreEvent { name, event }: StoreEvent) -> HolderResult<bool> {
        // An edge is not trusted, and must not fill the disk with the files of arbitrary days.
        let is_dated = event.date.abs_diff(self.now_micros()) <= 2 * AGE_MICROS_MAX.unsigned_abs();
        let is_valid = is_dated && event.label.as_ref().is_none_or(|label| label.mistake().is_none());
        match PathName::new(&name) {
            Ok(name) if is_valid => self.in_store(move |store| store.add(&name, &event)).await,
            _ => Err(ArchiveError::Failed("the event is out of bounds".into())),
        }
    }

    async fn command_event(&self, path: &PathName, command: EventCommand) -> HolderResult<Option<EventOutcome>> {
        let Gathered { found, missing } = self.event(path, command).await?;
        Ok(found.map(|(status, node)| EventOutcome {
            id: None,
            clip: status.dates,
            is_protected: status.is_protected,
            node: status.is_recording.then_some(node),
            missing,
        }))
    }

    fn clip_around(&self, path: &PathName, date: i64, request: &EventStart) -> Range<i64> {
        let before = lead_of(request, self.config().record(path));
        date - before.as_micros() as i64..date.saturating_add_unsigned(request.after_micros)
    }

    /// Stores an event with a label, and tells the webhooks if it is new.
    async fn announce_event(&self, path: &PathName, query: &StoreEvent) -> Result<BTreeSet<String>, EventError> {
        let missing = self.store_event(query).await?;
        if query.event.version == 0 {
            let view = EventView::new(&self.config(), path, query.event.clone(), "");
            self.hooks.send_event(LABELLED_EVENT, &json!(view));
        }
        Ok(missing)
    }

    /// Succeeds if any node has stored it, and returns the labels of those that did not answer. They fetch it later.
    async fn store_event(&self, query: &StoreEvent) -> Result<BTreeSet<String>, EventError> {
        let answers = self.query_nodes(&self.core_nodes(), query, || self.answer_store(query.clone())).await?;
        if answers.found.is_empty() {
            return Err(ArchiveError::NoAnswer.into());
        }
        let is_stored = answers.found.iter().any(|(_, is_stored)| *is_stored);
        if is_stored { Ok(answers.missing) } else { Err(EventError::TooMany) }
    }

    /// The events of a camera that last beyond a date, among the `depth` newest that this node knows. Newest first.
    async fn running_events_of(&self, path: &PathName, date: i64, depth: usize) -> Vec<StoreEvent> {
        let sources = self.event_sources(path, &(date - 2 * AGE_MICROS_MAX..i64::MAX));
        let limit = depth.min(EVENT_PAGE_MAX);
        let mut search = EventSearch { sources, labels: Vec::new(), before: EventPosition::END, limit };
        let running = self.in_store(move |store| {
            let mut running = Vec::new();
            for _ in 0..depth.div_ceil(limit) {
                let page = store.search(&search)?;
                running.extend(page.events.into_iter().filter(|(_, event)| event.clip.end > date));
                let Some(rest) = page.rest else { break };
                search.before = rest;
            }
            Ok(running)
        });
        running.await.unwrap_or_default().into_iter().map(|(name, event)| StoreEvent { name, event }).collect()
    }
}
