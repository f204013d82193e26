//! Fault injection on a server's UDP port, for experiments: packet loss, delay, duplication and corruption.
//!
//! This is bypassed when faults are disabled, and costs a single check when none is active.

use std::net::{IpAddr, SocketAddr};
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::Mutex;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use weft_cluster::Clock;
use weft_cluster::mesh::faults::{Arrival, FaultDirection, Faults};
use weft_cluster::task::spawn_local;

/// A datagram with its sender and its local destination address.
pub(super) type ReceivedDatagram = (SocketAddr, Option<IpAddr>, Bytes);

/// Applies faults to a port's packets.
#[derive(Debug)]
pub(super) struct UdpFaults {
    faults: Faults,
    clock: Clock,
    late: UnboundedSender<ReceivedDatagram>,
    /// Delayed datagrams, read by the receive loop.
    arrives: Mutex<UnboundedReceiver<ReceivedDatagram>>,
}

impl UdpFaults {
    pub(super) fn new(faults: Faults, clock: Clock) -> Self {
        let (late, arrives) = unbounded_channel();
        Self { faults, clock, late, arrives: Mutex::new(arrives) }
    }

    /// Whether any fault is active.
    pub(super) fn is_any(&self) -> bool {
        self.faults.is_any()
    }

    /// Sends a packet, unless a fault drops it. A fault may also delay it.
    pub(super) fn send(&self, to: SocketAddr, packet: &[u8], send: impl Fn(&[u8]) + Clone + 'static) {
        for arrival in self.faults.pass(to, FaultDirection::Out, packet.len()) {
            let (bytes, send) = (corrupted(packet, arrival), send.clone());
            match self.wait(arrival) {
                None => send(&bytes),
                Some(wait) => drop(spawn_local(async move {
                    tokio::time::sleep(wait).await;
                    send(&bytes);
                })),
            }
        }
    }

    /// Delivers a packet, unless a fault drops it. Delayed packets come through [`Self::arrival`].
    pub(super) fn receive(
        &self,
        (from, to, packet): ReceivedDatagram,
        take: &mut impl FnMut(SocketAddr, Option<IpAddr>, Bytes),
    ) {
        for arrival in self.faults.pass(from, FaultDirection::In, packet.len()) {
            let bytes = corrupted(&packet, arrival);
            match self.wait(arrival) {
                None => take(from, to, bytes),
                Some(wait) => {
                    let late = self.late.clone();
                    drop(spawn_local(async move {
                        tokio::time::sleep(wait).await;
                        let _ = late.send((from, to, bytes));
                    }));
                }
            }
        }
    }

    /// Waits for a delayed datagram.
    pub(super) async fn arrival(self: Rc<Self>) -> ReceivedDatagram {
        match self.arrives.lock().await.recv().await {
            Some(received) => received,
            // Unreachable: `self` holds the sender.
            None => std::future::pending().await,
        }
    }

    fn wait(&self, arrival: Arrival) -> Option<Duration> {
        let wait = arrival.at.since(self.clock.now());
        (wait > Duration::ZERO).then_some(wait)
    }
}

fn corrupted(packet: &[u8], arrival: Arrival) -> Bytes {
    let mut bytes = packet.to_vec();
    if let Some(bit) = arrival.flipped_bit
        && let Some(byte) = bytes.get_mut(bit / 8)
    {
        *byte ^= 1 << (bit % 8);
    }
    bytes.into()
}
