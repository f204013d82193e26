//! One broadcast for all readers of a worker that get the same media. The library keeps its groups once, and sends
//! each reader what that has time for.

use std::any::Any;
use std::cell::RefCell;
use std::collections::HashMap;
use std::future::poll_fn;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::task::Poll;

use moq_net::broadcast;
use tokio::sync::watch;
use uuid::Uuid;
use weft_cluster::path::{EndReason, Identity, ReaderRole, SessionInfo};
use weft_cluster::stream::{Join, Start, Times};
use weft_cluster::task::spawn_local;
use weft_cluster::{ReaderHandle, TrackTolerance};
use weft_proto::id::PathName;
use weft_proto::media::{Track, TrackId, VideoSet};
use weft_proto::query::parameter;
use weft_serve::pull::labels;
use weft_serve::session::SHARED_SENDER;
use weft_serve::session::permit::{Permit, Refusal};
use weft_serve::session::reading::Reading;
use weft_serve::view::choose::CodecSupport;
use weft_serve::view::{NamedCodecs, ReadTarget, asks_for_keyframes, with_transcode_hint};

use super::writer::{BroadcastWriter, carries};
use crate::server::{LocalServer, MoqServer};

/// The parameters of a query, besides `rendition`, that decide which media a reader gets.
const MEDIA_PARAMETERS: [&str; 4] = ["audio", "codecs", "frames", "language"];

/// Readers join at different times, so timestamps are never compressed for one of them.
const JOIN: Join = Join { from: Start::NewestGroup, times: Times::True, pace: None };

/// The running feeds of a worker.
#[derive(Default)]
pub(crate) struct Feeds(RefCell<HashMap<FeedKey, Weak<SharedFeed>>>);

#[derive(PartialEq, Eq, Hash)]
struct FeedKey {
    /// The requested path, whose settings and messages apply.
    path: PathName,
    rendition: Option<String>,
    query: String,
    /// The codecs that are published. A feed keeps the tracks with which it began, so it must not get readers for ever.
    codecs: Option<String>,
}

/// It runs for as long as a reader holds it.
pub(crate) struct SharedFeed {
    pub(crate) broadcast: broadcast::Producer,
    end: watch::Receiver<Option<EndReason>>,
}

/// A reader's place on a path, and its media.
pub(crate) struct Attendance {
    pub(crate) handle: Arc<ReaderHandle>,
    pub(crate) feed: Rc<SharedFeed>,
    /// Lists it as a reader of its rendition.
    pub(crate) _listing: Box<dyn Any>,
}

impl SharedFeed {
    pub(crate) async fn ended(&self) -> EndReason {
        let reason = self.end.clone().wait_for(Option::is_some).await.map(|reason| *reason);
        // The task has panicked.
        reason.ok().flatten().unwrap_or(EndReason::Shutdown)
    }
}

impl Feeds {
    /// Ignores a feed whose task has ended.
    fn find(&self, key: &FeedKey) -> Option<Rc<SharedFeed>> {
        self.0.borrow().get(key)?.upgrade().filter(|feed| feed.end.has_changed().is_ok())
    }

    fn insert(&self, key: FeedKey, feed: SharedFeed) -> Rc<SharedFeed> {
        // Another reader may have started the same feed meanwhile.
        if let Some(running) = self.find(&key) {
            return running;
        }
        let feed = Rc::new(feed);
        let mut feeds = self.0.borrow_mut();
        feeds.retain(|_, feed| feed.strong_count() > 0);
        feeds.insert(key, Rc::downgrade(&feed));
        feed
    }
}

impl LocalServer {
    /// Registers a reader, and starts its feed unless that runs.
    pub(crate) async fn attend(&self, permit: &Permit, info: SessionInfo) -> Result<Attendance, Refusal> {
        let services = &self.server.services;
        let named = NamedCodecs::of_query(&permit.query)?;
        let support = |Track { codec, .. }: &Track| match &named {
            Some(named) if carries(codec) => named.support(codec),
            _ => carries(codec).into(),
        };
        let session = info.id.clone();
        let viewer = services.viewer(permit, info);
        let mut target = services.read_target(&permit.path, &permit.query)?;
        if target.rendition.is_none() {
            target.rendition = viewer.choose(&support).await?;
        }
        let handle = viewer.attend(&target).await?;

        let rendition = target.rendition.as_ref().map(|rendition| rendition.name.clone());
        let listing = rendition.as_ref().map(|name| services.renditions.add_reader(&permit.path, name, session));
        let codecs = handle.stream().tracks().map(|tracks| labels(&tracks));
        let key = FeedKey { path: permit.path.clone(), rendition, query: media_query(&permit.query), codecs };
        let feed = match self.feeds.find(&key) {
            Some(feed) => feed,
            None => {
                let feed = self.start_feed(&target, &key.query, |track| support(track) > CodecSupport::No).await?;
                self.feeds.insert(key, feed)
            }
        };
        Ok(Attendance { handle, feed, _listing: Box::new(listing) })
    }

    async fn start_feed(
        &self,
        target: &ReadTarget,
        query: &str,
        accepts: impl Fn(&Track) -> bool,
    ) -> Result<SharedFeed, Refusal> {
        let services = &self.server.services;
        let identity = Identity { user: String::new(), address: None };
        let info = SessionInfo { kind: SHARED_SENDER, id: Uuid::new_v4().to_string(), identity };
        let videos = target.rendition.as_ref().map_or(VideoSet::ALL, |rendition| VideoSet::only(rendition.track));
        let handle =
            services.fabric.register(target.path().clone(), info.clone(), ReaderRole::Internal, videos).await?;
        let permit = services.unchecked_permit(target.requested.clone(), query, "");
        let viewer = services.viewer(&permit, info);
        let waker = self.worker.gate();
        let subscription = viewer.read(Arc::new(handle), target, (JOIN, waker), &accepts).await?;
        let subscription = viewer.with_messages(subscription, waker);

        let tracks = subscription.tracks().clone();
        let chosen: Vec<TrackId> = tracks.iter().filter(|(_, track)| accepts(track)).map(|(id, _)| id).collect();
        if chosen.is_empty() {
            let why = format!("MoQ carries none of the codecs ({})", labels(&tracks));
            return Err(Refusal::Unsupported(with_transcode_hint(why, &tracks)));
        }
        let broadcast = self.server.cache.broadcast();
        let writer = BroadcastWriter::new(&broadcast, &subscription, &chosen, asks_for_keyframes(query)?);
        let subscription = subscription.relying_on(chosen).tolerating(TrackTolerance::Parameters);
        let reading = Reading::new(subscription, &self.worker);
        let (ended, end) = watch::channel(None);
        let running = run(self.server.clone(), target.requested.clone(), reading, writer);
        let cache = self.server.cache.clone();
        spawn_local(async move {
            tokio::select! {
                reason = running => drop(ended.send_replace(Some(reason))),
                () = ended.closed() => {}
            }
            cache.report();
        });
        Ok(SharedFeed { broadcast, end })
    }
}

/// The library never blocks a writer, so the feed keeps up whatever its readers do.
async fn run(server: Arc<MoqServer>, path: PathName, mut reading: Reading, mut writer: BroadcastWriter) -> EndReason {
    loop {
        poll_fn(|cx| if reading.poll_woken(cx) { Poll::Ready(()) } else { Poll::Pending }).await;
        let batch = reading.read();
        let lists_data = !server.services.config.load().data_names(&path).is_empty();
        writer.write(&reading.subscription, &batch, lists_data);
        reading.recycle(batch);
        reading.note_written();
        server.cache.charge(reading.subscription.stream().budget());
        if let Some(reason) = reading.subscription.ended() {
            return reason;
        }
    }
}

fn media_query(query: &str) -> String {
    let pairs = MEDIA_PARAMETERS.iter().filter_map(|name| Some(format!("{name}={}", parameter(query, name)?)));
    pairs.collect::<Vec<_>>().join("&")
}
