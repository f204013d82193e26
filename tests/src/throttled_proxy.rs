//! A TCP proxy whose connections share a limited downlink, like those of a viewer on a weak line.

use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use crate::mock::MockServer;

/// The link may fall this far behind its rate and catch up, because sleeping is not exact.
const BURST: Duration = Duration::from_millis(10);

/// Listens until it is dropped.
#[derive(Debug)]
pub struct ThrottledProxy {
    listener: MockServer,
    line: Arc<SharedLine>,
}

#[derive(Debug)]
struct SharedLine {
    bits_per_second: AtomicU64,
    busy_until: Mutex<Instant>,
}

impl ThrottledProxy {
    /// Starts a proxy to `server`.
    pub fn to(server: SocketAddr, bits_per_second: u64) -> Self {
        let line = Arc::new(SharedLine { bits_per_second: bits_per_second.into(), busy_until: Instant::now().into() });
        let shared = line.clone();
        Self { listener: MockServer::start(move |client, _| shared.carry(&client, server)), line }
    }

    /// Where clients connect.
    pub fn address(&self) -> SocketAddr {
        self.listener.address()
    }

    /// Changes the rate.
    pub fn limit(&self, bits_per_second: u64) {
        self.line.bits_per_second.store(bits_per_second, Ordering::Relaxed);
    }
}

impl SharedLine {
    fn carry(&self, mut client: &TcpStream, server: SocketAddr) -> io::Result<()> {
        let mut server = &TcpStream::connect(server)?;
        client.set_nodelay(true)?;
        let (mut requests, mut upstream) = (client.try_clone()?, server.try_clone()?);
        thread::spawn(move || io::copy(&mut requests, &mut upstream).and(upstream.shutdown(Shutdown::Both)).ok());
        let mut packet = [0; 1_400];
        while let count @ 1.. = server.read(&mut packet)? {
            thread::sleep(self.reserve(count).saturating_duration_since(Instant::now()));
            client.write_all(&packet[..count])?;
        }
        client.shutdown(Shutdown::Both)
    }

    /// Returns when these bytes will have passed.
    fn reserve(&self, bytes: usize) -> Instant {
        let takes = Duration::from_micros(bytes as u64 * 8_000_000 / self.bits_per_second.load(Ordering::Relaxed));
        let mut busy_until = self.busy_until.lock().expect("no holder panics");
        *busy_until = Instant::now().checked_sub(BURST).unwrap_or(*busy_until).max(*busy_until) + takes;
        *busy_until
    }
}
