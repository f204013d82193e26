//! A load balancer without sticky sessions: each request goes to the next node.

use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use crate::mock::MockServer;

/// The maximum size of a request head.
const HEAD_BYTES_MAX: usize = 64 << 10;

/// Listens until it is dropped.
#[derive(Debug)]
pub struct Balancer {
    server: MockServer,
    counts: Arc<Vec<AtomicUsize>>,
}

impl Balancer {
    /// Starts a balancer in front of these nodes.
    pub fn before(nodes: &[SocketAddr]) -> Self {
        let counts: Arc<Vec<AtomicUsize>> = Arc::new(nodes.iter().map(|_| AtomicUsize::new(0)).collect());
        let own_counts = counts.clone();
        let nodes = nodes.to_vec();
        let turn = AtomicUsize::new(0);
        let server = MockServer::start(move |client, _| {
            let at = turn.fetch_add(1, Ordering::Relaxed) % nodes.len();
            own_counts[at].fetch_add(1, Ordering::Relaxed);
            proxy(client, nodes[at])
        });
        Self { server, counts }
    }

    /// Where clients connect.
    pub fn address(&self) -> SocketAddr {
        self.server.address()
    }

    /// How many requests each node got.
    pub fn counts(&self) -> Vec<usize> {
        self.counts.iter().map(|count| count.load(Ordering::Relaxed)).collect()
    }
}

/// Proxies one request. `Connection: close` makes the client's next request go to the next node.
fn proxy(mut client: TcpStream, node: SocketAddr) -> io::Result<()> {
    client.set_nodelay(true)?;
    let mut head = Vec::new();
    while !head.windows(4).any(|four| four == b"\r\n\r\n") {
        let mut some = [0; 4096];
        let count = client.read(&mut some)?;
        if count == 0 || head.len() > HEAD_BYTES_MAX {
            return Ok(());
        }
        head.extend_from_slice(&some[..count]);
    }
    let text = String::from_utf8_lossy(&head).into_owned();
    let lines = text.split("\r\n").filter(|line| !line.to_ascii_lowercase().starts_with("connection:"));
    let text = lines.collect::<Vec<_>>().join("\r\n").replacen("\r\n", "\r\nConnection: close\r\n", 1);
    let mut server = TcpStream::connect(node)?;
    server.set_nodelay(true)?;
    server.write_all(text.as_bytes())?;
    // Tells the node when the client gives up waiting.
    let (mut gone, back) = (client.try_clone()?, server.try_clone()?);
    thread::spawn(move || {
        while gone.read(&mut [0; 64]).is_ok_and(|count| count > 0) {}
        // Fails when it is closed already.
        let _ = back.shutdown(Shutdown::Write);
    });
    io::copy(&mut server, &mut client)?;
    client.shutdown(Shutdown::Both)
}
