//! Keeps a subscription to a camera's events, and turns them into clips and webhooks.

use std::cell::{Cell, RefCell};
use std::convert::Infallible;
use std::time::Duration;

use serde_json::{Map, Value, json};
use tokio::time::{Instant, sleep, sleep_until};
use tracing::{debug, info, warn};
use url::Url;
use weft_proto::onvif::events::{self, PullPoint};
use weft_proto::onvif::tracker::{EventChange, EventPhase, EventTracker};
use weft_serve::pull::{EventFailure, SourceEnd};

use super::ControlContext;
use super::onvif::OnvifCamera;
use super::soap::OnvifError;

/// How long the camera may hold a request for notifications. Some close the connection after 10 s.
const PULL_WAIT: Duration = Duration::from_secs(8);

/// The least time between two such requests, because some cameras answer at once: after notifications, and after none.
const PULL_INTERVAL: Duration = Duration::from_millis(200);
const IDLE_PULL_INTERVAL: Duration = Duration::from_secs(1);

/// A subscription is given up after this many requests in a row without a response.
const LOST_PULLS_MAX: u32 = 3;

/// The first and the longest pause before subscribing again.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(30);

/// While an event lasts, its clip is extended this often, to twice as far ahead.
const CLIP_STEP: Duration = Duration::from_secs(5);

const TICK: Duration = Duration::from_millis(500);

struct EventFollower<'a> {
    context: &'a ControlContext,
    camera: &'a OnvifCamera,
    tracker: RefCell<EventTracker>,
    subscription: RefCell<Option<PullPoint>>,
    /// When the clip was last extended.
    extended_at: Cell<Option<Instant>>,
    is_failing: Cell<bool>,
}

/// Runs until the stream ends.
pub(super) async fn follow(context: &ControlContext, camera: &OnvifCamera) {
    let ControlContext { services, pull, source } = context;
    let kinds = pull.config.protocol_keys.texts("onvifEvents");
    if kinds.is_empty() || !services.cameras.takes_events() || pull.stop.is_cancelled() {
        return;
    }
    let Some(service) = &camera.events else { return source.set_event_failure(Some(EventFailure::NoService)) };
    let follower = EventFollower {
        context,
        camera,
        tracker: EventTracker::new(kinds, camera.foreign_tokens.clone()).into(),
        subscription: RefCell::default(),
        extended_at: Cell::default(),
        is_failing: Cell::default(),
    };
    let following = async {
        // A source that fails at once, or that another node owns, must not use up the camera's few subscriptions.
        while !pull.fabric.is_online_here(&pull.path) {
            sleep(PULL_INTERVAL).await;
        }
        tokio::join!(follower.stay_subscribed(service), follower.keep_time())
    };
    pull.stop.run_until_cancelled(following).await;
    follower.tracker.borrow_mut().end_all().iter().for_each(|change| follower.report(change));
    follower.unsubscribe().await;
}

impl EventFollower<'_> {
    async fn stay_subscribed(&self, service: &Url) -> Infallible {
        let mut pause = Duration::ZERO;
        loop {
            let begun = Instant::now();
            let mut answered_pulls = 0;
            let Err(error) = self.subscribe(service, &mut answered_pulls).await;
            let path = &self.context.pull.path;
            let reason = self.context.explain(&error);
            // A subscription that has worked is replaced at once. Some cameras refuse to renew any.
            pause = if answered_pulls > 0 && begun.elapsed() > RETRY_PAUSE {
                Duration::ZERO
            } else {
                (pause * 2).clamp(RETRY_PAUSE, RETRY_PAUSE_MAX)
            };
            if pause > RETRY_PAUSE {
                self.context.source.set_event_failure(Some(EventFailure::Subscription(reason.clone())));
                if !self.is_failing.replace(true) {
                    warn!(%path, "the camera's events cannot be read: {reason}; `onvifEvents: []` stops the attempts");
                }
            }
            debug!(%path, "subscribing to the camera's events again: {reason}");
            self.unsubscribe().await;
            sleep(pause).await;
        }
    }

    async fn subscribe(&self, service: &Url, answered_pulls: &mut u64) -> Result<Infallible, OnvifError> {
        let soap = &self.camera.soap;
        let response = soap.call(service, &events::subscribe()).await?;
        let point =
            PullPoint::read(&response).ok_or_else(|| SourceEnd::Server("the subscription has no address".into()))?;
        self.subscription.replace(Some(point.clone()));
        let url = self.camera.url_of(&point.address);
        let mut renew_at = Instant::now() + events::read_renewal_delay(&response);
        let mut lost_pulls = 0;
        loop {
            if Instant::now() >= renew_at {
                renew_at = Instant::now() + events::read_renewal_delay(&soap.call(&url, &point.renew()).await?);
            }
            let asked = Instant::now();
            let wait = PULL_WAIT.min(renew_at.saturating_duration_since(asked));
            let notifications = match soap.call_within(&url, &point.pull(wait), wait + soap.timeout).await {
                Ok(response) => {
                    (lost_pulls, *answered_pulls) = (0, *answered_pulls + 1);
                    events::read_notifications(&response)
                }
                // Some cameras close the connection instead of reporting that nothing has happened.
                Err(OnvifError::Network(SourceEnd::Broken(_))) if asked.elapsed() > IDLE_PULL_INTERVAL => {
                    *answered_pulls += 1;
                    Vec::new()
                }
                Err(OnvifError::Network(_)) if lost_pulls + 1 < LOST_PULLS_MAX => {
                    lost_pulls += 1;
                    Vec::new()
                }
                Err(error) => return Err(error),
            };
            if lost_pulls == 0 && self.is_failing.replace(false) {
                self.context.source.set_event_failure(None);
                info!(path = %self.context.pull.path, "the camera's events are read again");
            }
            let interval = if notifications.is_empty() { IDLE_PULL_INTERVAL } else { PULL_INTERVAL };
            for notification in notifications {
                let change = self.tracker.borrow_mut().push(notification, self.context.pull.fabric.clock().now());
                change.inspect(|change| self.report(change));
            }
            sleep_until(asked + interval).await;
        }
    }

    async fn unsubscribe(&self) {
        if let Some(point) = self.subscription.take() {
            // If this fails, the subscription expires.
            let _ = self.camera.soap.call(&self.camera.url_of(&point.address), &point.unsubscribe()).await;
        }
    }

    /// Ends overdue events, and extends the clip of running ones.
    async fn keep_time(&self) -> Infallible {
        loop {
            sleep(TICK).await;
            let ended = self.tracker.borrow_mut().expire(self.context.pull.fabric.clock().now());
            ended.iter().for_each(|change| self.report(change));
            if self.tracker.borrow().is_running() {
                self.extend_clip();
            }
        }
    }

    fn report(&self, EventChange { kind, phase, notification }: &EventChange) {
        let ControlContext { services, pull, .. } = self.context;
        let phase_name = match phase {
            EventPhase::Start => "start",
            EventPhase::End => "end",
            EventPhase::Momentary => "instant",
        };
        debug!(path = %pull.path, kind, phase = phase_name, topic = notification.topic, "camera event");
        let map = |items: &[(String, String)]| {
            Map::from_iter(items.iter().map(|(name, value)| (name.clone(), Value::from(&**value))))
        };
        services.hooks.camera_event(&json!({
            "path": pull.path.as_str(),
            "kind": kind,
            "phase": phase_name,
            "topic": notification.topic,
            "source": map(&notification.source),
            "data": map(&notification.data),
        }));
        if *phase != EventPhase::End {
            self.extend_clip();
        }
    }

    /// A path without a pre-roll has not asked for clips. One that is always recorded gets a mark on its timeline.
    fn extend_clip(&self) {
        let ControlContext { services, pull, .. } = self.context;
        let config = services.config.load();
        let is_wanted = config.paths.record(&pull.path).is_some_and(|(_, it)| it.enabled || !it.pre_roll.is_zero());
        if is_wanted && self.extended_at.get().is_none_or(|at| at.elapsed() >= CLIP_STEP) {
            self.extended_at.set(Some(Instant::now()));
            services.cameras.record_clip(&pull.path, CLIP_STEP * 2);
        }
    }
}
