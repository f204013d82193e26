//! The parent's side of a relay: accepts a child's subscriptions and serves them.

use std::cell::Cell;
use std::collections::HashMap;
use std::rc::Rc;
use std::time::{Duration, Instant};

use quinn::{Connection, RecvStream, SendStream};
use tokio::sync::mpsc;
use tracing::{debug, info};
use weft_proto::id::{Epoch, PathName};
use weft_proto::media::VideoSet;
use weft_proto::wire::entry::NodeId;
use weft_proto::wire::relay::{RelayRefusal, Subscribe, SubscribeOk, ToChild, ToParent, encode_tracks};

use super::sender::{RelaySender, SubscriptionWaker};
use super::shard::Shard;
use super::{framing, request, tree};
use crate::limits::{RELAY_DEADLINE, RELAY_HANDED_ON_MAX};
use crate::ownership::LOCAL_EPOCH;
use crate::subscription::ReaderHandle;
use crate::task::spawn_local;
use crate::trace::{SpanKey, Trace, Waiter};

/// Maximum queued control messages per subscription. Each reports a dropped group.
const CONTROL_QUEUE_MAX: usize = 256;

/// A subscription ends within this time after its path has left the child's scope.
const SCOPE_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Serves a child until its connection ends.
pub(super) async fn serve(shard: &Rc<Shard>, connection: Connection, child: NodeId) {
    // A connection that only checks the port is not logged.
    let is_used = Cell::new(false);
    let relays = &shard.relays.0;
    let sender = RelaySender::new(connection.clone(), relays.clock, relays.latency_max);
    let number = shard.children.borrow_mut().add(child, connection.clone(), sender.clone());
    shard.has_work.notify_one();
    let subscriptions = async {
        while let Ok((send, recv)) = connection.accept_bi().await {
            if !is_used.replace(true) {
                info!(%child, "relay subscriber connected");
            }
            let (shard, sender) = (shard.clone(), sender.clone());
            spawn_local(async move {
                if subscription(&shard, &sender, child, send, recv).await.is_none() {
                    debug!(%child, "relay subscription closed during setup");
                }
            });
        }
    };
    tokio::select! {
        () = subscriptions => {}
        () = sender.run() => {}
    }
    shard.children.borrow_mut().remove(number);
    if is_used.get() {
        let reason = connection.close_reason().map(|reason| reason.to_string()).unwrap_or_default();
        info!(%child, reason, "relay subscriber disconnected");
    }
}

async fn subscription(
    shard: &Rc<Shard>,
    sender: &Rc<RelaySender>,
    child: NodeId,
    mut send: SendStream,
    mut recv: RecvStream,
) -> Option<()> {
    let id = send.id().index();
    send.set_priority(CONTROL_PRIORITY).ok()?;
    let first = tokio::time::timeout(RELAY_DEADLINE, framing::read(&mut recv, RELAY_DEADLINE)).await.ok()?.ok()?;
    let request = match ToParent::decode(&first) {
        Ok(Some(ToParent::Subscribe(request))) => request,
        Ok(Some(question)) => {
            // If there is no response or the child has gone, the stream simply ends.
            let _ = request::reply(shard, child, question, &mut send).await;
            return Some(());
        }
        _ => return None,
    };
    let parent = Subscribe::span_key(&first).map_or(SpanKey::ROOT, SpanKey);
    let span = Trace::Path(&request.path).span("serve relay").child_of(parent).set("weft.peer", child);
    let span = span.waiting_as(Waiter::Reader, &request.path);
    let answer = accept(shard, child, &request, Subscribe::videos(&first)).await;
    span.outcome(&answer);
    let (handle, accepted) = match answer {
        Ok(accepted) => accepted,
        Err(refusal) => {
            debug!(%child, path = %request.path, %refusal, "relay subscription refused");
            framing::write(&mut send, ToChild::Refused(refusal).encode()).await.ok()?;
            let _ = send.finish();
            return Some(());
        }
    };
    framing::write(&mut send, ToChild::Accepted(accepted).encode()).await.ok()?;
    #[cfg(debug_assertions)]
    if let Some(message) = weft_proto::wire::next_level::unknown_message() {
        framing::write(&mut send, message).await.ok()?;
    }
    let stream = handle.stream().clone();
    // This comes first, because it tells the child whether a publisher has followed the one that left.
    if let Some(live) = stream.live(shard.relays.0.clock.now()) {
        framing::write(&mut send, ToChild::Live(live).encode()).await.ok()?;
    }
    let mut departures = handle.departures();
    let left_at = *departures.borrow_and_update();
    if let Some(end) = left_at {
        framing::write(&mut send, ToChild::Left(end).encode()).await.ok()?;
    }
    let (to_child, mut waiting) = mpsc::channel(CONTROL_QUEUE_MAX);
    let from = stream.find(request.from);
    debug!(%child, path = %request.path, after = ?request.from, "relay subscription started");
    sender.add(id, handle, from, to_child);
    let listener = Rc::new(SubscriptionWaker { sender: sender.clone(), id });
    shard.listen_to(&stream, &listener);
    let excluded = async {
        while shard.relays.is_in_scope(child, &request.path) {
            tokio::time::sleep(SCOPE_CHECK_INTERVAL).await;
        }
    };
    let mut excluded = std::pin::pin!(excluded);
    loop {
        tokio::select! {
            () = &mut excluded => break,
            message = framing::read(&mut recv, RELAY_DEADLINE) => match message.map(|frame| ToParent::decode(&frame)) {
                Ok(Ok(Some(ToParent::KeyframeWanted(())))) => stream.want_keyframe(),
                Ok(Ok(Some(ToParent::Videos(videos)))) => sender.set_videos(id, videos),
                // Ignore messages from a newer release.
                Ok(Ok(_)) => {}
                Ok(Err(_)) | Err(_) => break,
            },
            Ok(()) = departures.changed() => {
                let Some(end) = *departures.borrow_and_update() else { continue };
                if framing::write(&mut send, ToChild::Left(end).encode()).await.is_err() {
                    break;
                }
            }
            Some(message) = waiting.recv() => {
                let is_last = matches!(message, ToChild::Ended(()));
                if framing::write(&mut send, message.encode()).await.is_err() || is_last {
                    break;
                }
            }
        }
    }
    shard.stop_listening(&stream, &listener);
    sender.remove(id);
    let _ = send.finish();
    Some(())
}

/// Decides whether to serve a child's subscription. The path may first have to be relayed to this node.
async fn accept(
    shard: &Shard,
    child: NodeId,
    request: &Subscribe,
    videos: VideoSet,
) -> Result<(ReaderHandle, SubscribeOk), RelayRefusal> {
    let relays = &shard.relays;
    let Subscribe { path, epoch, hops, .. } = request;
    if hops.first() != Some(&child) || hops.contains(&relays.0.me) {
        return Err(RelayRefusal::Loop);
    }
    if !relays.is_in_scope(child, path) {
        return Err(RelayRefusal::NoStream);
    }
    let handle = relays.attend(path, child, videos).await.ok_or(RelayRefusal::NoStream)?;
    let above = above(shard, path, handle.stream().epoch());
    if !tree::may_pass(&above, hops) {
        return Err(RelayRefusal::Loop);
    }
    let stream = handle.stream();
    let tracks = stream.tracks().ok_or(RelayRefusal::NoStream)?;
    if stream.epoch() < *epoch {
        return Err(RelayRefusal::NoStream);
    }
    // Media that a node published while offline is not relayed. The child retries, and starts with the next group.
    let start = stream.find(request.from);
    if stream.look(start, |entry| entry.position.epoch == LOCAL_EPOCH).is_some_and(|end| end > start) {
        stream.want_keyframe();
        return Err(RelayRefusal::NoStream);
    }
    let children = relays.registry().map(|registry| registry.children_of(path)).unwrap_or_default();
    if let Some(others) = tree::redirect_targets(path, hops, &children)
        && let others = relays.usable_parents(child, others)
        && !others.is_empty()
        && shard.redirected.borrow_mut().note(path, child)
    {
        return Err(RelayRefusal::Busy(others));
    }
    let (epoch, newest) = (stream.epoch(), stream.newest());
    let accepted = SubscribeOk { epoch, tracks: encode_tracks(&tracks), above, newest };
    Ok((handle, accepted))
}

/// Recently redirected children. A child that comes back has found no other parent, and is served.
#[derive(Default)]
pub(super) struct RedirectedChildren(HashMap<(PathName, NodeId), Instant>);

impl RedirectedChildren {
    /// Records a redirect. Returns false if the child was redirected recently or the table is full.
    fn note(&mut self, path: &PathName, child: NodeId) -> bool {
        self.0.retain(|_, at| at.elapsed() < REDIRECT_TTL);
        let may = self.0.len() < RELAY_HANDED_ON_MAX && !self.0.contains_key(&(path.clone(), child));
        if may {
            self.0.insert((path.clone(), child), Instant::now());
        }
        may
    }
}

/// A redirected child that comes back within this time is served. Longer than it takes to try the other nodes.
const REDIRECT_TTL: Duration = Duration::from_secs(20);

/// Returns the nodes that a path passes through, from the owner to this node. `epoch` is that of its media.
fn above(shard: &Shard, path: &PathName, epoch: Epoch) -> Vec<NodeId> {
    let relays = &shard.relays.0;
    let mut above = relays.above.lock().get(path).cloned().unwrap_or_default();
    above.push(relays.me);
    // A node that has just become the owner still lists its former parents, and its children keep that list.
    let state = relays.state.read();
    let owner = state.paths().get(path).filter(|record| record.epoch >= epoch).and_then(|record| record.owner_node());
    above.split_off(above.iter().rposition(|node| Some(*node) == owner).unwrap_or(0))
}

/// Control messages take priority over all media.
const CONTROL_PRIORITY: i32 = 3;
