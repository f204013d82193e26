//! The TCP sockets of the scripted clients.

use std::io::{self, Read as _};
use std::net::{Ipv4Addr, SocketAddr};
use std::time::{Duration, Instant};

use bytes::BytesMut;
use socket2::{Domain, Socket, Type};

/// Connects, from the address `own` if there is one. `receive_bytes` limits the kernel's buffer, so a stalled reader
/// causes backpressure quickly.
pub(crate) fn connect(server: SocketAddr, own: Option<Ipv4Addr>, receive_bytes: Option<usize>) -> io::Result<Socket> {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
    if let Some(bytes) = receive_bytes {
        socket.set_recv_buffer_size(bytes)?;
    }
    if let Some(own) = own {
        socket.bind(&SocketAddr::from((own, 0)).into())?;
    }
    socket.connect_timeout(&server.into(), Duration::from_secs(5))?;
    socket.set_tcp_nodelay(true)?;
    Ok(socket)
}

/// Appends the next bytes to `buffer`, and returns whether any arrived before `limit`. The end is an error.
pub(crate) fn read_before(mut socket: &Socket, buffer: &mut BytesMut, limit: Instant) -> io::Result<bool> {
    let mut chunk = [0; 16 << 10];
    loop {
        let left = limit.saturating_duration_since(Instant::now());
        if left.is_zero() {
            return Ok(false);
        }
        // The socket counts in microseconds, and takes zero for no timeout at all.
        socket.set_read_timeout(Some(left.max(Duration::from_micros(1))))?;
        match socket.read(&mut chunk) {
            Ok(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
            Ok(count) => {
                buffer.extend_from_slice(&chunk[..count]);
                return Ok(true);
            }
            Err(error) if matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut) => {}
            Err(error) => return Err(error),
        }
    }
}
