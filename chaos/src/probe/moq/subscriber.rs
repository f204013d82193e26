//! One reader's connection: it subscribes to the catalog, and then to the first video and audio tracks in it.

use std::collections::BTreeMap;
use std::error::Error;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use hang::Catalog;
use hang::catalog::{Container, PRIORITY};
use moq_net::{Hop, SessionError, broadcast, group, origin, track};
use quinn::crypto::rustls::QuicClientConfig;
use quinn::{Connection, ConnectionError, Endpoint, VarInt};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout, timeout_at};
use weft_cluster::task::spawn_local;

use super::reader::{self, FragmentSender, MoqReader, TrackKind};
use crate::probe::ProbeError;
use crate::probe::url::Url;

/// The limit for the handshake, and again for the catalog.
const TIMEOUT: Duration = Duration::from_secs(10);

/// A group that is this far behind the newest one is given up, by the server and by the reader.
const GROUP_AGE_MAX: Duration = Duration::from_secs(1);

type AnyResult<T> = Result<T, Box<dyn Error>>;

pub(super) struct MoqSubscriber {
    pub(super) url: Url,
    pub(super) peer: SocketAddr,
    /// Gets the reader once the server has accepted it.
    pub(super) outcome: oneshot::Sender<Result<MoqReader, ProbeError>>,
}

/// A session after its handshake.
struct Connected {
    connection: Connection,
    session: moq_net::Session,
    /// Has the broadcasts that the server announces.
    origin: origin::Producer,
    /// The task that drives the session, and returns the reason for its end.
    end: JoinHandle<ConnectionError>,
}

/// A broadcast that the server lets this client read.
struct JoinedBroadcast {
    session: moq_net::Session,
    _origin: origin::Producer,
    broadcast: broadcast::Consumer,
    video: String,
    audio: Option<(String, TrackKind)>,
}

/// Each group has its own stream, so one can overtake another. The library's own ordering would then skip the earlier
/// one, which would count as the server's loss.
struct OrderedGroups {
    track: track::Subscriber,
    waiting: BTreeMap<u64, group::Consumer>,
    next_sequence: Option<u64>,
}

impl MoqSubscriber {
    /// Runs until the reader is dropped, or the server ends the session or the video.
    pub(super) async fn run(self) {
        match self.start().await {
            Ok((joined, fragments, reader)) => {
                let _ = self.outcome.send(Ok(reader));
                joined.receive(&fragments).await;
            }
            Err(error) => drop(self.outcome.send(Err(error))),
        }
    }

    async fn start(&self) -> Result<(JoinedBroadcast, FragmentSender, MoqReader), ProbeError> {
        let peer = self.peer;
        let connected = timeout(TIMEOUT, self.connect()).await.unwrap_or_else(|_| Err("no answer".into()));
        let Connected { connection, session, origin, mut end } =
            connected.map_err(|error| ProbeError::Session { peer, what: format!("QUIC: {error}") })?;
        let joined = tokio::select! {
            biased;
            Ok(end) = &mut end => return Err(self.refusal(end)),
            joined = timeout(TIMEOUT, JoinedBroadcast::open(session, origin)) => joined,
        };
        let joined = joined.unwrap_or_else(|_| Err("no catalog has arrived".into()));
        let joined = joined.map_err(|error| ProbeError::Session { peer, what: format!("MoQ: {error}") })?;
        let (fragments, reader) = reader::queue(connection).map_err(ProbeError::io("create event"))?;
        Ok((joined, fragments, reader))
    }

    async fn connect(&self) -> AnyResult<Connected> {
        let connection = self.dial().await?;
        let (origin, driver) = origin::Producer::new(origin::Config::new(Hop::random()));
        spawn_local(moq_net::time::run(driver));
        let target = format!("/{}{}", self.url.path, self.url.query_with_credentials());
        let client = moq_net::Client::new().with_subscriber(origin.clone()).with_path(target);
        let transport = web_transport_quinn::Session::raw(connection.clone());
        let (session, driver) = client.connect(Instant::now().into_std(), transport).await?;
        let watched = connection.clone();
        let end = spawn_local(async move {
            // The driver answers the server's close with its own, which replaces the reason. So it is polled last.
            tokio::select! {
                biased;
                end = watched.closed() => end,
                _ = moq_net::time::run(driver) => watched.closed().await,
            }
        });
        Ok(Connected { connection, session, origin, end })
    }

    /// Each reader has a socket of its own, as separate clients have.
    async fn dial(&self) -> AnyResult<Connection> {
        let mut tls = rustls::ClientConfig::clone(&self.url.tls.clone().unwrap_or_default().client_config());
        tls.alpn_protocols = moq_net::ALPNS.iter().map(|name| name.as_bytes().to_vec()).collect();
        let config = quinn::ClientConfig::new(Arc::new(QuicClientConfig::try_from(tls)?));
        let host = self.url.authority.rsplit_once(':').map_or("", |(host, _)| host.trim_matches(['[', ']']));
        let any = if self.peer.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
        Ok(Endpoint::client(SocketAddr::new(any, 0))?.connect_with(config, self.peer, host)?.await?)
    }

    fn refusal(&self, end: ConnectionError) -> ProbeError {
        let peer = self.peer;
        let ConnectionError::ApplicationClosed(close) = end else {
            return ProbeError::Session { peer, what: format!("QUIC: {end}") };
        };
        let reason = String::from_utf8_lossy(&close.reason).into_owned();
        if close.error_code == VarInt::from_u32(SessionError::Unauthorized.to_code()) {
            return ProbeError::Unauthorized { peer, reason };
        }
        ProbeError::Session { peer, what: format!("closed by the server: {reason}") }
    }
}

impl JoinedBroadcast {
    /// The URL's path goes into the setup, so the broadcast has the empty name.
    async fn open(session: moq_net::Session, origin: origin::Producer) -> AnyResult<Self> {
        let broadcast = origin.consume().routed_broadcast("").await?;
        let catalogs = broadcast.track(Catalog::DEFAULT_NAME)?.subscribe(Catalog::default_subscription()).await?;
        let catalog: Catalog = hang::catalog::Consumer::new(catalogs).next().await?.ok_or("the broadcast has ended")?;
        let is_cmaf = |container: &Container| matches!(container, Container::Cmaf { .. });
        let video = catalog.video.renditions.into_iter().find(|(_, track)| is_cmaf(&track.container));
        let (video, _) = video.ok_or("the catalog has no video in CMAF")?;
        let audio = catalog.audio.renditions.into_iter().find(|(_, track)| is_cmaf(&track.container));
        let audio = audio.map(|(name, track)| (name, TrackKind::Audio { sample_rate: track.sample_rate }));
        Ok(Self { session, _origin: origin, broadcast, video, audio })
    }

    async fn receive(self, fragments: &FragmentSender) {
        let audio = async {
            if let Some((name, kind)) = &self.audio {
                self.receive_track(name, *kind, fragments).await?;
            }
            std::future::pending::<AnyResult<()>>().await
        };
        tokio::select! {
            _ = self.receive_track(&self.video, TrackKind::Video, fragments) => {}
            _ = audio => {}
            _ = self.session.closed() => {}
            () = fragments.closed() => {}
        }
        self.session.abort(moq_net::Error::Cancel);
    }

    /// Reads each group to its end before the next, as a decoder must.
    async fn receive_track(&self, name: &str, kind: TrackKind, fragments: &FragmentSender) -> AnyResult<()> {
        let priority = if matches!(kind, TrackKind::Video) { PRIORITY.video } else { PRIORITY.audio };
        let subscription = track::Subscription::default().with_priority(priority).with_max_age(GROUP_AGE_MAX);
        let track = self.broadcast.track(name)?.subscribe(subscription).await?;
        let mut groups = OrderedGroups { track, waiting: BTreeMap::new(), next_sequence: None };
        while let Some(mut group) = groups.next().await {
            // A dropped group ends with an error. The stamps of the next one show how much is lost.
            while let Ok(Some(frame)) = group.read_frame().await {
                fragments.send(kind, frame.payload).await;
            }
        }
        Ok(())
    }
}

impl OrderedGroups {
    /// Returns `None` once the track has ended.
    async fn next(&mut self) -> Option<group::Consumer> {
        while self.waiting.is_empty() {
            let group = self.track.recv_group().await.ok()??;
            self.add(group);
        }
        let deadline = Instant::now() + GROUP_AGE_MAX;
        while self.next_sequence.is_some_and(|next| !self.waiting.contains_key(&next))
            && let Ok(Ok(Some(group))) = timeout_at(deadline, self.track.recv_group()).await
        {
            self.add(group);
        }
        let (sequence, group) = self.waiting.pop_first()?;
        self.next_sequence = Some(sequence + 1);
        Some(group)
    }

    fn add(&mut self, group: group::Consumer) {
        if self.next_sequence.is_none_or(|next| group.sequence >= next) {
            self.waiting.insert(group.sequence, group);
        }
    }
}
