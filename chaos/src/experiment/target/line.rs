//! The line between the emulated internet and a gateway, which is a site's router or a node with a public address.
//!
//! Line N is the subnet 10.77.N.0/24. Its device is `lineN` in the internet and `wan` in the gateway.

use std::fs::File;
use std::io::{Read as _, Write as _};
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde_json::Value;

use super::programs::run_in;
use crate::experiment::Result;
use crate::experiment::schema::{Bitrate, SiteSpec};
use crate::sys::namespace::Namespace;

/// Packets in flight in each direction of a line with latency. More are dropped.
const IN_FLIGHT_MAX: usize = 10_000;
const PACKET_BYTES_MAX: usize = 1500;

pub(crate) struct Line {
    number: usize,
    internet: Arc<Namespace>,
    pub(super) gateway: Arc<Namespace>,
    /// The rate while no fault limits it.
    rate: Option<Bitrate>,
    /// The last byte of the gateway's address.
    host: Mutex<u8>,
}

impl Line {
    /// Creates the line and its gateway, with the rate and latency of `site`.
    pub(super) fn connect(number: usize, internet: &Arc<Namespace>, site: &SiteSpec) -> Result<Self> {
        let gateway = Arc::new(Namespace::create().map_err(|error| error.to_string())?);
        let this = Self { number, internet: internet.clone(), gateway, rate: site.rate, host: Mutex::new(1) };
        let device = this.device();
        if site.latency.0.is_zero() {
            run_in(internet, &format!("ip link add {device} type veth peer name wan netns {}", this.gateway.path()))?;
        } else {
            let failed = |error: std::io::Error| format!("`latency` needs /dev/net/tun: {error}");
            let near = Arc::new(internet.create_tun(&device).map_err(failed)?);
            let far = Arc::new(this.gateway.create_tun("wan").map_err(failed)?);
            carry(near.clone(), far.clone(), site.latency.0);
            carry(far, near, site.latency.0);
        }
        run_in(internet, &format!("ip address add 10.77.{number}.1/24 dev {device}\nip link set {device} up"))?;
        run_in(&this.gateway, "ip link set wan up")?;
        this.change_address()?;
        if this.rate.is_some() {
            this.limit(None)?;
        }
        Ok(this)
    }

    /// Returns the name of its device in the internet.
    pub(super) fn device(&self) -> String {
        format!("line{}", self.number)
    }

    /// Returns the gateway's public address.
    pub(super) fn address(&self) -> String {
        format!("10.77.{}.{}", self.number, *self.host.lock())
    }

    /// Gives the gateway the next address and returns it. A router forgets its NAT mappings with the old address.
    pub(crate) fn change_address(&self) -> Result<String> {
        let (number, mut host) = (self.number, self.host.lock());
        *host = if *host < 254 { *host + 1 } else { 2 };
        let address = format!("10.77.{number}.{}", *host);
        let commands = format!(
            "ip -4 address flush dev wan
             ip address add {address}/24 dev wan
             ip route replace default via 10.77.{number}.1"
        );
        run_in(&self.gateway, &commands).map(|_| address)
    }

    /// Limits both directions to `rate`. `None` restores the line's own rate.
    pub(crate) fn limit(&self, rate: Option<Bitrate>) -> Result<()> {
        for (namespace, device) in self.ends() {
            let queue = match rate.or(self.rate) {
                Some(Bitrate(bits)) => format!("tbf rate {bits}bit burst 16k latency 100ms"),
                None => "pfifo limit 1000".to_owned(),
            };
            run_in(namespace, &format!("tc qdisc replace dev {device} root {queue}"))?;
        }
        Ok(())
    }

    /// Returns how many packets have passed the limit, in both directions.
    pub(crate) fn limited_packets(&self) -> Result<u64> {
        let mut packets = 0;
        for (namespace, device) in self.ends() {
            let text = run_in(namespace, &format!("tc -json -statistics qdisc show dev {device}"))?;
            let queues: Value = serde_json::from_str(&text).map_err(|error| format!("tc: {error}"))?;
            packets += queues[0]["packets"].as_u64().unwrap_or(0);
        }
        Ok(packets)
    }

    fn ends(&self) -> [(&Namespace, String); 2] {
        [(&*self.internet, self.device()), (&*self.gateway, "wan".to_owned())]
    }
}

impl Drop for Line {
    /// Deleting TUN devices ends the threads that carry their packets, which would keep the namespaces alive.
    fn drop(&mut self) {
        for (namespace, device) in self.ends() {
            let _ = run_in(namespace, &format!("ip link delete {device}"));
        }
    }
}

/// Copies packets from one TUN device to another, each after `latency`. Not every kernel has netem.
fn carry(from: Arc<File>, to: Arc<File>, latency: Duration) {
    let (sender, receiver) = mpsc::sync_channel::<(Instant, Vec<u8>)>(IN_FLIGHT_MAX);
    thread::spawn(move || {
        let (mut device, mut packet) = (&*from, [0; PACKET_BYTES_MAX]);
        while let Ok(length @ 1..) = device.read(&mut packet) {
            let _ = sender.try_send((Instant::now() + latency, packet[..length].to_vec()));
        }
    });
    thread::spawn(move || {
        let mut device = &*to;
        for (due, packet) in receiver {
            thread::sleep(due.saturating_duration_since(Instant::now()));
            // A device that is down loses the packet.
            let _ = device.write_all(&packet);
        }
    });
}
