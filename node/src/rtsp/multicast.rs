//! Multicast: one sender per path and node, kept by the readers that joined its group.

use std::collections::HashMap;
use std::future::poll_fn;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Weak};
use std::task::Poll;

use parking_lot::Mutex;
use tokio::sync::watch;
use tracing::info;
use weft_cluster::path::{Identity, SessionInfo};
use weft_cluster::stream::{Join, Start, Times};
use weft_cluster::{SubscribeError, Subscription};
use weft_proto::id::PathName;
use weft_proto::rtsp::machine::RtpInfo;
use weft_proto::sdp::payload_type;
use weft_proto::time::ClockRate;

use super::play::{MediaTransport, Player, UdpTarget};
use super::server::LocalServer;
use crate::egress::rtp::{RtpEgress, RtpStream};
use crate::egress::rtp_reader::{ReaderTrack, RtpReader};
use crate::session::reading::Reading;
use crate::session::record::SessionCounters;
use crate::worker::tcp::WriteQueue;

/// The groups of a node.
#[derive(Debug, Default)]
pub(super) struct MulticastGroups {
    groups: Mutex<HashMap<PathName, Weak<MulticastGroup>>>,
}

/// A group that a path is sent to, as long as somebody holds it.
#[derive(Debug)]
pub(super) struct MulticastGroup {
    /// The group's address.
    pub(super) address: Ipv4Addr,
    /// RTP port of track 0; each track has the next two.
    pub(super) rtp_port: u16,
    /// Clock and timestamp at zero of path time, by track.
    clocks: Vec<(ClockRate, u32)>,
    /// Tells the sender of new members, and ends it when dropped; the sender lets go of its end when it ends first.
    members: watch::Sender<()>,
}

impl MulticastGroup {
    /// Whether nothing is sent any more.
    pub(super) fn has_ended(&self) -> bool {
        self.members.is_closed()
    }

    /// Somebody has joined and wants to know how the tracks stand to each other: reports follow soon.
    pub(super) fn welcome(&self) {
        self.members.send_replace(());
    }

    /// Where all tracks stand at `path_micros`. Members join between two reports, so this is how they tie the tracks
    /// together at first.
    pub(super) fn rtp_info(&self, path_micros: i64) -> Vec<RtpInfo> {
        let at = |(rate, offset): &(ClockRate, u32)| (rate.from_micros(path_micros) as u32).wrapping_add(*offset);
        let info = |(track, clock)| RtpInfo { track, sequence: None, timestamp: at(clock) };
        self.clocks.iter().enumerate().map(info).collect()
    }

    /// Where a track is sent.
    pub(super) fn target(&self, track: usize) -> UdpTarget {
        let rtp = self.rtp_port.wrapping_add(2 * track as u16);
        let at = |port| SocketAddr::from((self.address, port));
        UdpTarget { rtp: at(rtp), rtcp: at(rtp.wrapping_add(1)) }
    }
}

impl MulticastGroups {
    /// The group of a path, and its sender on this worker if there is none yet.
    pub(super) async fn join(
        &self,
        local: &LocalServer,
        path: &PathName,
    ) -> Result<Arc<MulticastGroup>, SubscribeError> {
        if let Some(group) = self.find(path) {
            return Ok(group);
        }
        let server = &local.server;
        let info = SessionInfo {
            kind: "hidden",
            id: uuid::Uuid::new_v4().to_string(),
            identity: Identity { user: String::new(), address: None },
        };
        // A group has readers at different times: it starts live.
        let join = Join { from: Start::Live, times: Times::True, pace: None };
        let subscription =
            server.services.fabric.subscribe_internal(path.clone(), info, join, local.worker.gate()).await?;
        if let Some(group) = self.find(path) {
            return Ok(group);
        }
        let mut groups = self.groups.lock();
        groups.retain(|_, group| group.strong_count() > 0);
        let used: Vec<Ipv4Addr> = groups.values().filter_map(Weak::upgrade).map(|group| group.address).collect();
        let address =
            free_address(server.settings.load().multicast_groups, &used).ok_or(SubscribeError::Unavailable)?;
        let (members, news) = watch::channel(());
        let tracks = subscription.tracks().clone();
        let egress = server.egresses.of(subscription.stream(), &tracks, server.settings.load().packet_bytes_max);
        let rtp_streams = egress.rtp_streams_of(&tracks);
        let clocks = tracks
            .iter()
            .zip(&rtp_streams)
            .map(|((_, track), rtp_stream)| (track.clock_rate, rtp_stream.map_or(0, |l| l.offset)));
        let rtp_port = server.settings.load().multicast_rtp_port;
        let group = Arc::new(MulticastGroup { address, rtp_port, clocks: clocks.collect(), members });
        groups.insert(path.clone(), Arc::downgrade(&group));
        drop(groups);
        let sender = sender(local, &group, subscription, (egress, rtp_streams));
        actix_rt::spawn(send(sender, path.clone(), address, news));
        Ok(group)
    }

    fn find(&self, path: &PathName) -> Option<Arc<MulticastGroup>> {
        self.groups.lock().get(path).and_then(Weak::upgrade).filter(|group| !group.has_ended())
    }
}

fn free_address(range: crate::config::value::Ipv4Range, used: &[Ipv4Addr]) -> Option<Ipv4Addr> {
    range.addresses().find(|address| !used.contains(address))
}

fn sender(
    local: &LocalServer,
    group: &MulticastGroup,
    subscription: Subscription,
    (egress, rtp_streams): (Arc<RtpEgress>, Vec<Option<RtpStream>>),
) -> Option<Player> {
    let udp = local.udp.clone()?;
    let tracks = subscription.tracks().clone();
    let stream = subscription.stream();
    let set_up = tracks.iter().zip(rtp_streams).map(|((id, track), rtp_stream)| {
        Some(ReaderTrack {
            channel: id.0.wrapping_mul(2),
            payload_type: payload_type(id, track),
            rate: track.clock_rate,
            rtp_stream: rtp_stream?,
            next_sequence: None,
            packets: 0,
            octets: 0,
        })
    });
    let reader = RtpReader::new(egress, tracks.clone(), set_up.collect(), stream.born_wall());
    let targets = (0..tracks.len()).map(|track| Some(group.target(track))).collect();
    let media_transport = MediaTransport::Udp { sockets: udp, targets, pending: Default::default() };
    Some(Player::new(Reading::new(subscription, &local.worker), reader, media_transport))
}

/// When reports follow a member's join: its sockets are open by then.
const WELCOME: std::time::Duration = std::time::Duration::from_millis(250);

/// Sends until the last reader leaves the group or the stream ends.
async fn send(player: Option<Player>, path: PathName, address: Ipv4Addr, mut news: watch::Receiver<()>) {
    let Some(mut player) = player else { return };
    info!(%path, %address, "multicast started");
    let (mut write_queue, counters) = (WriteQueue::default(), SessionCounters::default());
    let mut reports = tokio::time::interval(super::session::REPORT_INTERVAL);
    loop {
        let woken = poll_fn(|cx| if player.reading.poll_woken(cx) { Poll::Ready(()) } else { Poll::Pending });
        tokio::select! {
            joined = news.changed() => match joined {
                Ok(()) => reports.reset_after(WELCOME),
                Err(_) => break,
            },
            _ = reports.tick() => player.send_reports(&mut write_queue, &counters),
            () = woken => player.pump(&mut write_queue, &counters),
        }
        if player.reading.subscription.ended().is_some() {
            player.send_byes(&mut write_queue);
            break;
        }
        if player.is_blocked() {
            let _ = poll_fn(|cx| player.poll_ready(cx)).await;
        }
        player.reading.note_written();
    }
    info!(%path, %address, "multicast ended");
}
