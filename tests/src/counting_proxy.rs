//! Proxies that count what a client and a server exchange, independently of both.

use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpStream, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::thread;
use std::time::Duration;

use crate::mock::MockServer;

/// Listens until it is dropped.
#[derive(Debug)]
pub struct CountingProxy {
    address: SocketAddr,
    /// The bytes to the server, and those from it.
    counts: Arc<[AtomicU64; 2]>,
    _listener: Option<MockServer>,
}

impl CountingProxy {
    /// Starts a proxy for any number of connections.
    pub fn tcp(server: SocketAddr) -> Self {
        let counts = Arc::<[AtomicU64; 2]>::default();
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
        let (address, counts) = (socket.local_addr().unwrap(), Arc::<[AtomicU64; 2]>::default());
        let weak = Arc::downgrade(&counts);
        thread::spawn(move || {
            let (mut buffer, mut client) = (vec![0; 1 << 16], address);
            while let Some(counts) = weak.upgrade() {
                let Ok((length, from)) = socket.recv_from(&mut buffer) else { continue };
                counts[usize::from(from == server)].fetch_add(length as u64, Relaxed);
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
        self.counts[0].load(Relaxed)
    }

    /// The bytes that the server has sent to them.
    pub fn received(&self) -> u64 {
        self.counts[1].load(Relaxed)
    }
}

fn copy(mut from: &TcpStream, mut to: &TcpStream, count: &AtomicU64) -> io::Result<()> {
    let mut buffer = vec![0; 1 << 16];
    while let Ok(length @ 1..) = from.read(&mut buffer) {
        count.fetch_add(length as u64, Relaxed);
        // Written bytes count even if the receiver has gone.
        let _ = to.write_all(&buffer[..length]);
    }
    to.shutdown(Shutdown::Write)
}
