//! Turns a camera's notifications into events that start and end once, however often the camera repeats or omits them.

use core::time::Duration;
use std::collections::BTreeMap;

use super::events::Notification;
use crate::limits::CAMERA_EVENTS_MAX;
use crate::time::Now;

/// An event ends this long after its last notification: if the camera has ever reported its end, and if not.
const LOST_END_TIMEOUT: Duration = Duration::from_secs(300);
const NO_END_TIMEOUT: Duration = Duration::from_secs(30);

/// An event without a duration is reported at most this often.
const REPEAT_INTERVAL: Duration = Duration::from_secs(1);

/// Each kind of event, with the words in a topic or an item's name that identify it. The first match counts.
const KINDS: [(&str, &[&str]); 10] = [
    ("other", &["countaggregation", "counter", "monitoring/", "configuration"]),
    ("doorbell", &["visitor", "doorbell"]),
    ("person", &["people", "person", "human", "facedetect"]),
    ("vehicle", &["vehicle"]),
    ("animal", &["dogcat", "ispet", "animal"]),
    ("tamper", &["tamper", "globalscenechange"]),
    ("sound", &["sound", "audioanalytics", "audiosource/trigger"]),
    ("motion", &["motion"]),
    ("input", &["digitalinput", "alarmin", "io/port", "sensor/pir"]),
    ("rule", &["ruleengine/", "videoanalytics/", "useralarm/", "cameraapplicationplatform/"]),
];

/// These kinds may be on for good, such as a closed contact. Only a change of them is an event.
const LASTING_KINDS: [&str; 3] = ["tamper", "input", "other"];

/// The step of an event that a [`EventChange`] reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EventPhase {
    /// It has begun.
    Start,
    /// It is over.
    End,
    /// It has no duration, such as crossing a line.
    Momentary,
}

/// Something that has happened in front of a camera.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EventChange {
    /// Its kind, such as `motion`.
    pub kind: &'static str,
    /// Its step.
    pub phase: EventPhase,
    /// The last notification about it.
    pub notification: Notification,
}

/// The events of one camera.
#[derive(Debug)]
pub struct EventTracker {
    kinds: Vec<String>,
    foreign_tokens: Vec<String>,
    events: BTreeMap<EventKey, TrackedEvent>,
}

/// The topic, the source, and the name of the item that has the state.
type EventKey = (String, Vec<(String, String)>, String);

#[derive(Debug, Default)]
struct TrackedEvent {
    running: Option<EventChange>,
    reported_at: Option<Now>,
    reports_ends: bool,
}

impl EventTracker {
    /// Tracks these kinds of event, except for those of the device's other lenses.
    pub const fn new(kinds: Vec<String>, foreign_tokens: Vec<String>) -> Self {
        Self { kinds, foreign_tokens, events: BTreeMap::new() }
    }

    /// Returns what a notification changes.
    pub fn push(&mut self, notification: Notification, now: Now) -> Option<EventChange> {
        let (item, state) = state_of(&notification).map_or(("", None), |(item, state)| (item, Some(state)));
        let kind = kind_of(&notification.topic, item);
        let is_foreign =
            |(name, token): &(String, String)| name.contains("Source") && self.foreign_tokens.contains(token);
        if !self.kinds.iter().any(|wanted| wanted == kind) || notification.source.iter().any(is_foreign) {
            return None;
        }
        let key = (notification.topic.clone(), notification.source.clone(), item.to_owned());
        if self.events.len() == CAMERA_EVENTS_MAX && !self.events.contains_key(&key) {
            let idle = self.events.iter().find(|(_, event)| event.running.is_none())?.0.clone();
            self.events.remove(&idle);
        }
        let event = self.events.entry(key).or_default();
        let is_initial = notification.is_initial;
        let change = |phase| EventChange { kind, phase, notification };
        match state {
            Some(false) => {
                event.reports_ends = true;
                event.running.take().map(|_| change(EventPhase::End))
            }
            _ if is_initial && (state.is_none() || LASTING_KINDS.contains(&kind)) => None,
            Some(true) => {
                event.reported_at = Some(now);
                event.running.is_none().then(|| event.running.insert(change(EventPhase::Start)).clone())
            }
            None if event.reported_at.is_some_and(|at| now.since(at) < REPEAT_INTERVAL) => None,
            None => {
                event.reported_at = Some(now);
                Some(change(EventPhase::Momentary))
            }
        }
    }

    /// Ends the events whose end is overdue.
    pub fn expire(&mut self, now: Now) -> Vec<EventChange> {
        self.end_if(|event| {
            let timeout = if event.reports_ends { LOST_END_TIMEOUT } else { NO_END_TIMEOUT };
            event.reported_at.is_none_or(|at| now.since(at) >= timeout)
        })
    }

    /// Ends all events, because the camera is gone.
    pub fn end_all(&mut self) -> Vec<EventChange> {
        self.end_if(|_| true)
    }

    /// Whether any event has started and not ended.
    pub fn is_running(&self) -> bool {
        self.events.values().any(|event| event.running.is_some())
    }

    fn end_if(&mut self, condition: impl Fn(&TrackedEvent) -> bool) -> Vec<EventChange> {
        let ended = self.events.values_mut().filter(|event| condition(event)).filter_map(|event| event.running.take());
        ended.map(|start| EventChange { phase: EventPhase::End, ..start }).collect()
    }
}

/// The name and value of the first item that is a state. A number may also be the id of an object.
fn state_of(notification: &Notification) -> Option<(&str, bool)> {
    notification.data.iter().find_map(|(name, value)| {
        let lower = name.to_ascii_lowercase();
        let is_state =
            lower.starts_with("is") || lower.ends_with("state") || ["active", "triggered", "motion"].contains(&&*lower);
        match value.to_ascii_lowercase().as_str() {
            "true" | "active" => Some((name.as_str(), true)),
            "false" | "inactive" => Some((name.as_str(), false)),
            "0" | "1" if is_state => Some((name.as_str(), value == "1")),
            _ => None,
        }
    })
}

fn kind_of(topic: &str, item: &str) -> &'static str {
    let text = format!("{topic} {item}").to_ascii_lowercase();
    KINDS.iter().find(|(_, words)| words.iter().any(|word| text.contains(word))).map_or("other", |(kind, _)| kind)
}
