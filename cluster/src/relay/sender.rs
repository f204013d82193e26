//! Sends all of a child's subscriptions over one connection.
//!
//! One task writes for all of them. While the connection keeps up, units go out as they arrive. When it does not, the
//! backlog stays in the logs, [`SendScheduler`] decides what goes next, and units that become too old are dropped.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use quinn::{Connection, ConnectionError, SendStream};
use tokio::sync::mpsc;
use tokio::time::{Instant, Interval, MissedTickBehavior, interval};
use weft_proto::media::{Kind, TrackId, VideoSet};
use weft_proto::time::Now;
use weft_proto::wire::relay::{DroppedGroup, ToChild};

use super::scheduler::{SendPriority, SendScheduler};
use super::track_sender::{ConnectionClosed, SendProgress, TrackSender, TrackSink};
use crate::clock::Clock;
use crate::stream::{Bookmark, WakeReader};
use crate::subscription::ReaderHandle;

/// A child's subscriptions on one connection.
pub(super) struct RelaySender {
    connection: Connection,
    clock: Clock,
    wait_max: Duration,
    inner: RefCell<Inner>,
    /// Subscriptions whose stream has new units.
    woken: RefCell<BTreeSet<u64>>,
    waker: Cell<Option<Waker>>,
}

/// Wakes one subscription of a sender.
pub(super) struct SubscriptionWaker {
    pub(super) sender: Rc<RelaySender>,
    pub(super) id: u64,
}

impl WakeReader for SubscriptionWaker {
    fn wake(&self) {
        self.sender.wake(self.id);
    }
}

#[derive(Default)]
struct Inner {
    subscriptions: BTreeMap<u64, ChildSubscription>,
    /// The track senders that are waiting to write.
    scheduler: SendScheduler,
    opening: Option<OpenStreamFuture>,
    window_updated: Option<Instant>,
    /// Whether the child's Raft log is behind.
    is_child_lagging: bool,
    /// Whether media leaves room on the link for the log. It starts once the link is also found to be full.
    is_yielding: bool,
}

type OpenStreamFuture = Pin<Box<dyn Future<Output = Result<SendStream, ConnectionError>>>>;

struct ChildSubscription {
    /// The child's registration as a reader of the path.
    handle: ReaderHandle,
    /// Keeps the units that have not been sent.
    bookmark: Bookmark,
    ended: bool,
    senders: BTreeMap<TrackId, TrackSender>,
    /// The log index at which new track senders start.
    from: u64,
    messages: mpsc::Sender<ToChild>,
}

/// After this many blocked writes, the connection is considered full and the remaining senders are not tried.
const BLOCKED_WRITES_MAX: usize = 4;

/// How often waiting units are rechecked while the connection is blocked, because they may have become too old.
const RECHECK_INTERVAL: Duration = Duration::from_millis(50);

/// How often the send window is adjusted.
const WINDOW_UPDATE_INTERVAL: Duration = Duration::from_millis(20);

/// How much may be buffered in the connection beyond the data in flight: 50 ms at its rate, within these bounds.
const SLACK: Duration = Duration::from_millis(50);
const SLACK_MIN: u64 = 64 << 10;
const SLACK_MAX: u64 = 1 << 20;

/// How often the child's progress is checked. A log keeps at least a second, which covers two checks and a round trip.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(250);

/// The smallest send window while media yields to the Raft log.
const YIELDING_WINDOW_MIN: u64 = 8 << 10;

impl RelaySender {
    /// Creates the sender for a newly connected child.
    pub(super) fn new(connection: Connection, clock: Clock, wait_max: Duration) -> Rc<Self> {
        let mut inner = Inner::default();
        inner.update_send_window(&connection);
        Rc::new(Self {
            connection,
            clock,
            wait_max,
            inner: RefCell::new(inner),
            woken: RefCell::default(),
            waker: Cell::new(None),
        })
    }

    /// Starts sending a stream from log index `from`. `messages` go to the child on the subscription's control stream.
    pub(super) fn add(&self, id: u64, handle: ReaderHandle, from: u64, messages: mpsc::Sender<ToChild>) {
        let bookmark = handle.stream().bookmark();
        bookmark.set(from);
        let subscription =
            ChildSubscription { handle, bookmark, ended: false, senders: BTreeMap::new(), from, messages };
        self.inner.borrow_mut().subscriptions.insert(id, subscription);
        self.wake(id);
    }

    /// Changes the video tracks whose payloads a subscription gets.
    pub(super) fn set_videos(&self, id: u64, videos: VideoSet) {
        if let Some(subscription) = self.inner.borrow().subscriptions.get(&id) {
            subscription.handle.set_videos(videos);
        }
        self.wake(id);
    }

    /// Stops sending a subscription. Data that has already been written is still delivered.
    pub(super) fn remove(&self, id: u64) {
        let mut inner = self.inner.borrow_mut();
        inner.scheduler.forget(id);
        if let Some(mut subscription) = inner.subscriptions.remove(&id) {
            subscription.senders.values_mut().for_each(TrackSender::finish);
            subscription.handle.stream().restore_history();
        }
    }

    /// Signals that a subscription's stream has new units.
    fn wake(&self, id: u64) {
        self.woken.borrow_mut().insert(id);
        if let Some(waker) = self.waker.take() {
            waker.wake();
        }
    }

    /// Sets whether the child's Raft log is behind. On a full link, media then yields until it has caught up.
    pub(super) fn set_child_lagging(&self, is_lagging: bool) {
        self.inner.borrow_mut().is_child_lagging = is_lagging;
    }

    /// Returns the number of tracks with units waiting for the connection, and the longest wait.
    pub(super) fn waiting(&self) -> (usize, Duration) {
        let inner = self.inner.borrow();
        let waits = inner.subscriptions.values().flat_map(|subscription| subscription.senders.values());
        let since: Vec<Now> = waits.filter_map(TrackSender::waits_since).collect();
        let now = self.clock.now();
        (since.len(), since.iter().min().map_or(Duration::ZERO, |since| now.since(*since)))
    }

    /// Writes until the connection ends.
    pub(super) async fn run(&self) {
        let mut rechecks = interval(RECHECK_INTERVAL);
        rechecks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        tokio::select! {
            () = poll_fn(|cx| self.poll(&mut rechecks, cx)) => {}
            () = self.watch_progress() => {}
        }
    }

    /// Releases what has been sent, unless the child is silent or behind. It may then reconnect and resume where it was,
    /// so its streams keep their whole history. Never returns.
    async fn watch_progress(&self) {
        let mut acks = 0;
        loop {
            tokio::time::sleep(PROGRESS_INTERVAL).await;
            let stats = self.connection.stats();
            let is_silent = core::mem::replace(&mut acks, stats.frame_rx.acks) == acks;
            let (_, longest_wait) = self.waiting();
            let may_reconnect = is_silent || stats.path.rtt + longest_wait > PROGRESS_INTERVAL;
            for ChildSubscription { handle, bookmark, senders, from, .. } in self.inner.borrow().subscriptions.values()
            {
                bookmark.set(senders.values().map(TrackSender::next_index).min().unwrap_or(*from));
                if may_reconnect {
                    handle.stream().restore_history();
                }
            }
        }
    }

    fn poll(&self, rechecks: &mut Interval, cx: &mut Context<'_>) -> Poll<()> {
        self.waker.set(Some(cx.waker().clone()));
        let now = self.clock.now();
        let mut inner = self.inner.borrow_mut();
        for id in core::mem::take(&mut *self.woken.borrow_mut()) {
            inner.wake(id, (now, self.wait_max));
        }
        let written = inner.write(&self.connection, (now, self.wait_max), cx);
        if written.is_err() {
            return Poll::Ready(());
        }
        inner.update_send_window(&self.connection);
        if !inner.scheduler.is_empty() {
            // A due tick wakes this task again, and polling until `Pending` registers for the next tick.
            while rechecks.poll_tick(cx).is_ready() {
                cx.waker().wake_by_ref();
            }
        }
        Poll::Pending
    }
}

impl ChildSubscription {
    /// Gives each track a sender.
    fn follow_tracks(&mut self, id: u64, now: Now) {
        let stream = self.handle.stream();
        let Some(current) = stream.tracks() else { return };
        let mut longest = current.clone();
        if self.senders.is_empty() {
            // The first units may have tracks that have left since.
            stream.look(self.from, |entry| {
                if entry.tracks.len() > longest.len() {
                    longest = entry.tracks.clone();
                }
                true
            });
        } else if !self.senders.contains_key(&TrackId(current.len() as u8 - 1)) {
            // A new track has no units in the trimmed part of the log, so the child misses none.
            self.from = self.from.max(stream.bounds().0);
        }
        let videos = self.handle.videos();
        for (track, known) in &longest {
            let kind = current.get(track).unwrap_or(known).kind();
            self.senders
                .entry(track)
                .or_insert_with(|| TrackSender::new(id, track, kind, self.from, now))
                .configure(kind, videos);
        }
        // Most paths have no messages, and need no sender that looks for them.
        if !self.senders.contains_key(&TrackId::MESSAGES)
            && let Some(first) = stream.first_message()
        {
            let sender = TrackSender::new(id, TrackId::MESSAGES, Kind::Data, first.max(self.from), now);
            self.senders.insert(TrackId::MESSAGES, sender);
        }
    }
}

impl Inner {
    /// Schedules all track senders of a subscription to check the log.
    fn wake(&mut self, id: u64, (now, wait_max): (Now, Duration)) {
        let Some(subscription) = self.subscriptions.get_mut(&id) else { return };
        if subscription.handle.ended().is_some() && !core::mem::replace(&mut subscription.ended, true) {
            // If the child is not reading its messages, it has to detect the end by itself.
            let _ = subscription.messages.try_send(ToChild::Ended(()));
        }
        subscription.follow_tracks(id, now);
        for (track, sender) in &subscription.senders {
            match self.scheduler.class_of((id, *track)) {
                None => self.scheduler.wait((id, *track), sender.class()),
                Some(SendPriority::Video | SendPriority::Late) => {
                    // A newer group has arrived, so the sender is on time again.
                    if let Some(class) = sender.class_after(subscription.handle.stream(), now, wait_max) {
                        self.scheduler.wait((id, *track), class);
                    }
                }
                Some(_) => {}
            }
        }
    }

    fn write(
        &mut self,
        connection: &Connection,
        (now, wait_max): (Now, Duration),
        cx: &mut Context<'_>,
    ) -> Result<(), ConnectionClosed> {
        let mut blocked = 0;
        let mut after = None;
        while blocked < BLOCKED_WRITES_MAX {
            let Some(slot) = self.scheduler.next(after) else { break };
            after = Some(slot);
            let (id, track) = slot.sender;
            let Self { subscriptions, scheduler, opening, .. } = self;
            let Some(ChildSubscription { handle, senders, messages, .. }) = subscriptions.get_mut(&id) else {
                scheduler.idle(slot.sender);
                continue;
            };
            let Some(sender) = senders.get_mut(&track) else { continue };
            let stream = handle.stream();
            if slot.class != SendPriority::Late && sender.is_late(stream, now, wait_max) {
                // Requeue it behind the senders that are on time.
                scheduler.wait(slot.sender, SendPriority::Late);
                continue;
            }
            let before = sender.written();
            let progress =
                sender.poll(stream, &mut ConnectionSink { messages, connection, opening }, (now, wait_max), cx)?;
            scheduler.wrote(slot, sender.written() - before);
            match progress {
                SendProgress::Idle => scheduler.idle(slot.sender),
                SendProgress::Blocked => {
                    blocked += 1;
                    let is_late = sender.is_late(stream, now, wait_max);
                    scheduler.wait(slot.sender, if is_late { SendPriority::Late } else { sender.class() });
                }
            }
        }
        Ok(())
    }

    /// Sizes the send window from the congestion window, so that little media is buffered where it cannot be dropped.
    fn update_send_window(&mut self, connection: &Connection) {
        if self.window_updated.is_some_and(|at| at.elapsed() < WINDOW_UPDATE_INTERVAL) {
            return;
        }
        self.window_updated = Some(Instant::now());
        let (window, rtt) = (connection.congestion_state().window(), connection.rtt().max(Duration::from_micros(100)));
        self.is_yielding = self.is_child_lagging && (self.is_yielding || !self.scheduler.is_empty());
        if self.is_yielding {
            // The window is twice what the link holds, so this leaves half of it free.
            return connection.set_send_window((window / 4).max(YIELDING_WINDOW_MIN));
        }
        let slack = (window as f64 * SLACK.as_secs_f64() / rtt.as_secs_f64()) as u64;
        connection.set_send_window(window.saturating_add(slack.clamp(SLACK_MIN, SLACK_MAX)));
    }
}

struct ConnectionSink<'a> {
    messages: &'a mpsc::Sender<ToChild>,
    connection: &'a Connection,
    opening: &'a mut Option<OpenStreamFuture>,
}

impl TrackSink for ConnectionSink<'_> {
    fn poll_open(&mut self, cx: &mut Context<'_>) -> Poll<Result<SendStream, ConnectionClosed>> {
        let connection = self.connection.clone();
        let open = self.opening.get_or_insert_with(|| Box::pin(async move { connection.open_uni().await }));
        let opened = std::task::ready!(open.as_mut().poll(cx));
        *self.opening = None;
        Poll::Ready(opened.map_err(|_| ConnectionClosed))
    }

    fn dropped(&mut self, _: u64, dropped: DroppedGroup) {
        // If the child is not reading its messages, it times out waiting for the group instead.
        let _ = self.messages.try_send(ToChild::Dropped(dropped));
    }
}
