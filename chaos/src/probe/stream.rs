//! A TCP connection with optional TLS. `Read` and `Write` block; reader threads use the non-blocking `recv` and `send`.

use std::io::{self, ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream, ToSocketAddrs};
use std::time::Duration;

use rustls::ClientConnection;
use rustls::pki_types::ServerName;

use super::ProbeError;
use super::url::Url;
use crate::sys;

/// Upper bound on the plaintext that rustls yields from one socket read.
const PLAINTEXT_STEP_MAX: usize = 64 << 10;

/// A connection to a server.
#[derive(Debug)]
pub struct Stream {
    socket: TcpStream,
    tls: Option<Box<ClientConnection>>,
}

impl Stream {
    /// Connects to the first reachable address of the URL's host. `timeout` applies to each step and to later reads
    /// and writes.
    pub(crate) fn connect(url: &Url, timeout: Duration) -> Result<(Self, SocketAddr), ProbeError> {
        let failed = |source| ProbeError::Connect { addr: url.authority.clone(), source };
        let mut last = io::Error::from(ErrorKind::NotFound);
        for peer in url.authority.to_socket_addrs().map_err(failed)? {
            match TcpStream::connect_timeout(&peer, timeout) {
                Ok(socket) => return Ok((Self::over(socket, url, timeout).map_err(failed)?, peer)),
                Err(error) => last = error,
            }
        }
        Err(failed(last))
    }

    /// Wraps a connected socket, performing the TLS handshake if the URL requires it.
    pub(super) fn over(mut socket: TcpStream, url: &Url, timeout: Duration) -> io::Result<Self> {
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(timeout))?;
        socket.set_write_timeout(Some(timeout))?;
        let Some(trust) = &url.tls else { return Ok(socket.into()) };
        let host = url.authority.rsplit_once(':').map_or("", |(host, _)| host.trim_matches(['[', ']']));
        let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
        let mut tls = ClientConnection::new(trust.client_config(), name).map_err(io::Error::other)?;
        while tls.is_handshaking() {
            tls.complete_io(&mut socket).map_err(|error| {
                io::Error::other(format!(
                    "TLS: {error}; check the port, or trust its certificate with --ca or --fingerprint"
                ))
            })?;
        }
        Ok(Self { socket, tls: Some(Box::new(tls)) })
    }

    /// Returns the underlying socket, for setting options and polling.
    pub(crate) const fn socket(&self) -> &TcpStream {
        &self.socket
    }

    /// Reads the available data without blocking. `into` must be larger than 64 KB so that all buffered plaintext is
    /// drained, because epoll would not report it.
    pub(super) fn recv(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let Some(tls) = &mut self.tls else { return sys::recv(&self.socket, into) };
        let mut filled = 0;
        loop {
            // Ignore EOF and errors here: the socket read below reports them too.
            filled += tls.reader().read(&mut into[filled..]).unwrap_or(0);
            if filled > 0 && into.len() - filled < PLAINTEXT_STEP_MAX {
                return Ok(filled);
            }
            match tls.read_tls(&mut NonBlocking(&self.socket)) {
                Ok(1..) => tls.process_new_packets().map_err(io::Error::other)?,
                _ if filled > 0 => return Ok(filled),
                nothing => return nothing,
            };
        }
    }

    /// Writes a small message without blocking.
    pub(super) fn send(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let Some(tls) = &mut self.tls else { return sys::send(&self.socket, bytes) };
        let taken = tls.writer().write(bytes)?;
        while tls.wants_write() {
            tls.write_tls(&mut NonBlocking(&self.socket))?;
        }
        Ok(taken)
    }
}

impl From<TcpStream> for Stream {
    fn from(socket: TcpStream) -> Self {
        Self { socket, tls: None }
    }
}

impl Read for Stream {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        match self.tls.as_deref_mut() {
            Some(tls) => rustls::Stream::new(tls, &mut self.socket).read(into),
            None => self.socket.read(into),
        }
    }
}

impl Write for Stream {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self.tls.as_deref_mut() {
            Some(tls) => rustls::Stream::new(tls, &mut self.socket).write(bytes),
            None => self.socket.write(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        self.tls.as_deref_mut().map_or(Ok(()), |tls| rustls::Stream::new(tls, &mut self.socket).flush())
    }
}

struct NonBlocking<'a>(&'a TcpStream);

impl Read for NonBlocking<'_> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        sys::recv(self.0, into)
    }
}

impl Write for NonBlocking<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        sys::send(self.0, bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
