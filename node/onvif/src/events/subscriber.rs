//! The task that keeps a device's one subscription, and replaces it when it fails.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep, sleep_until, timeout};
use tokio_util::sync::CancellationToken;
use tracing::debug;
use weft_cluster::Backoff;
use weft_proto::onvif::tracker::EventInquiry;
use weft_serve::camera::CameraEventState;
use weft_serve::pull::host_and_port;

use super::hang_ups::{HangUpJudge, HangUpVerdict};
use super::push::{PushInbox, PushReceiver};
use super::subscription::DeviceSubscription;
use crate::device::Device;
use crate::error::OnvifError;

/// How long the camera may hold a request for notifications. Some close the connection after 10 s.
const PULL_WAIT: Duration = Duration::from_secs(8);

/// The same while an event runs or the subscription is in doubt, because another request may soon be due.
const BRIEF_PULL_WAIT: Duration = Duration::from_secs(1);

/// The least time between two such requests, because some cameras answer at once: after notifications, and after none.
const PULL_INTERVAL: Duration = Duration::from_millis(200);
const IDLE_PULL_INTERVAL: Duration = Duration::from_secs(1);

/// A subscription is given up after this many requests in a row without a response.
const LOST_PULLS_MAX: u32 = 3;

/// Only a renewal shows that a camera which pushes still has the subscription.
const PUSH_RENEWAL_INTERVAL: Duration = Duration::from_secs(30);

/// The first and the longest pause before subscribing again.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(30);

/// While subscribing fails, the services are read again this often, because they may have moved or appeared.
const REFRESH_INTERVAL: Duration = Duration::from_secs(300);

const TICK: Duration = Duration::from_millis(500);

const NO_RESPONSES: &str = "the camera closes each request for events without a response";

struct EventSubscriber<'a> {
    device: &'a Device,
    receiver: &'a PushReceiver,
    stop: &'a CancellationToken,
    /// Whether the present subscription has worked.
    has_worked: bool,
    /// A subscription that could not be cancelled, and may still take up a place in the camera.
    abandoned: Option<DeviceSubscription<'a>>,
    hang_ups: HangUpJudge,
}

/// Runs until `stop` is cancelled, and then unsubscribes.
pub(crate) async fn run(device: Arc<Device>, receiver: PushReceiver, stop: CancellationToken) {
    let subscribe = async {
        let _turn = device.events.subscriber.lock().await;
        let hang_ups = HangUpJudge::new(Instant::now());
        EventSubscriber {
            device: &device,
            receiver: &receiver,
            stop: &stop,
            has_worked: false,
            abandoned: None,
            hang_ups,
        }
        .stay_subscribed()
        .await;
    };
    let keep_time = async {
        while stop.run_until_cancelled(sleep(TICK)).await.is_some() {
            device.events.tick();
        }
    };
    tokio::join!(subscribe, keep_time);
}

impl EventSubscriber<'_> {
    async fn stay_subscribed(&mut self) {
        let token = PushReceiver::new_token();
        let mut backoff = Backoff::new(RETRY_PAUSE, RETRY_PAUSE_MAX);
        let mut is_pushed = false;
        let mut has_pulled = false;
        let mut refreshed = Instant::now();
        while !self.stop.is_cancelled() {
            if backoff.last_delay() == RETRY_PAUSE_MAX && refreshed.elapsed() > REFRESH_INTERVAL {
                refreshed = Instant::now();
                if self.stop.run_until_cancelled(self.device.refresh(None)).await.is_none() {
                    return;
                }
            }
            let begun = Instant::now();
            self.has_worked = false;
            let addresses = *self.device.client.transport.addresses.lock();
            let inbox =
                if is_pushed { addresses.and_then(|addresses| self.receiver.open(&token, addresses)) } else { None };
            let result = self.subscribe(inbox).await;
            has_pulled |= self.has_worked && !is_pushed;
            let Err(error) = result else {
                is_pushed = false;
                continue;
            };
            let device = host_and_port(self.device.source.as_str());
            debug!(device, "subscribing to the camera's events again: {}", self.device.explain(&error));
            // A subscription that has worked is replaced at once. Some cameras refuse to renew any.
            if self.has_worked && begun.elapsed() > RETRY_PAUSE {
                backoff.reset();
                continue;
            }
            // Pushing is tried right after a pull point has failed, unless one has worked: blocked posts go unnoticed.
            is_pushed = !is_pushed && !has_pulled && self.receiver.is_listening();
            if !is_pushed {
                self.report_failure(&error);
                let pause = match error {
                    // The budget of logins sets the pace.
                    OnvifError::Login(hold) if !hold.wait.is_zero() => backoff.requested_delay(hold.wait),
                    _ => backoff.next_delay(),
                };
                self.stop.run_until_cancelled(sleep(pause)).await;
            }
        }
    }

    /// Makes a subscription, and reads it until it fails, is to be replaced, or is no longer needed.
    async fn subscribe(&mut self, inbox: Option<PushInbox>) -> Result<(), OnvifError> {
        // This is never cancelled, because the camera would keep a subscription that nobody knows.
        let created = DeviceSubscription::create(self.device, inbox.as_ref().map(|inbox| inbox.url.as_str())).await;
        if created.as_ref().is_err_and(OnvifError::is_refusal)
            && let Some(abandoned) = self.abandoned.take()
        {
            let _ = abandoned.cancel().await;
        }
        let mut subscription = created?;
        self.device.events.expect_replay(subscription.round_trip);
        let result = match inbox {
            Some(inbox) => self.stop.run_until_cancelled(self.receive(&mut subscription, inbox)).await,
            None => self.stop.run_until_cancelled(self.pull(&mut subscription)).await,
        };
        if subscription.cancel().await.is_err_and(|error| !error.is_refusal()) {
            self.abandoned = Some(subscription);
        }
        result.unwrap_or(Ok(()))
    }

    async fn pull(&mut self, subscription: &mut DeviceSubscription<'_>) -> Result<(), OnvifError> {
        let hub = &self.device.events;
        let mut lost_pulls = 0;
        self.hang_ups.subscribed(Instant::now());
        while self.maintain(subscription).await? {
            let asked = Instant::now();
            let is_calm = self.has_worked && lost_pulls == 0 && !hub.is_active();
            let wait = if is_calm { PULL_WAIT } else { BRIEF_PULL_WAIT };
            let mut interval = IDLE_PULL_INTERVAL;
            match subscription.pull(wait.min(subscription.renew_at.saturating_duration_since(asked))).await {
                Ok(None) => match self.hang_ups.hung_up(Instant::now()) {
                    HangUpVerdict::Quiet => {
                        lost_pulls = 0;
                        self.report_success();
                    }
                    HangUpVerdict::Synchronize => self.synchronize(subscription).await,
                    HangUpVerdict::Resubscribe => return Ok(()),
                    HangUpVerdict::Broken => self.report_failure(&OnvifError::Broken(NO_RESPONSES.into())),
                },
                Ok(Some(notifications)) => {
                    self.hang_ups.answered(Instant::now());
                    lost_pulls = 0;
                    self.report_success();
                    hub.deliver(&notifications);
                    if !notifications.is_empty() {
                        interval = PULL_INTERVAL;
                    }
                }
                Err(error) if error.is_network() && lost_pulls + 1 < LOST_PULLS_MAX => {
                    lost_pulls += 1;
                    // A single quick failure loses nothing, because the camera keeps its notifications.
                    if lost_pulls > 1 || matches!(error, OnvifError::TimedOut(_)) {
                        self.report_failure(&error);
                    }
                }
                Err(error) => return Err(error),
            }
            sleep_until(asked + interval).await;
        }
        Ok(())
    }

    async fn receive(
        &mut self,
        subscription: &mut DeviceSubscription<'_>,
        mut inbox: PushInbox,
    ) -> Result<(), OnvifError> {
        self.report_success();
        // Until a post has arrived, a firewall may block them, so pulling is tried again.
        let mut give_up_at = Some(Instant::now() + PUSH_RENEWAL_INTERVAL);
        while give_up_at.is_none_or(|at| Instant::now() < at) && self.maintain(subscription).await? {
            subscription.renew_at = subscription.renew_at.min(Instant::now() + PUSH_RENEWAL_INTERVAL);
            if let Ok(Some(notifications)) = timeout(TICK, inbox.notifications.recv()).await {
                give_up_at = None;
                self.device.events.deliver(&notifications);
            }
        }
        Ok(())
    }

    /// Renews the subscription, and asks whether long events still last. Returns `false` if that needs a new one.
    async fn maintain(&self, subscription: &mut DeviceSubscription<'_>) -> Result<bool, OnvifError> {
        if Instant::now() >= subscription.renew_at {
            subscription.renew().await?;
        }
        let inquiry = self.device.events.take_inquiry();
        if inquiry == Some(EventInquiry::Synchronize) {
            self.synchronize(subscription).await;
        }
        Ok(inquiry != Some(EventInquiry::Resubscribe))
    }

    async fn synchronize(&self, subscription: &DeviceSubscription<'_>) {
        if subscription.synchronize().await.is_ok() {
            self.device.events.expect_replay(subscription.round_trip);
        }
    }

    fn report_success(&mut self) {
        self.has_worked = true;
        self.device.events.set_subscription(CameraEventState::Subscribed, None);
    }

    fn report_failure(&self, error: &OnvifError) {
        if self.stop.is_cancelled() {
            return;
        }
        let state = if matches!(error, OnvifError::Misconfigured(_)) {
            CameraEventState::Unsupported
        } else {
            CameraEventState::Failing
        };
        self.device.events.set_subscription(state, Some(self.device.explain(error)));
    }
}
