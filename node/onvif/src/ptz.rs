//! Moves a camera, and stops it when a move is not repeated. Cameras cannot be trusted to do that themselves.

use std::time::Duration;

use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep_until};
use tracing::warn;
use url::Url;
use weft_proto::id::PathName;
use weft_proto::onvif::media::MediaProfile;
use weft_proto::onvif::ptz::{self, PtzVelocity};
use weft_proto::onvif::{SoapRequest, XmlElement};
use weft_serve::camera::{CameraError, CameraResult, MOVE_DURATION_MAX, PtzCommand, PtzPreset};

use crate::device::Device;
use crate::error::OnvifError;

/// A camera is asked to end a move by itself after this time, in case this node dies. A longer move is sent again.
const CAMERA_TIMEOUT: Duration = Duration::from_secs(4);
const RESEND_INTERVAL: Duration = Duration::from_secs(2);

/// A request that hangs delays the stop by at most this.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

/// How often, and how far apart, a failed stop is tried.
const STOP_ATTEMPTS: u32 = 10;
const STOP_RETRY_PAUSE: Duration = Duration::from_secs(1);

struct Steering<'a> {
    path: &'a PathName,
    device: &'a Device,
    service: &'a Url,
    profile: &'a MediaProfile,
    running: Option<RunningMove>,
    refuses_timeout: bool,
}

/// A move that the camera may be making.
#[derive(Clone, Copy)]
struct RunningMove {
    velocity: PtzVelocity,
    sent_at: Instant,
    until: Instant,
    failed_stops: u32,
}

/// Carries commands out in order, until their queue is closed.
pub(crate) async fn steer(
    path: &PathName,
    device: &Device,
    service: &Url,
    profile: &MediaProfile,
    mut commands: mpsc::Receiver<(PtzCommand, oneshot::Sender<CameraResult>)>,
) {
    let mut steering = Steering { path, device, service, profile, running: None, refuses_timeout: false };
    loop {
        let due = steering.running.map(|it| it.until.min(it.sent_at + RESEND_INTERVAL));
        tokio::select! {
            biased;
            () = sleep_until(due.unwrap_or_else(Instant::now)), if due.is_some() => steering.keep_time().await,
            command = commands.recv() => {
                let Some((command, reply)) = command else { break };
                if !reply.is_closed() || command == PtzCommand::Stop {
                    drop(reply.send(steering.run(command).await.map_err(|error| steering.error(&error))));
                }
            }
        }
    }
    while let Some(running) = &mut steering.running {
        sleep_until(Instant::now() + STOP_RETRY_PAUSE * running.failed_stops.min(1)).await;
        running.until = Instant::now();
        steering.keep_time().await;
    }
}

impl Steering<'_> {
    async fn run(&mut self, command: PtzCommand) -> Result<Vec<PtzPreset>, OnvifError> {
        match command {
            PtzCommand::Move(speeds, duration) => {
                let earlier = self.running.filter(|it| it.failed_stops == 0);
                let until = Instant::now() + duration.min(MOVE_DURATION_MAX);
                let velocity = PtzVelocity::following(self.running.map(|it| it.velocity).unwrap_or_default(), speeds);
                match earlier.filter(|earlier| earlier.velocity == velocity) {
                    Some(earlier) => self.running = Some(RunningMove { until, ..earlier }),
                    None => self.start(velocity, until).await?,
                }
            }
            PtzCommand::Stop => self.stop().await?,
            PtzCommand::ListPresets => {
                // A Sricam moves, but hangs up when it is asked for presets.
                let response = self.call(&ptz::get_presets(self.profile)).await;
                let presets = response.map(|response| ptz::read_presets(&response)).unwrap_or_default();
                return Ok(presets.into_iter().map(|(token, name)| PtzPreset { token, name }).collect());
            }
            PtzCommand::GoToPreset(token) => {
                self.call(&ptz::go_to_preset(self.profile, &token)).await?;
                // A later stop would interrupt it.
                self.running = None;
            }
            PtzCommand::SavePreset(name) => drop(self.call(&ptz::set_preset(self.profile, &name)).await?),
        }
        Ok(Vec::new())
    }

    /// Sends a running move again, or ends it.
    async fn keep_time(&mut self) {
        let Some(running) = self.running else { return };
        if Instant::now() < running.until {
            // A failure changes nothing about the coming stop.
            let _ = self.start(running.velocity, running.until).await;
            // A camera that answers slowly must leave time for commands.
            self.running = Some(RunningMove { sent_at: Instant::now(), ..running });
        } else if let Err(error) = self.stop().await
            && self.running.is_none()
        {
            warn!(path = %self.path, "the camera may still be moving: {}", self.device.explain(&error));
        }
    }

    async fn start(&mut self, velocity: PtzVelocity, until: Instant) -> Result<(), OnvifError> {
        // The camera may move even if its response is lost.
        self.running = Some(RunningMove { velocity, sent_at: Instant::now(), until, failed_stops: 0 });
        let mut is_refused = self.refuses_timeout;
        if !is_refused {
            match self.call(&ptz::continuous_move(self.profile, velocity, Some(CAMERA_TIMEOUT))).await {
                // A hang-up may be an accident, so it is not remembered.
                Err(error) if error.is_refusal() => is_refused = !error.is_network(),
                result => return result.map(drop),
            }
        }
        self.call(&ptz::continuous_move(self.profile, velocity, None)).await?;
        self.refuses_timeout = is_refused;
        Ok(())
    }

    async fn stop(&mut self) -> Result<(), OnvifError> {
        // The specification makes these two equal, but some cameras accept either without effect.
        let pan = PtzVelocity { pan_tilt: Some((0.0, 0.0)), zoom: None };
        let halt = PtzVelocity::following(self.running.map_or(pan, |it| it.velocity), [0.0; 3]);
        let stopped = self.call(&ptz::stop(self.profile)).await;
        let halted = self.call(&ptz::continuous_move(self.profile, halt, None)).await;
        let result = stopped.or(halted);
        let now = Instant::now();
        let failed = self.running.filter(|it| result.is_err() && it.failed_stops < STOP_ATTEMPTS);
        // Once the pause is over, the move has expired.
        self.running = failed.map(|it| RunningMove {
            sent_at: now,
            until: now + STOP_RETRY_PAUSE,
            failed_stops: it.failed_stops + 1,
            ..it
        });
        result.map(drop)
    }

    async fn call(&self, request: &SoapRequest) -> Result<XmlElement, OnvifError> {
        self.device.call_within(self.service, request, REQUEST_TIMEOUT).await
    }

    fn error(&self, error: &OnvifError) -> CameraError {
        match error {
            error if error.is_network() => CameraError::Silent,
            error => CameraError::Failed(self.device.explain(error)),
        }
    }
}
