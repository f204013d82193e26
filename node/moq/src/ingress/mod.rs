//! Publishes a peer's broadcast, for a client and for a source. `catalog` lists its tracks, `groups` orders the frames
//! of one, and `track` turns them into units.

mod catalog;
mod groups;
mod track;

use std::collections::BTreeSet;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::{self, LocalBoxStream};
use moq_net::{PathOwned, broadcast, origin};
use tokio::time::{Instant, sleep_until, timeout, timeout_at};
use tracing::{debug, warn};
use weft_base::rate::note_input;
use weft_cluster::Publication;
use weft_cluster::path::{EndReason, PublisherEvent};
use weft_cluster::stream::Replaced;
use weft_media::ingress::change_limit::ChangeLimit;
use weft_proto::id::PathName;
use weft_proto::limits::TRACKS_MAX;
use weft_proto::media::{Kind, TrackId, Tracks, Unit};
use weft_proto::time::Now;

use self::catalog::{CatalogReader, CatalogTrack};
use self::track::{SubscribedTrack, Unpacked};
use crate::cache::GroupCache;
use crate::limits::WAITING_BYTES_MAX;

const HANG_HEAD_START: Duration = Duration::from_millis(500);

/// Publishers list each track when its encoder has started. Readers that join before would never get the later one.
const SECOND_TRACK_WAIT: Duration = Duration::from_secs(1);

pub(crate) struct BroadcastIngress {
    path: PathName,
    broadcast: broadcast::Consumer,
    /// Yields nothing more after an error.
    catalogs: LocalBoxStream<'static, Vec<CatalogTrack>>,
    tracks: Vec<SubscribedTrack>,
    /// The track that is polled first, so that a busy one cannot starve the others.
    turn: usize,
    /// The names of the published tracks, in the order of their ids.
    names: Vec<String>,
    /// The frames from before the claim, with the names of their tracks.
    waiting: Vec<(String, Unpacked)>,
    /// The codecs that have been logged as not supported.
    skipped: Vec<String>,
    read_timeout: Duration,
}

/// The reason a broadcast cannot be published any further.
#[derive(Debug)]
pub(crate) enum IngressError {
    /// The peer has ended it.
    Finished,
    Fabric(EndReason),
    TimedOut(&'static str),
    Unusable(String),
}

enum PeerInput {
    /// A frame of the track with this index.
    Frame(usize, Unpacked),
    Catalog,
}

impl BroadcastIngress {
    /// Waits for a broadcast and its catalog, and subscribes to the tracks.
    pub(crate) async fn open(
        offered: &origin::Consumer,
        name: &PathOwned,
        path: PathName,
        read_timeout: Duration,
    ) -> Result<Self, IngressError> {
        let broadcast = timeout(read_timeout, offered.routed_broadcast(name)).await;
        let broadcast = broadcast.map_err(|_| IngressError::TimedOut("the broadcast is not announced"))?;
        let broadcast = broadcast.map_err(|error| IngressError::Unusable(format!("no broadcast: {error}")))?;
        let opened = timeout(read_timeout, CatalogReader::open(&broadcast)).await;
        let (reader, catalog) = opened.map_err(|_| IngressError::TimedOut("no catalog has arrived"))??;
        let catalogs = stream::unfold(reader, async |mut reader| {
            // The usual cause is that the peer has left, and otherwise its tracks continue as they are.
            let catalog = reader.next().await.inspect_err(|error| debug!("MoQ: the catalog has ended: {error:?}"));
            Some((catalog.ok()?, reader))
        });
        let mut ingress = Self {
            path,
            broadcast,
            catalogs: catalogs.chain(stream::pending()).boxed_local(),
            tracks: Vec::new(),
            turn: 0,
            names: Vec::new(),
            waiting: Vec::new(),
            skipped: Vec::new(),
            read_timeout,
        };
        ingress.follow(catalog);
        Ok(ingress)
    }

    /// Returns the tracks to claim the path with, once all are known or the wait for the rest is over.
    pub(crate) async fn first_tracks(&mut self) -> Result<Tracks, IngressError> {
        let mut deadline = Instant::now() + self.read_timeout;
        let mut waiting_bytes = 0;
        let mut started = BTreeSet::new();
        while waiting_bytes < WAITING_BYTES_MAX {
            let media = || self.tracks.iter().filter(|track| track.offered.kind != Kind::Data);
            if !started.is_empty() && media().all(|track| track.track().is_some()) {
                let has = |kind| media().any(|track| track.offered.kind == kind);
                if has(Kind::Video) && has(Kind::Audio) && media().all(|track| started.contains(&track.offered.name)) {
                    break;
                }
                deadline = deadline.min(Instant::now() + SECOND_TRACK_WAIT);
            }
            match timeout_at(deadline, self.next()).await {
                Ok(Ok(PeerInput::Frame(index, unpacked))) => {
                    let payloads = unpacked.units.iter().map(|taken| taken.unit.payload.len() + size_of_val(taken));
                    waiting_bytes += size_of::<Unpacked>() + payloads.sum::<usize>();
                    waiting_bytes += unpacked.messages.iter().map(|message| message.bytes()).sum::<usize>();
                    let name = self.tracks[index].offered.name.clone();
                    if !unpacked.units.is_empty() {
                        started.insert(name.clone());
                    }
                    self.waiting.push((name, unpacked));
                }
                Ok(Ok(PeerInput::Catalog)) => {}
                Ok(Err(error)) if started.is_empty() && self.skipped.is_empty() => return Err(error),
                Ok(Err(_)) | Err(_) => break,
            }
        }
        // A frame may hold seconds of media. Recorders wait for late audio, but begin without late video.
        let is_video =
            |name: &str| self.tracks.iter().any(|it| it.offered.name == name && it.offered.kind == Kind::Video);
        self.waiting.sort_by_key(|(name, _)| !is_video(name));
        match self.list_tracks() {
            Some(tracks) if !started.is_empty() => Ok(tracks),
            _ if self.skipped.is_empty() => Err(IngressError::TimedOut("no media that can be decoded has arrived")),
            _ => Err(IngressError::Unusable(format!("no supported codec (found {})", self.skipped.join(", ")))),
        }
    }

    /// Publishes until the broadcast or the publication ends.
    pub(crate) async fn publish(
        mut self,
        mut publication: Publication,
        cache: &Arc<GroupCache>,
        on_drain: impl Fn(),
    ) -> IngressError {
        let mut published = self.list_tracks();
        let mut changes = ChangeLimit::default();
        let begun = Instant::now();
        let run = async {
            for (name, unpacked) in std::mem::take(&mut self.waiting) {
                self.push(&mut publication, &name, unpacked)?;
            }
            let mut deadline = Instant::now() + self.read_timeout;
            loop {
                let arrival = tokio::select! {
                    arrival = self.next() => arrival?,
                    event = publication.event() => match event {
                        PublisherEvent::Ended(reason) => return Err(IngressError::Fabric(reason)),
                        PublisherEvent::Drain => {
                            on_drain();
                            continue;
                        }
                        PublisherEvent::KeyframeWanted | PublisherEvent::DemandGone => continue,
                    },
                    () = sleep_until(deadline) => return Err(IngressError::TimedOut("no media")),
                };
                let may_change_tracks = match &arrival {
                    PeerInput::Frame(_, unpacked) => unpacked.units.iter().any(|taken| taken.codec.is_some()),
                    PeerInput::Catalog => true,
                };
                if may_change_tracks
                    && let Some(tracks) = self.list_tracks()
                    && published.as_ref() != Some(&tracks)
                {
                    if !changes.admit(Now::default().after(begun.elapsed())) {
                        return Err(IngressError::Unusable("the tracks change too often".into()));
                    }
                    publication.set_tracks(tracks.clone())?;
                    published = Some(tracks);
                }
                if let PeerInput::Frame(index, unpacked) = arrival {
                    if !unpacked.units.is_empty() {
                        deadline = Instant::now() + self.read_timeout;
                    }
                    self.push(&mut publication, &self.tracks[index].offered.name, unpacked)?;
                    cache.charge(publication.stream().budget());
                }
            }
        };
        let Err::<std::convert::Infallible, _>(error) = run.await;
        error
    }

    /// Cancel safe.
    async fn next(&mut self) -> Result<PeerInput, IngressError> {
        // Frames that are ready would otherwise keep the worker from its other sessions.
        tokio::task::coop::consume_budget().await;
        poll_fn(|cx| {
            if let Poll::Ready(Some(catalog)) = self.catalogs.poll_next_unpin(cx) {
                self.follow(catalog);
                return Poll::Ready(Ok(PeerInput::Catalog));
            }
            for _ in 0..self.tracks.len() {
                self.turn = (self.turn + 1) % self.tracks.len();
                if let Poll::Ready(Some(unpacked)) = self.tracks[self.turn].poll_frame(cx) {
                    return Poll::Ready(Ok(PeerInput::Frame(self.turn, unpacked)));
                }
            }
            // While its broadcast is open, a publisher may replace its tracks.
            let has_ended = self.tracks.iter().all(SubscribedTrack::has_ended) && self.broadcast.is_closed();
            if has_ended { Poll::Ready(Err(IngressError::Finished)) } else { Poll::Pending }
        })
        .await
    }

    /// Subscribes to the new tracks of a catalog, and drops those that it lacks.
    fn follow(&mut self, catalog: Vec<CatalogTrack>) {
        let mut earlier = std::mem::take(&mut self.tracks);
        for offered in catalog.into_iter().take(TRACKS_MAX) {
            let codec = offered.decoder.codec.clone();
            let track = match earlier.iter().position(|track| track.offered.name == offered.name && !track.has_ended())
            {
                Some(index) => {
                    let mut track = earlier.swap_remove(index);
                    track.update(offered).then_some(track)
                }
                None => SubscribedTrack::open(&self.broadcast, offered),
            };
            match track {
                Some(track) => self.tracks.push(track),
                None if self.skipped.len() < TRACKS_MAX && !self.skipped.contains(&codec) => {
                    let codec: String = codec.chars().take(64).flat_map(char::escape_default).collect();
                    warn!(path = %self.path, codec, "skipping a track: its codec or container is not supported");
                    self.skipped.push(codec);
                }
                None => {}
            }
        }
    }

    /// Returns the tracks whose parameters are known, and gives them their ids. Without any, the ids stay.
    fn list_tracks(&mut self) -> Option<Tracks> {
        let known = self.tracks.iter().filter_map(|track| Some((track.offered.name.clone(), track.track()?)));
        let (names, tracks): (Vec<_>, Vec<_>) = known.unzip();
        let tracks = Tracks::tagged(tracks).ok()?;
        self.names = names;
        Some(tracks)
    }

    fn push(&self, publication: &mut Publication, name: &str, unpacked: Unpacked) -> Result<(), Replaced> {
        if let Some(index) = self.names.iter().position(|published| published == name) {
            let track = TrackId(index as u8);
            if unpacked.lost > 0 {
                publication.lose(unpacked.lost);
            }
            unpacked.units.into_iter().for_each(|taken| publication.push(Unit { track, ..taken.unit }));
            note_input();
            publication.flush()?;
        }
        unpacked.messages.into_iter().for_each(|message| publication.push_message(message));
        Ok(())
    }
}

impl From<Replaced> for IngressError {
    fn from(_: Replaced) -> Self {
        Self::Fabric(EndReason::Replaced)
    }
}
