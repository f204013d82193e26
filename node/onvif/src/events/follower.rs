//! Turns the events of one path into its clips, its webhooks and its status.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use serde_json::{Map, Value, json};
use tokio::time::Instant;
use tracing::{debug, info, warn};
use url::Url;
use uuid::Uuid;
use weft_base::clock::rfc3339;
use weft_proto::id::PathName;
use weft_proto::onvif::tracker::{EventChange, EventFilter, EventPhase};
use weft_serve::camera::{CameraEventState, CameraEvents, CameraLabel, ClipCause, WorkingEvents};
use weft_serve::pull::{PullContext, SourceStatus, host_and_port};
use weft_serve::session::Services;

/// While an event lasts, its clip is extended this often, to twice as far ahead.
const CLIP_STEP: Duration = Duration::from_secs(5);

/// A path that is connected, and wants events.
pub(crate) struct EventFollower {
    pub(super) filter: EventFilter,
    services: Arc<Services>,
    path: PathName,
    source: Arc<SourceStatus>,
    status: CameraEvents,
    history_entry: WorkingEvents,
    /// `onvifRecordFallback`.
    may_fall_back: bool,
    /// When the clip was last extended.
    extended_at: Option<Instant>,
    /// The latest event of each kind, and when it began.
    labelled: HashMap<&'static str, (CameraLabel, Instant)>,
}

impl EventFollower {
    pub(crate) fn new(services: Arc<Services>, pull: &PullContext, device: &Url, filter: EventFilter) -> Self {
        Self {
            filter,
            services,
            path: pull.path.clone(),
            source: pull.record.clone(),
            status: CameraEvents::default(),
            history_entry: WorkingEvents { path: pull.path.to_string(), address: host_and_port(device.as_str()) },
            may_fall_back: pull.config.protocol_keys.bool("onvifRecordFallback"),
            extended_at: None,
            labelled: HashMap::new(),
        }
    }

    /// Passes an event on, if the path wants it.
    pub(super) fn report(&mut self, change: &EventChange) {
        if !self.filter.accepts(change) {
            return;
        }
        let EventChange { kind, phase, notification } = change;
        let phase_name = match phase {
            EventPhase::Start => "start",
            EventPhase::End => "end",
            EventPhase::Momentary => "instant",
        };
        debug!(path = %self.path, kind, phase = phase_name, topic = notification.topic, "camera event");
        let map = |items: &[(String, String)]| {
            Map::from_iter(items.iter().map(|(name, value)| (name.clone(), Value::from(&**value))))
        };
        self.services.hooks.camera_event(&json!({
            "path": self.path.as_str(),
            "kind": kind,
            "phase": phase_name,
            "topic": notification.topic,
            "source": map(&notification.source),
            "data": map(&notification.data),
        }));
        if *phase != EventPhase::End {
            self.status.last_event_time = Some(rfc3339(SystemTime::now()));
            self.extend_clip();
        }
        if self.wants_clips() {
            self.label(kind, *phase);
        }
    }

    /// Stores an event with its kind as the label. It lasts as long as a first clip, unless its end comes later.
    fn label(&mut self, kind: &'static str, phase: EventPhase) {
        let first_length = CLIP_STEP * 2;
        let latest = self.labelled.get(kind).map(|(label, begun)| (*label, begun.elapsed()));
        let cameras = &self.services.cameras;
        if phase == EventPhase::End {
            if let Some((label, length)) = latest.filter(|(_, length)| *length > first_length) {
                cameras.record_clip(&self.path, ClipCause::Label(CameraLabel { has_ended: true, ..label }), length);
                self.labelled.remove(kind);
            }
            return;
        }
        // Some cameras repeat a detection each second, which would use up the events of a day.
        if latest.is_some_and(|(_, age)| age < first_length) {
            return;
        }
        let label =
            CameraLabel { id: Uuid::new_v4(), kind, date: self.services.fabric.clock().wall(), has_ended: false };
        cameras.record_clip(&self.path, ClipCause::Label(label), first_length);
        self.labelled.insert(kind, (label, Instant::now()));
    }

    /// A path without a pre-roll has not asked for clips. One that is always recorded gets a mark on its timeline.
    fn wants_clips(&self) -> bool {
        self.services.config.load().paths.record(&self.path).is_some_and(|(_, it)| it.enabled || !it.pre_roll.is_zero())
    }

    pub(super) fn extend_clip(&mut self) {
        if self.wants_clips() && self.extended_at.is_none_or(|at| at.elapsed() >= CLIP_STEP) {
            self.extended_at = Some(Instant::now());
            self.services.cameras.record_clip(&self.path, ClipCause::Event, CLIP_STEP * 2);
        }
    }

    /// Publishes the state of the subscription, and keeps the path recording while that is down.
    pub(super) fn update(&mut self, state: CameraEventState, error: Option<&str>) {
        let path = &self.path;
        let cameras = &self.services.cameras;
        let config = self.services.config.load();
        let needs_events = config.paths.record(path).is_some_and(|(_, it)| !it.enabled && !it.pre_roll.is_zero());
        let falls_back =
            state.is_down() && needs_events && self.may_fall_back && cameras.history.inherit(&self.history_entry);
        if falls_back {
            cameras.record_clip(path, ClipCause::Fallback, CLIP_STEP);
        }
        if state != self.status.state {
            if state == CameraEventState::Subscribed {
                cameras.history.add(&self.history_entry);
            }
            match error {
                // Many cameras have no events, and nothing depends on them.
                Some(_) if state == CameraEventState::Unsupported && !needs_events => {}
                Some(reason) => {
                    let next = if falls_back {
                        "the path is recorded all the time meanwhile"
                    } else {
                        "`onvifEvents: []` stops the attempts"
                    };
                    warn!(%path, "the camera's events cannot be read: {reason}; {next}");
                }
                None if self.status.state.is_down() => info!(%path, "the camera's events are read again"),
                None => {}
            }
        }
        self.status.state = state;
        self.status.error = error.map(str::to_owned);
        self.status.recording_fallback = falls_back;
        self.source.set_events(Some(self.status.clone()));
    }
}

impl Drop for EventFollower {
    fn drop(&mut self) {
        self.source.set_events(None);
    }
}
