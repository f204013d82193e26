//! Turns a camera's notifications into events that start and end once, however often the camera repeats or omits them.

use core::time::Duration;
use std::collections::BTreeMap;

use super::events::{Notification, PropertyOperation};
use super::meaning::{EventStatement, statements};
use crate::limits::{CAMERA_EVENT_OBJECTS_MAX, CAMERA_EVENTS_MAX};
use crate::time::Now;

/// An event ends this long after its last notification: if the camera has ever reported its end, and if not.
const LOST_END_TIMEOUT: Duration = Duration::from_secs(300);
const NO_END_TIMEOUT: Duration = Duration::from_secs(30);

/// A camera sends only changes, so it is asked in these ways, this long before an event would time out.
const INQUIRIES: [(EventInquiry, Duration); 2] =
    [(EventInquiry::Synchronize, Duration::from_secs(14)), (EventInquiry::Resubscribe, Duration::from_secs(7))];

/// A camera has repeated its state once it has sent none of it for this long.
const REPLAY_GAP: Duration = Duration::from_secs(3);

/// An event without a duration is reported at most this often.
const REPEAT_INTERVAL: Duration = Duration::from_secs(1);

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

/// A way to learn whether an event still lasts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum EventInquiry {
    /// Send `SetSynchronizationPoint`.
    Synchronize,
    /// Replace the subscription, because that has had no effect.
    Resubscribe,
}

/// The events that one path wants.
#[derive(Clone, Debug, Default)]
pub struct EventFilter {
    /// Their kinds.
    pub kinds: Vec<String>,
    /// The tokens by which events name the device's other lenses.
    pub foreign_tokens: Vec<String>,
}

/// The events of one device, on all of its channels.
#[derive(Debug, Default)]
pub struct EventTracker {
    events: BTreeMap<EventKey, TrackedEvent>,
    /// Until then, `Initialized` reports an old state. TP-Link also uses it for new detections.
    replay_until: Now,
}

type EventItems = Vec<(String, String)>;

/// The topic, the source, and the name of the item that has the state.
type EventKey = (String, EventItems, String);

#[derive(Debug, Default)]
struct TrackedEvent {
    running: Option<EventChange>,
    /// The keys of the objects that keep it running, and when each was last reported.
    objects: BTreeMap<EventItems, Now>,
    reported_at: Option<Now>,
    /// How often the camera has been asked since then.
    inquiries: usize,
    reports_ends: bool,
    is_reported_off: bool,
}

impl EventFilter {
    /// Whether the path wants this event.
    pub fn accepts(&self, change: &EventChange) -> bool {
        let is_foreign =
            |(name, token): &(String, String)| name.contains("Source") && self.foreign_tokens.contains(token);
        self.kinds.iter().any(|kind| kind == change.kind) && !change.notification.source.iter().any(is_foreign)
    }
}

impl EventTracker {
    /// Notes that the camera will repeat its state from this time on, because it was asked to or has a new subscriber.
    pub fn expect_replay(&mut self, from: Now) {
        self.replay_until = self.replay_until.max(from.after(REPLAY_GAP));
    }

    /// Returns what a notification changes.
    pub fn push(&mut self, notification: &Notification, now: Now) -> Vec<EventChange> {
        let Notification { topic, source, operation, .. } = notification;
        if *operation == Some(PropertyOperation::Deleted) {
            let events = self.events.iter_mut().filter(|(key, _)| key.0 == *topic && key.1 == *source);
            return events.filter_map(|(_, event)| event.switch_off(notification)).collect();
        }
        let is_replay = *operation == Some(PropertyOperation::Initialized) && now < self.replay_until;
        if is_replay {
            self.expect_replay(now);
        }
        let apply = |statement: EventStatement| {
            let event = self.entry((topic.clone(), source.clone(), statement.item.clone()))?;
            event.apply(&statement, notification, is_replay, now)
        };
        statements(notification).into_iter().filter_map(apply).collect()
    }

    /// Returns how to ask the camera about wanted events that are about to time out. Each way is returned once.
    pub fn take_inquiry(&mut self, is_wanted: impl Fn(&EventChange) -> bool, now: Now) -> Option<EventInquiry> {
        let wanted = self.events.values_mut().filter(|event| event.running.as_ref().is_some_and(&is_wanted));
        wanted.filter_map(|event| event.take_inquiry(now)).max()
    }

    /// Ends the events whose end is overdue.
    pub fn expire(&mut self, now: Now) -> Vec<EventChange> {
        let expire = |event: &mut TrackedEvent| {
            let timeout = event.timeout();
            event.objects.retain(|_, reported_at| now.since(*reported_at) < timeout);
            event.end_if_empty()
        };
        self.events.values_mut().filter_map(expire).collect()
    }

    /// Forgets all states, because nobody follows the camera. It remembers which events have reported their end.
    pub fn reset(&mut self) {
        for event in self.events.values_mut() {
            *event = TrackedEvent { reports_ends: event.reports_ends, ..TrackedEvent::default() };
        }
    }

    /// The starts of the events that have not ended.
    pub fn running(&self) -> impl Iterator<Item = &EventChange> {
        self.events.values().filter_map(|event| event.running.as_ref())
    }

    fn entry(&mut self, key: EventKey) -> Option<&mut TrackedEvent> {
        if self.events.len() == CAMERA_EVENTS_MAX && !self.events.contains_key(&key) {
            let idle = self.events.iter().find(|(_, event)| event.running.is_none())?.0.clone();
            self.events.remove(&idle);
        }
        Some(self.events.entry(key).or_default())
    }
}

impl TrackedEvent {
    fn apply(
        &mut self,
        statement: &EventStatement,
        notification: &Notification,
        is_replay: bool,
        now: Now,
    ) -> Option<EventChange> {
        let kind = statement.kind;
        let change = |phase| EventChange { kind, phase, notification: notification.clone() };
        match statement.state {
            Some(false) => self.switch_off(notification),
            Some(true) if is_replay && LASTING_KINDS.contains(&kind) && !self.is_reported_off => None,
            Some(true) => {
                self.reported_at = Some(now);
                self.inquiries = 0;
                self.is_reported_off = false;
                if self.objects.len() == CAMERA_EVENT_OBJECTS_MAX && !self.objects.contains_key(&notification.key) {
                    self.objects.pop_first();
                }
                self.objects.insert(notification.key.clone(), now);
                self.running.is_none().then(|| self.running.insert(change(EventPhase::Start)).clone())
            }
            None if is_replay || self.reported_at.is_some_and(|at| now.since(at) < REPEAT_INTERVAL) => None,
            None => {
                self.reported_at = Some(now);
                Some(change(EventPhase::Momentary))
            }
        }
    }

    /// Removes the notification's object, or all if it names none.
    fn switch_off(&mut self, notification: &Notification) -> Option<EventChange> {
        self.reports_ends = true;
        self.is_reported_off = true;
        self.objects.retain(|key, _| !notification.key.is_empty() && *key != notification.key);
        self.reported_at = self.objects.values().max().copied();
        self.end_if_empty().map(|end| EventChange { notification: notification.clone(), ..end })
    }

    fn end_if_empty(&mut self) -> Option<EventChange> {
        if !self.objects.is_empty() {
            return None;
        }
        self.running.take().map(|start| EventChange { phase: EventPhase::End, ..start })
    }

    fn take_inquiry(&mut self, now: Now) -> Option<EventInquiry> {
        let start = self.running.as_ref()?;
        // Only a property has a state to ask for, and a contact that stays closed must not be recorded for good.
        if start.notification.operation.is_none() || LASTING_KINDS.contains(&start.kind) {
            return None;
        }
        let (inquiry, lead) = *INQUIRIES.get(self.inquiries)?;
        if now.since(self.reported_at?) + lead < self.timeout() {
            return None;
        }
        self.inquiries += 1;
        Some(inquiry)
    }

    const fn timeout(&self) -> Duration {
        if self.reports_ends { LOST_END_TIMEOUT } else { NO_END_TIMEOUT }
    }
}

#[cfg(test)]
#[path = "tracker_test.rs"]
mod tests;
