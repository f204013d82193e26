//! Multicast: one sender per path and node, kept alive by the readers in its group.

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
use weft_cluster::task::spawn_local;
use weft_cluster::{SubscribeError, Subscription};
use weft_media::egress::rtp::{RtpEgress, RtpStream};
use weft_media::egress::rtp_reader::{ReaderTrack, RtpReader};
use weft_proto::id::PathName;
use weft_proto::rtsp::machine::RtpInfo;
use weft_proto::sdp::payload_type;
use weft_proto::time::ClockRate;
use weft_serve::io::worker::tcp::WriteQueue;
use weft_serve::session::permit::Refusal;
use weft_serve::session::reading::Reading;
use weft_serve::session::registry::SessionCounters;
use weft_serve::view::ReadTarget;

use super::play::Player;
use super::send::{MediaTransport, PacketSender, UdpTarget};
use super::server::LocalServer;
use super::udp_outbox::UdpOutbox;

/// The multicast groups of a node.
#[derive(Debug, Default)]
pub(super) struct MulticastGroups {
    groups: Mutex<HashMap<PathName, Weak<MulticastGroup>>>,
}

/// The multicast group of a path. Sending stops when the last reference is dropped.
#[derive(Debug)]
pub(super) struct MulticastGroup {
    /// The group's address.
    pub(super) address: Ipv4Addr,
    /// The RTP port of track 0. Each further track uses the next pair of ports.
    pub(super) rtp_port: u16,
    /// The clock rate of each track, and its RTP timestamp at path time zero.
    clocks: Vec<(ClockRate, u32)>,
    /// Notifies the sender of new members, and stops it when dropped. The channel closes if the sender stops first.
    members: watch::Sender<()>,
}

impl MulticastGroup {
    /// Whether the sender has stopped.
    pub(super) fn has_ended(&self) -> bool {
        self.members.is_closed()
    }

    /// Schedules early sender reports so that a new member can synchronise the tracks.
    pub(super) fn schedule_reports(&self) {
        self.members.send_replace(());
    }

    /// Returns the RTP timestamp of each track at `path_micros`. New members use these to synchronise the tracks until
    /// the next sender report.
    pub(super) fn rtp_info(&self, path_micros: i64) -> Vec<RtpInfo> {
        let at = |(rate, offset): &(ClockRate, u32)| (rate.from_micros(path_micros) as u32).wrapping_add(*offset);
        let info = |(track, clock)| RtpInfo { track, sequence: None, timestamp: at(clock) };
        self.clocks.iter().enumerate().map(info).collect()
    }

    /// Returns the destination of a track.
    pub(super) fn target(&self, track: usize) -> UdpTarget {
        let rtp = self.rtp_port.wrapping_add(2 * track as u16);
        let at = |port| SocketAddr::from((self.address, port));
        UdpTarget { rtp: at(rtp), rtcp: at(rtp.wrapping_add(1)) }
    }
}

impl MulticastGroups {
    /// Returns the group of a path. If there is none yet, creates it and starts its sender on this worker.
    pub(super) async fn join(&self, local: &LocalServer, path: &PathName) -> Result<Arc<MulticastGroup>, Refusal> {
        if let Some(group) = self.find(path) {
            return Ok(group);
        }
        let server = &local.server;
        let info = SessionInfo {
            kind: weft_serve::session::SHARED_SENDER,
            id: uuid::Uuid::new_v4().to_string(),
            identity: Identity { user: String::new(), address: None },
        };
        // Readers join a group at different times, so it starts at the live edge.
        let join = Join { from: Start::Live, times: Times::True, pace: None };
        let subscription =
            server.services.fabric.subscribe_internal(path.clone(), info, join, local.worker.gate()).await?;
        let target = ReadTarget { requested: path.clone(), rendition: None };
        let subscription = server.services.with_audio(subscription, &target, "", |_| true).await?;
        if let Some(group) = self.find(path) {
            return Ok(group);
        }
        let mut groups = self.groups.lock();
        groups.retain(|_, group| group.strong_count() > 0);
        let used: Vec<Ipv4Addr> = groups.values().filter_map(Weak::upgrade).map(|group| group.address).collect();
        let address =
            free_address(server.settings.load().multicast_groups, &used).ok_or(SubscribeError::Unavailable)?;
        let (members, joins_rx) = watch::channel(());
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
        spawn_local(send(sender, path.clone(), address, joins_rx));
        Ok(group)
    }

    fn find(&self, path: &PathName) -> Option<Arc<MulticastGroup>> {
        self.groups.lock().get(path).and_then(Weak::upgrade).filter(|group| !group.has_ended())
    }
}

fn free_address(range: weft_config::value::Ipv4Range, used: &[Ipv4Addr]) -> Option<Ipv4Addr> {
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
    let reader = RtpReader::new(egress, tracks.clone(), set_up.collect(), stream.zero());
    let targets = (0..tracks.len()).map(|track| Some(group.target(track))).collect();
    let media_transport = MediaTransport::Udp { targets, outbox: UdpOutbox::new(udp) };
    let sender = PacketSender::new(reader, media_transport, std::rc::Rc::default());
    Some(Player::new(Reading::for_rtp(subscription, &local.worker), sender))
}

/// The delay between a join and the next sender reports, which gives the member time to open its sockets.
const JOIN_REPORT_DELAY: std::time::Duration = std::time::Duration::from_millis(250);

/// Sends until the last reader leaves the group or the stream ends.
async fn send(player: Option<Player>, path: PathName, address: Ipv4Addr, mut joins_rx: watch::Receiver<()>) {
    let Some(mut player) = player else { return };
    info!(%path, %address, "multicast started");
    let (mut write_queue, counters) = (WriteQueue::default(), SessionCounters::default());
    let mut reports = tokio::time::interval(super::session::REPORT_INTERVAL);
    loop {
        let woken = poll_fn(|cx| if player.reading.poll_woken(cx) { Poll::Ready(()) } else { Poll::Pending });
        tokio::select! {
            joined = joins_rx.changed() => match joined {
                Ok(()) => reports.reset_after(JOIN_REPORT_DELAY),
                Err(_) => break,
            },
            _ = reports.tick() => player.sender.send_reports(&mut write_queue, &counters),
            () = woken => player.pump(&mut write_queue, &counters),
        }
        if player.reading.subscription.ended().is_some() {
            player.sender.send_byes(&mut write_queue);
            break;
        }
        if player.sender.is_blocked() {
            let _ = poll_fn(|cx| player.sender.poll_ready(cx)).await;
        }
        player.reading.note_written();
    }
    info!(%path, %address, "multicast ended");
}
