//! Shares the events of a device among its paths.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;
use weft_cluster::Clock;
use weft_proto::onvif::events::Notification;
use weft_proto::onvif::tracker::{EventChange, EventInquiry, EventPhase, EventTracker};
use weft_serve::camera::CameraEventState;

use super::follower::EventFollower;

/// The followers of one device, and its running events.
pub(crate) struct EventHub {
    clock: Clock,
    state: Mutex<EventHubState>,
    /// Held by the subscriber until it has unsubscribed, so that its successor finds a free place in the camera.
    pub(super) subscriber: tokio::sync::Mutex<()>,
}

#[derive(Default)]
struct EventHubState {
    tracker: EventTracker,
    followers: BTreeMap<u64, EventFollower>,
    next_id: u64,
    subscription: CameraEventState,
    error: Option<String>,
    /// Stops the subscriber.
    stop: CancellationToken,
}

/// Keeps a follower in its hub.
pub(crate) struct HubMembership<'a> {
    hub: &'a EventHub,
    id: u64,
    /// The first follower must start a subscriber, which runs until this is cancelled.
    pub(crate) starts_subscriber: Option<CancellationToken>,
}

impl EventHub {
    pub(crate) fn new(clock: Clock) -> Self {
        Self { clock, state: Mutex::default(), subscriber: tokio::sync::Mutex::default() }
    }

    /// Adds a follower, for which the running events start now.
    pub(crate) fn join(&self, mut follower: EventFollower) -> HubMembership<'_> {
        let mut state = self.state.lock();
        let is_first = state.followers.is_empty();
        if is_first {
            state.stop = CancellationToken::new();
            state.tracker.reset();
            state.subscription = CameraEventState::Starting;
            state.error = None;
        }
        state.tracker.running().for_each(|start| follower.report(start));
        follower.update(state.subscription, state.error.as_deref());
        let id = state.next_id;
        state.next_id += 1;
        state.followers.insert(id, follower);
        HubMembership { hub: self, id, starts_subscriber: is_first.then(|| state.stop.clone()) }
    }

    /// If no follower is left, waits until the subscription has ended.
    pub(crate) async fn released(&self) {
        if self.state.lock().followers.is_empty() {
            drop(self.subscriber.lock().await);
        }
    }

    pub(super) fn set_subscription(&self, subscription: CameraEventState, error: Option<String>) {
        let mut state = self.state.lock();
        state.followers.values_mut().for_each(|follower| follower.update(subscription, error.as_deref()));
        state.subscription = subscription;
        state.error = error;
    }

    /// Notes that the camera will repeat its state, after about this time.
    pub(super) fn expect_replay(&self, delay: Duration) {
        self.state.lock().tracker.expect_replay(self.clock.now().after(delay));
    }

    pub(super) fn deliver(&self, notifications: &[Notification]) {
        let EventHubState { tracker, followers, .. } = &mut *self.state.lock();
        for change in notifications.iter().flat_map(|notification| tracker.push(notification, self.clock.now())) {
            followers.values_mut().for_each(|follower| follower.report(&change));
        }
    }

    /// Whether an event that a path wants is running.
    pub(super) fn is_active(&self) -> bool {
        let state = self.state.lock();
        state.tracker.running().any(|start| state.followers.values().any(|it| it.filter.accepts(start)))
    }

    pub(super) fn take_inquiry(&self) -> Option<EventInquiry> {
        let EventHubState { tracker, followers, .. } = &mut *self.state.lock();
        tracker.take_inquiry(|start| followers.values().any(|it| it.filter.accepts(start)), self.clock.now())
    }

    /// Ends overdue events, and extends the clips of running ones.
    pub(super) fn tick(&self) {
        let EventHubState { tracker, followers, subscription, error, .. } = &mut *self.state.lock();
        let ended = tracker.expire(self.clock.now());
        for follower in followers.values_mut() {
            ended.iter().for_each(|end| follower.report(end));
            if tracker.running().any(|start| follower.filter.accepts(start)) {
                follower.extend_clip();
            }
            follower.update(*subscription, error.as_deref());
        }
    }
}

impl Drop for HubMembership<'_> {
    fn drop(&mut self) {
        let mut state = self.hub.state.lock();
        let Some(mut follower) = state.followers.remove(&self.id) else { return };
        for start in state.tracker.running() {
            follower.report(&EventChange { phase: EventPhase::End, ..start.clone() });
        }
        if state.followers.is_empty() {
            state.stop.cancel();
        }
    }
}
