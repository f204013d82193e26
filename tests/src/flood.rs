//! Clients that send continuously and never read responses.

use std::io::{ErrorKind, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use socket2::{Domain, Socket, Type};

use crate::process::Process;

/// Connections that are written to, and not read from.
#[derive(Debug)]
pub struct Flood {
    clients: Vec<FloodConnection>,
}

#[derive(Debug)]
struct FloodConnection {
    stream: TcpStream,
    /// The number of bytes sent.
    at: usize,
    /// When writes started to block.
    stuck: Option<Instant>,
    ended: bool,
}

/// A connection that blocks for this long is considered stalled.
const STALL_TIMEOUT: Duration = Duration::from_millis(700);

/// The limit per client. Many clients together could exhaust a machine's memory.
const BYTES_MAX: usize = 16 << 20;

impl Flood {
    /// Opens the connections, calling `prepare` on each for any initial exchange.
    pub fn connect(server: SocketAddr, clients: usize, mut prepare: impl FnMut(usize, &mut TcpStream)) -> Self {
        let connect = |number| {
            let socket = Socket::new(Domain::IPV4, Type::STREAM, None).expect("make a socket");
            socket
                .bind(&SocketAddr::from((Ipv4Addr::new(127, 0, 0, 4), 0)).into())
                .expect("an address of the loopback");
            socket.connect_timeout(&server.into(), Duration::from_secs(5)).expect("connect");
            let mut stream = TcpStream::from(socket);
            stream.set_read_timeout(Some(Duration::from_secs(5))).expect("a timeout above zero");
            prepare(number, &mut stream);
            stream
        };
        let mut flood = Self { clients: Vec::new() };
        (0..clients).map(connect).for_each(|stream| flood.take(stream));
        flood
    }

    /// Adds an existing connection.
    pub fn take(&mut self, stream: TcpStream) {
        stream.set_nonblocking(true).expect("write without waiting");
        self.clients.push(FloodConnection { stream, at: 0, stuck: None, ended: false });
    }

    /// Sends `text` on all connections, in a loop if `repeats` is set, until the server stops reading. Returns the
    /// server's peak memory.
    pub fn send_until_blocked(&mut self, text: &[u8], repeats: bool, server: &Process) -> u64 {
        let mut most = server.memory();
        let mut rounds = 0;
        while self.clients.iter().any(|client| !client.is_done(text, repeats)) {
            let before = self.sent();
            self.clients.iter_mut().for_each(|client| client.send_until_blocked(text, repeats));
            if before == self.sent() {
                std::thread::sleep(Duration::from_millis(5));
            }
            rounds += 1;
            if rounds % 16 == 0 {
                most = most.max(server.memory());
            }
        }
        most.max(server.memory())
    }

    fn sent(&self) -> usize {
        self.clients.iter().map(|client| client.at).sum()
    }
}

impl FloodConnection {
    fn is_done(&self, text: &[u8], repeats: bool) -> bool {
        let most = if repeats { BYTES_MAX } else { text.len() };
        self.ended || self.at >= most || self.stuck.is_some_and(|since| since.elapsed() > STALL_TIMEOUT)
    }

    fn send_until_blocked(&mut self, text: &[u8], repeats: bool) {
        if self.is_done(text, repeats) {
            return;
        }
        let rest = &text[self.at % text.len()..];
        match self.stream.write(&rest[..rest.len().min(256 << 10)]) {
            Ok(sent) => {
                self.at += sent;
                self.stuck = None;
            }
            Err(error) if error.kind() == ErrorKind::WouldBlock => {
                self.stuck.get_or_insert_with(Instant::now);
            }
            Err(_) => self.ended = true,
        }
    }
}
