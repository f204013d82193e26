//! Runs one forward on a worker: subscribes, lets the protocol's client send, and retries with backoff.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use percent_encoding::percent_decode_str;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use weft_base::text::sanitize;
use weft_cluster::path::{EndReason, Identity, SessionInfo};
use weft_cluster::stream::{Join, Start, Times};
use weft_cluster::{SubscribeError, Subscription};
use weft_config::audio::AudioChoice;
use weft_proto::media::{Kind, TrackId, Tracks, VideoSet};

use super::context::audio_index;
use super::status::ForwardStatus;
use super::tracks::{TrackPlan, TrackRules};
use super::{ForwardClient, ForwardContext, ForwardEnd};
use crate::data::DataForms;
use crate::io::worker::Worker;
use crate::pull::labels;
use crate::retry::{ReconnectBackoff, redact, without_errno};
use crate::session::Services;
use crate::view::audio::only_audio;
use crate::view::with_transcode_hint;

/// How long a stopped client may take to say goodbye. It sends no media meanwhile.
pub(super) const TEARDOWN_TIMEOUT: Duration = Duration::from_millis(400);

/// Lets the destination notice that the old connection has ended, which may have been another node's.
const RECONNECT_PAUSE: Duration = Duration::from_millis(250);

/// How often a forward that waits for its publisher's first keyframe looks for it.
const KEYFRAME_POLL: Duration = Duration::from_millis(20);

/// The rate of the first group, which must fit into the buffers of a destination on UDP.
const BURST_BYTES_PER_SECOND: u32 = 4 << 20;

/// The length at which a failure's message is cut. Most of it is the server's text.
const REASON_CHARS_MAX: usize = 300;

/// Parts of a secret that are at least this long are redacted on their own. Shorter ones are the names of parameters.
const SECRET_PART_CHARS_MIN: usize = 8;

/// One forward.
pub(super) struct ForwardTask {
    pub(super) services: Arc<Services>,
    pub(super) client: Arc<dyn ForwardClient>,
    pub(super) status: Arc<ForwardStatus>,
    pub(super) url: String,
    pub(super) stop: CancellationToken,
    /// The parent of `stop`, which is cancelled when the show is over.
    pub(super) finish: CancellationToken,
}

impl ForwardTask {
    /// Forwards until it is stopped, or the path has no publisher on this node any more.
    pub(super) async fn run(self, worker: Rc<Worker>) {
        let (status, mut backoff) = (&self.status, ReconnectBackoff::starting_at(RECONNECT_PAUSE));
        let refused_audio = Rc::default();
        while self.services.fabric.is_published_here(&status.path) {
            let begun = Instant::now();
            let abandoned = async {
                self.stop.cancelled().await;
                sleep(TEARDOWN_TIMEOUT).await;
            };
            let end = tokio::select! {
                biased;
                end = self.attempt(&worker, &refused_audio) => end,
                () = abandoned => ForwardEnd::Stopped,
            };
            status.health.lock().disconnect();
            let pause = match end {
                _ if self.stop.is_cancelled() => break,
                ForwardEnd::Fabric(reason) => {
                    status.stop(reason.as_str());
                    RECONNECT_PAUSE
                }
                end => {
                    status.fail(&without_secrets(&end.to_string(), &status.destination.secrets(&self.url)));
                    backoff.next(begun.elapsed())
                }
            };
            if self.stop.run_until_cancelled(sleep(pause)).await.is_none() {
                break;
            }
        }
        status.stop(ForwardEnd::Stopped);
    }

    async fn attempt(&self, worker: &Rc<Worker>, refused_audio: &Rc<Cell<Option<&'static str>>>) -> ForwardEnd {
        // A forward begins with the newest group, and would open the broadcast with a second of the filler.
        while self.awaits_first_keyframe() {
            sleep(KEYFRAME_POLL).await;
        }
        let subscription = match self.subscribe(worker).await {
            Ok(subscription) => subscription,
            Err(SubscribeError::NoStream) if self.services.fabric.is_published_here(&self.status.path) => {
                return ForwardEnd::Server("its rendition has no stream".to_owned());
            }
            Err(SubscribeError::NoStream) => return ForwardEnd::Fabric(EndReason::PublisherGone),
            Err(error) => return ForwardEnd::Server(format!("cannot read the path: {error}")),
        };
        let (conversions, config) = (&self.services.conversions, self.services.config.load_full());
        let omits_audio =
            config.withholds_audio(&self.status.path) || config.withholds_audio(subscription.stream().path());
        let remaining =
            if omits_audio { self.services.renditions.remove_audio(subscription) } else { Some(subscription) };
        let Some(subscription) = remaining else { return ForwardEnd::Server(only_audio().to_string()) };
        let (audio, selector) = (conversions.choice(&self.status.path, ""), self.status.destination.audio_selector());
        let rules = TrackRules { client: &*self.client, selector, choice: audio, refused: refused_audio.get() };
        let mut plan = rules.plan(subscription.tracks());
        let subscription = match plan.conversion {
            Some(spec) => conversions.convert(subscription, spec).await.unwrap_or_else(|unchanged| {
                plan = TrackRules { choice: AudioChoice::Original, ..rules }.plan(unchanged.tracks());
                *unchanged
            }),
            None => subscription,
        };
        let TrackPlan { tracks, problem, .. } = plan;
        if tracks.is_empty() {
            let labels = labels(subscription.tracks());
            return ForwardEnd::Server(with_transcode_hint(
                format!("the protocol carries none of the tracks ({labels})"),
                subscription.tracks(),
            ));
        }
        self.status.set_audio_problem(problem);
        self.warn_of_skipped(subscription.tracks(), &tracks);
        let is_filtered = self.client.is_multitrack() && selector.is_some();
        let audio_index = is_filtered.then(|| audio_index(subscription.tracks(), &tracks).unwrap_or(0));
        let subscription = subscription.relying_on(tracks.iter().copied()).tolerating(self.client.tolerance());
        let subscription = subscription.holding_backlog(config.write_timeout);
        let query = self.url.split_once('?').map_or("", |(_, query)| query);
        let permit = self.services.unchecked_permit(self.status.path.clone(), "", "");
        let subscription = self.services.viewer(&permit, session_info()).with_messages(subscription, worker.gate());
        let forward = ForwardContext {
            path: self.status.path.clone(),
            url: self.url.clone(),
            destination: self.status.destination.clone(),
            tracks,
            data_forms: DataForms::new(config.data_names(&self.status.path), query),
            config,
            clock: self.services.fabric.clock(),
            worker: worker.clone(),
            services: self.services.clone(),
            stop: self.stop.clone(),
            finish: self.finish.clone(),
            status: self.status.clone(),
            account: self.services.hooks.usage.account(&self.status.path),
            client: self.client.clone(),
            audio,
            audio_index,
            refused_audio: refused_audio.clone(),
            begun: self.services.fabric.clock().now(),
            has_begun_video: Cell::new(false),
            checked: RefCell::default(),
        };
        self.client.forward(&forward, subscription).await
    }

    /// Whether a path has a filler, and its newest group is older than its present publisher.
    fn awaits_first_keyframe(&self) -> bool {
        let Services { fabric, config, .. } = &*self.services;
        let path = &self.status.path;
        if !config.load().has_filler(path) {
            return false;
        }
        let Some((feed, stream)) = fabric.local_feed(path).zip(fabric.stream(path)) else { return false };
        let newest = stream.read_log(|log| Some(log.get(log.entry_point()?.index)?.generation));
        newest.is_some_and(|generation| generation != feed.generation)
    }

    /// Opens the subscription. A forward is no viewer: no limit applies to it, and it starts no source but its rendition's.
    async fn subscribe(&self, worker: &Worker) -> Result<Subscription, SubscribeError> {
        let info = session_info();
        let join = Join { from: Start::NewestGroup, times: Times::True, pace: Some(BURST_BYTES_PER_SECOND) };
        let (Services { fabric, renditions, config, .. }, path) = (&*self.services, &self.status.path);
        let named = self.status.destination.video.as_ref().and_then(|entry| config.load().rendition(path, entry));
        let video = match named {
            Some(named) => Some(named),
            // Another path does not stand in for one that has just lost its publisher.
            None if !fabric.is_available(path) => None,
            None => {
                let permit = self.services.unchecked_permit(path.clone(), "", "");
                self.services
                    .viewer(&permit, info.clone())
                    .choose(|track| self.client.accepts_other(&track.codec))
                    .await?
            }
        };
        match video {
            Some(video) if video.path != *path => {
                let handle = self.services.demand(&video.path, VideoSet::only(video.track), info).await?;
                renditions.subscribe(fabric, handle, video.track, (join, worker.gate()))
            }
            video => {
                let all = fabric.subscribe_internal(path.clone(), info, join, worker.gate()).await?;
                Ok(video.iter().fold(all, |all, video| renditions.select(all, video.track)))
            }
        }
    }

    fn warn_of_skipped(&self, tracks: &Tracks, selected: &[TrackId]) {
        // A destination that takes one audio track does not miss the others.
        let has_audio = audio_index(tracks, selected).is_some() && !self.client.is_multitrack();
        let is_spare = |kind| kind == Kind::Audio && (has_audio || self.status.destination.audio_selector().is_some());
        let skipped = tracks.iter().filter(|(id, track)| !selected.contains(id) && !is_spare(track.kind()));
        let labels: Vec<_> = skipped.map(|(_, track)| track.codec.label()).collect();
        if !labels.is_empty() {
            self.status.warn(&format!("forward skips tracks that its protocol cannot carry: {}", labels.join(", ")));
        }
    }
}

const fn session_info() -> SessionInfo {
    SessionInfo {
        kind: super::READER_KIND,
        id: String::new(),
        identity: Identity { user: String::new(), address: None },
    }
}

/// Prepares a failure's message for display. Servers quote stream keys: whole, decoded, or without their query.
fn without_secrets(message: &str, secrets: &[String]) -> String {
    let mut message = without_errno(message);
    for secret in secrets {
        let parts = secret.split(['?', '&', '=', '/']).enumerate();
        let parts = parts.filter(|(index, part)| *index == 0 || part.len() >= SECRET_PART_CHARS_MIN);
        for form in [secret.as_str()].into_iter().chain(parts.map(|(_, part)| part)) {
            message = redact(&redact(&message, form), &percent_decode_str(form).decode_utf8_lossy());
        }
    }
    sanitize(&message.chars().take(REASON_CHARS_MAX).collect::<String>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quoted_keys_are_redacted() {
        let secrets = ["name?sig=0123456789", "p%40ss", ""].map(String::from);
        for (message, shown) in [
            ("no stream live/name?sig=0123456789", "no stream live/***"),
            ("name is taken; bad sig 0123456789", "*** is taken; bad sig ***"),
            ("wrong password p@ss\n", r"wrong password ***\n"),
            ("Connection refused (os error 111)", "Connection refused"),
        ] {
            assert_eq!(without_secrets(message, &secrets), shown);
        }
    }
}
