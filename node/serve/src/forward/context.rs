//! One attempt of a forward: its settings, its tracks, and the reading and writing that all protocols share.

use std::cell::RefCell;
use std::future::poll_fn;
use std::rc::Rc;
use std::sync::Arc;
use std::task::Poll;

use tokio::io::AsyncWrite;
use tokio_util::sync::CancellationToken;
use weft_cluster::path::EndReason;
use weft_cluster::stream::Delivery;
use weft_cluster::{Clock, map_tracks};
use weft_config::audio::AudioChoice;
use weft_config::forward::Destination;
use weft_config::{Config, parse_fingerprint};
use weft_media::convert::choose_target;
use weft_proto::id::PathName;
use weft_proto::media::{Kind, TrackId, Tracks};

use super::status::ForwardStatus;
use super::{ForwardClient, ForwardEnd};
use crate::io::worker::Worker;
use crate::io::worker::tcp::WriteQueue;
use crate::pull::Dialer;
use crate::session::reading::Reading;

/// The context for one connection to a destination.
pub struct ForwardContext {
    /// The path.
    pub path: PathName,
    /// The destination's URL with its variables expanded. It holds secrets, so never log it.
    pub url: String,
    /// The destination's settings.
    pub destination: Destination,
    /// The tracks of the subscription to send. There is at least one.
    pub tracks: Vec<TrackId>,
    /// The configuration when the attempt began.
    pub config: Arc<Config>,
    /// The node's clock.
    pub clock: Clock,
    /// The worker that the subscription wakes.
    pub worker: Rc<Worker>,
    pub(super) stop: CancellationToken,
    pub(super) status: Arc<ForwardStatus>,
    pub(super) client: Arc<dyn ForwardClient>,
    /// The audio that the path asks for.
    pub(super) audio: AudioChoice,
    /// The last track list that was found compatible; `None` before the first unit.
    pub(super) checked: RefCell<Option<Tracks>>,
}

impl ForwardContext {
    /// The settings for connecting to the destination.
    pub fn dialer(&self) -> Dialer<'_> {
        Dialer {
            fingerprint: parse_fingerprint(&self.destination.fingerprint),
            fingerprint_key: "destFingerprint",
            timeout: self.config.read_timeout,
            stop: &self.stop,
            status: None,
        }
    }

    /// Waits for the next units. Fails when the forward is stopped, the stream ends, or its tracks need a new
    /// connection. Cancel safe.
    pub async fn next_batch(&self, reading: &mut Reading) -> Result<Vec<Delivery>, ForwardEnd> {
        loop {
            tokio::select! {
                biased;
                () = self.stop.cancelled() => return Err(ForwardEnd::Stopped),
                () = self.readable(reading) => {}
            }
            let batch = reading.read();
            if let Some(reason) = reading.subscription.ended() {
                return Err(ForwardEnd::Fabric(reason));
            }
            self.status.count_skipped(reading.subscription.take_skipped());
            if !batch.is_empty() {
                batch.iter().try_for_each(|unit| self.check(reading.subscription.tracks(), &unit.entry.tracks))?;
                return Ok(batch);
            }
        }
    }

    /// Writes everything that is queued. Fails if the destination takes nothing for `writeTimeout`.
    pub async fn flush(&self, writer: &mut (dyn AsyncWrite + Unpin), queue: &mut WriteQueue) -> Result<(), ForwardEnd> {
        loop {
            let before = queue.written();
            let drain = poll_fn(|cx| queue.poll_drain(writer, cx));
            let drained = tokio::time::timeout(self.config.write_timeout, drain).await;
            self.count_sent((queue.written() - before) as usize);
            match drained {
                Ok(result) => return Ok(result?),
                Err(_) if queue.written() == before => return Err(ForwardEnd::TimedOut("the server stopped reading")),
                Err(_) => {}
            }
        }
    }

    /// Counts bytes that were sent other than by [`Self::flush`].
    pub fn count_sent(&self, bytes: usize) {
        self.status.count_sent(bytes);
    }

    async fn readable(&self, reading: &mut Reading) {
        if let Some(at) = reading.resume_at {
            tokio::time::sleep_until(self.clock.instant(at).into()).await;
            reading.resume(at);
        }
        poll_fn(|cx| if reading.poll_readable(cx) { Poll::Ready(()) } else { Poll::Pending }).await;
    }

    fn check(&self, joined: &Tracks, current: &Tracks) -> Result<(), ForwardEnd> {
        let mut checked = self.checked.borrow_mut();
        if checked.as_ref().is_some_and(|checked| checked.is_same_list(current)) {
            return Ok(());
        }
        let needs_conversion =
            choose_target(self.audio, current, |track| self.client.accepts_audio(&track.codec)).is_some();
        // At first, this is the stream that the subscription began with. Its conversion may have been impossible.
        if needs_conversion && checked.is_some() || has_new_track(&*self.client, joined, current) {
            return Err(ForwardEnd::Fabric(EndReason::TracksChanged));
        }
        if checked.replace(current.clone()).is_none() {
            self.status.start();
        }
        Ok(())
    }
}

/// The tracks that a protocol forwards.
pub(super) fn select_tracks(client: &dyn ForwardClient, tracks: &Tracks) -> Vec<TrackId> {
    let mut kinds = Vec::new();
    let mut selected = Vec::new();
    for (id, track) in tracks.iter() {
        let (kind, codec) = (track.kind(), &track.codec);
        let is_accepted = if kind == Kind::Audio { client.accepts_audio(codec) } else { client.accepts_other(codec) };
        if is_accepted && (client.is_multitrack() || !kinds.contains(&kind)) {
            kinds.push(kind);
            selected.push(id);
        }
    }
    selected
}

/// Whether a new connection would carry a track that this one cannot. A viewer reloads to get such a track, but
/// nobody would restart a forward.
fn has_new_track(client: &dyn ForwardClient, joined: &Tracks, current: &Tracks) -> bool {
    let (sent, map) = (select_tracks(client, joined), map_tracks(joined, current));
    let is_sent = |id: &TrackId| map[usize::from(id.0)].is_some_and(|continued| sent.contains(&continued));
    !select_tracks(client, current).iter().all(is_sent)
}

#[cfg(test)]
mod tests {
    use futures_util::future::LocalBoxFuture;
    use weft_cluster::Subscription;
    use weft_proto::media::{Codec, OpusConfig, Track};
    use weft_proto::time::ClockRate;

    use super::*;

    /// Takes any video and stereo Opus, one track of each.
    struct StereoClient;

    impl ForwardClient for StereoClient {
        fn accepts_audio(&self, codec: &Codec) -> bool {
            *codec == Codec::Opus(OpusConfig { channels: 2 })
        }

        fn accepts_other(&self, _: &Codec) -> bool {
            true
        }

        fn is_multitrack(&self) -> bool {
            false
        }

        fn forward<'a>(&'a self, _: &'a ForwardContext, _: Subscription) -> LocalBoxFuture<'a, ForwardEnd> {
            Box::pin(async { ForwardEnd::Closed })
        }
    }

    fn tracks(names: &str) -> Tracks {
        let codec = |name| match name {
            "h264" => Codec::H264(Default::default()),
            "h265" => Codec::H265(Default::default()),
            _ => Codec::Opus(OpusConfig { channels: if name == "mono" { 1 } else { 2 } }),
        };
        let tracks = names.split(' ').map(|name| Track { codec: codec(name), clock_rate: ClockRate::VIDEO });
        Tracks::new(tracks.collect()).unwrap()
    }

    #[test]
    fn first_accepted_track_of_each_kind() {
        assert_eq!(select_tracks(&StereoClient, &tracks("mono h264 stereo h265 stereo")), [TrackId(1), TrackId(2)]);
    }

    #[test]
    fn only_new_tracks_need_a_connection() {
        for (joined, current, is_new) in [
            ("h264 stereo", "stereo h264", false),
            ("h264 stereo", "h264", false),
            ("h264", "h264 mono", false),
            ("h264", "h264 h265", false),
            ("h264", "h264 stereo", true),
            ("h264 stereo", "h265 stereo", true),
        ] {
            assert_eq!(has_new_track(&StereoClient, &tracks(joined), &tracks(current)), is_new, "{joined}: {current}");
        }
    }
}
