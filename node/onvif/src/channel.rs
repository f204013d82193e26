//! One path's view of its device: a stream, the events of its lens, and PTZ.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep, timeout};
use tracing::debug;
use url::Url;
use weft_cluster::task::spawn_local;
use weft_proto::id::{PathKind, PathName};
use weft_proto::onvif::ReportedAddress;
use weft_proto::onvif::media::MediaProfile;
use weft_proto::onvif::tracker::EventFilter;
use weft_proto::query::query_value;
use weft_serve::camera::{CameraResult, PtzCommand, SavedStream, SavedStreams};
use weft_serve::logins::LoginAccount;
use weft_serve::pull::{PullContext, login};
use weft_serve::session::Services;

use crate::catalog::DeviceCatalog;
use crate::device::Device;
use crate::error::OnvifError;
use crate::events::follower::EventFollower;
use crate::events::push::PushReceiver;
use crate::events::subscriber;
use crate::ptz;
use crate::saved_stream::{from_saved, to_saved};
use crate::transport::at_host;

/// How long a path waits for its device if it knows its stream from before.
const KNOWN_STREAM_WAIT: Duration = Duration::from_secs(3);

/// A path that returns within this time waits in full, because the known stream has not helped.
const PATIENT_FOR: Duration = Duration::from_secs(20);

/// How often a path that uses its saved stream checks whether the ONVIF service is back.
const SERVICE_RETRY_INTERVAL: Duration = Duration::from_secs(10);

const ONLINE_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A lens of a camera, or a channel of a recorder.
pub struct DeviceChannel {
    /// The URL of the stream, with the login.
    pub url: Url,
    device: Arc<Device>,
    receiver: PushReceiver,
    source: Url,
    /// The entry to save once the stream has delivered media.
    to_save: Option<SavedStream>,
    /// Empty while the path uses its saved stream, and the ONVIF service has not answered.
    choice: OnceLock<ProfileChoice>,
}

/// The parts of a catalog that one path uses.
struct ProfileChoice {
    profile: MediaProfile,
    /// The PTZ service, and a profile of this lens that can use it.
    ptz: Option<(Url, MediaProfile)>,
    foreign_tokens: Vec<String>,
}

impl DeviceChannel {
    /// Asks the device for the stream. A Yi's ONVIF service dies while its streams live, so the last known one may do.
    pub(crate) async fn open(
        device: Arc<Device>,
        receiver: PushReceiver,
        pull: &PullContext,
        saved: &SavedStreams,
    ) -> Result<Self, OnvifError> {
        let source = Url::parse(&pull.url).map_err(OnvifError::invalid_url)?;
        let known = device.catalog().and_then(|catalog| {
            let choice = ProfileChoice::new(&catalog, &pull.path, &source).ok()?;
            Some((device.known_stream(&choice.profile)?, choice))
        });
        let ask = async {
            let catalog = device.refresh(Some(&pull.record)).await?;
            let choice = ProfileChoice::new(&catalog, &pull.path, &source)?;
            Ok((device.stream(&catalog, &choice.profile).await?, choice))
        };
        let is_patient = known.is_none() || device.hung_at.lock().is_some_and(|at| at.elapsed() < PATIENT_FOR);
        let asked = if is_patient {
            ask.await
        } else {
            timeout(KNOWN_STREAM_WAIT, ask).await.unwrap_or_else(|_| {
                *device.hung_at.lock() = Some(Instant::now());
                Err(OnvifError::TimedOut("no answer to an ONVIF request"))
            })
        };
        let (stream, choice) = match (asked, known) {
            (Ok((stream, choice)), _) => (stream, OnceLock::from(choice)),
            (Err(error @ (OnvifError::Login(_) | OnvifError::Misconfigured(_))), _) => return Err(error),
            (Err(error), Some((stream, choice))) => {
                debug!(path = %pull.path, "trying the camera's last known stream: {}", device.explain(&error));
                (stream, OnceLock::from(choice))
            }
            (Err(error), None) => {
                let Some(stream) = saved.get(pull.path.as_str()).and_then(|saved| from_saved(saved, &source)) else {
                    return Err(error);
                };
                debug!(path = %pull.path, "trying the camera's saved stream: {}", device.explain(&error));
                (stream, OnceLock::new())
            }
        };
        let url = stream_url(&source, &stream)?;
        let to_save = to_saved(pull.path.as_str(), &source, &stream);
        Ok(Self { url, device, receiver, source, to_save, choice })
    }

    /// Saves the stream once the path is online, unless `pull` is stopped first.
    pub async fn save_stream(&self, saved: &SavedStreams, pull: &PullContext) {
        if let Some(stream) = &self.to_save
            && wait_until_online(pull).await
        {
            saved.add(stream);
        }
    }

    /// Whether only the saved stream is known, because the ONVIF service has not answered.
    pub fn lacks_service(&self) -> bool {
        self.choice.get().is_none()
    }

    /// Waits until the ONVIF service has described the path's profile.
    pub async fn wait_for_service(&self, path: &PathName) {
        while self.lacks_service() {
            sleep(SERVICE_RETRY_INTERVAL).await;
            if let Ok(catalog) = self.device.refresh(None).await
                && let Ok(choice) = ProfileChoice::new(&catalog, path, &self.source)
            {
                self.choice.get_or_init(|| choice);
            }
        }
    }

    /// Whether it can pan, tilt or zoom.
    pub fn has_ptz(&self) -> bool {
        self.choice.get().is_some_and(|choice| choice.ptz.is_some())
    }

    /// Whether the device has stopped accepting the login.
    pub fn refuses_login(&self) -> bool {
        self.device.client.account().is_some_and(LoginAccount::is_refused)
    }

    /// Carries PTZ commands out in order, until their queue is closed.
    pub async fn steer(&self, path: &PathName, commands: mpsc::Receiver<(PtzCommand, oneshot::Sender<CameraResult>)>) {
        if let Some((service, profile)) = self.choice.get().and_then(|choice| choice.ptz.as_ref()) {
            ptz::steer(path, &self.device, service, profile, commands).await;
        }
    }

    /// Turns the events of this channel into clips and webhooks, until `pull` is stopped.
    pub async fn follow_events(&self, services: &Arc<Services>, pull: &PullContext) {
        let kinds = pull.config.protocol_keys.texts("onvifEvents");
        if kinds.is_empty() || !services.cameras.takes_events() {
            return;
        }
        // A source that fails at once, or that another node owns, must not use up the camera's few subscriptions.
        if !wait_until_online(pull).await {
            return;
        }
        let hub = &self.device.events;
        let foreign_tokens = self.choice.get().map(|choice| choice.foreign_tokens.clone()).unwrap_or_default();
        let filter = EventFilter { kinds, foreign_tokens };
        let membership = hub.join(EventFollower::new(services.clone(), pull, &self.device.source, filter));
        if let Some(stop) = membership.starts_subscriber.clone() {
            spawn_local(subscriber::run(self.device.clone(), self.receiver.clone(), stop));
        }
        pull.stop.cancelled().await;
        drop(membership);
        hub.released().await;
    }
}

impl ProfileChoice {
    fn new(catalog: &DeviceCatalog, path: &PathName, source: &Url) -> Result<Self, OnvifError> {
        let ranked = catalog.ranked(wanted_profile(source).as_deref())?;
        let position = if let PathKind::Profile(number) = path.kind() { usize::from(number) } else { 1 };
        let profile = ranked[position.clamp(1, ranked.len()) - 1].clone();
        let steerable = ranked.into_iter().find(|profile| profile.has_ptz).cloned();
        let ptz = catalog.services.ptz.as_ref().map(|address| catalog.url_of(address)).zip(steerable);
        Ok(Self { foreign_tokens: profile.foreign_tokens(&catalog.profiles), profile, ptz })
    }
}

/// The profile that a source selects. go2rtc calls it `subtype`.
pub(crate) fn wanted_profile(source: &Url) -> Option<String> {
    parameter(source, "profile").or_else(|| parameter(source, "subtype"))
}

/// Returns `false` if `pull` is stopped first.
async fn wait_until_online(pull: &PullContext) -> bool {
    while !pull.fabric.is_online_here(&pull.path) {
        if pull.stop.run_until_cancelled(sleep(ONLINE_POLL_INTERVAL)).await.is_none() {
            return false;
        }
    }
    true
}

fn parameter(source: &Url, name: &str) -> Option<String> {
    query_value(source.query()?, name)
}

/// The login of the source goes before one that the camera has put into the stream's URL.
fn stream_url(source: &Url, stream: &ReportedAddress) -> Result<Url, OnvifError> {
    let port =
        parameter(source, "rtspPort").map_or(Ok(stream.port), |port| port.parse()).map_err(OnvifError::invalid_url)?;
    let mut url = at_host(&stream.scheme, source, port, &stream.target)?;
    let (user, password) = match &stream.login {
        Some((user, password)) if login(source).is_none() => (user.as_str(), Some(password.as_str())),
        _ => (source.username(), source.password()),
    };
    // These fail only for a URL without a host.
    let _ = (url.set_username(user), url.set_password(password));
    Ok(url)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reported_login_is_used_if_the_source_has_none() {
        let reported = ReportedAddress::parse("rtsp://viewer:x@elsewhere/main").unwrap();
        let url = |source: &str| stream_url(&source.parse().unwrap(), &reported).unwrap().to_string();
        assert_eq!(url("onvif://camera"), "rtsp://viewer:x@camera:554/main");
        assert_eq!(url("onvif://admin:y@camera?rtspPort=7"), "rtsp://admin:y@camera:7/main");
    }
}
