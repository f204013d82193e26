//! Proxies that count what a client and a server exchange, independently of both.

use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpStream, UdpSocket};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, OnceLock};
use std::thread;
use std::time::{Duration, Instant};

use crate::mock::MockServer;

/// More bytes than any handshake has.
const MEDIA_BYTES_MIN: u64 = 8_000;

/// What has passed in one direction.
#[derive(Debug, Default)]
struct Flow {
    bytes: AtomicU64,
    first_bytes: OnceLock<Instant>,
    first_media: OnceLock<Instant>,
    last_bytes: Mutex<Option<Instant>>,
    /// When an HTTP response last reported success.
    last_success: Mutex<Option<Instant>>,
    /// When a TCP connection last ended.
    closed: Mutex<Option<Instant>>,
}

impl Flow {
    fn add(&self, length: usize) {
        self.first_bytes.get_or_init(Instant::now);
        if self.bytes.fetch_add(length as u64, Relaxed) + length as u64 >= MEDIA_BYTES_MIN {
            self.first_media.get_or_init(Instant::now);
        }
        *self.last_bytes.lock().unwrap() = Some(Instant::now());
    }
}

/// Listens until it is dropped.
#[derive(Debug)]
pub struct CountingProxy {
    address: SocketAddr,
    /// The bytes to the server, and those from it.
    counts: Arc<[Flow; 2]>,
    _listener: Option<MockServer>,
}

impl CountingProxy {
    /// Starts a proxy for any number of connections.
    pub fn tcp(server: SocketAddr) -> Self {
        let counts = Arc::<[Flow; 2]>::default();
        let shared = counts.clone();
        let listener = MockServer::start(move |client, _| {
            let server = TcpStream::connect(server)?;
            thread::scope(|scope| {
                scope.spawn(|| copy(&client, &server, &shared[0]));
                let _ = copy(&server, &client, &shared[1]);
                // A publisher may not notice that the server has gone, and go on sending.
                client.shutdown(Shutdown::Both)
            })
        });
        Self { address: listener.address(), counts, _listener: Some(listener) }
    }

    /// Starts a proxy for one client's datagrams.
    pub fn udp(server: SocketAddr) -> Self {
        let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
        socket.set_read_timeout(Some(Duration::from_millis(200))).unwrap();
        // A burst that overflows the buffer would not be counted.
        socket2::SockRef::from(&socket).set_recv_buffer_size(4 << 20).unwrap();
        let (address, counts) = (socket.local_addr().unwrap(), Arc::<[Flow; 2]>::default());
        let weak = Arc::downgrade(&counts);
        thread::spawn(move || {
            let (mut buffer, mut client) = (vec![0; 1 << 16], address);
            while let Some(counts) = weak.upgrade() {
                let Ok((length, from)) = socket.recv_from(&mut buffer) else { continue };
                counts[usize::from(from == server)].add(length);
                if from != server {
                    client = from;
                }
                let _ = socket.send_to(&buffer[..length], if from == server { client } else { server });
            }
        });
        Self { address, counts, _listener: None }
    }

    /// Where clients connect.
    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    /// The bytes that clients have sent.
    pub fn sent(&self) -> u64 {
        self.counts[0].bytes.load(Relaxed)
    }

    /// The bytes that the server has sent to them.
    pub fn received(&self) -> u64 {
        self.counts[1].bytes.load(Relaxed)
    }

    /// The time from the server's first media until it has closed the connection, or else until its last bytes.
    pub fn viewing_time(&self) -> Duration {
        let Flow { first_media, last_bytes, closed, .. } = &self.counts[1];
        time_between(first_media, closed.lock().unwrap().or(*last_bytes.lock().unwrap()))
    }

    /// The time from the client's first HTTP request until the last one that the server has not refused.
    pub fn requesting_time(&self) -> Duration {
        time_between(&self.counts[0].first_bytes, *self.counts[1].last_success.lock().unwrap())
    }
}

fn time_between(start: &OnceLock<Instant>, end: Option<Instant>) -> Duration {
    end.zip(start.get()).map_or_default(|(end, start)| end - *start)
}

fn copy(mut from: &TcpStream, mut to: &TcpStream, count: &Flow) -> io::Result<()> {
    let mut buffer = vec![0; 1 << 16];
    while let Ok(length @ 1..) = from.read(&mut buffer) {
        count.add(length);
        if buffer[..length].starts_with(b"HTTP/1.1 2") {
            *count.last_success.lock().unwrap() = Some(Instant::now());
        }
        // Written bytes count even if the receiver has gone.
        let _ = to.write_all(&buffer[..length]);
    }
    *count.closed.lock().unwrap() = Some(Instant::now());
    to.shutdown(Shutdown::Write)
}
