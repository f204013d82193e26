//! An OTLP receiver for local nodes.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Weak};
use std::thread;

use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use parking_lot::Mutex;
use prost::Message as _;

use crate::experiment::Result;
use crate::experiment::observe::Observations;

/// Ten times the size of a batch of 512 spans.
const REQUEST_BYTES_MAX: u64 = 2 << 20;

/// Receives spans on the loopback interface until dropped.
pub(crate) struct TraceCollector(Arc<TcpListener>, SocketAddr);

impl TraceCollector {
    pub(crate) fn start(seen: &Arc<Mutex<Observations>>) -> Result<Self> {
        let bound = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))
            .and_then(|listener| Ok((listener.local_addr()?, Arc::new(listener))));
        let (address, listener) = bound.map_err(|error| format!("listen for traces: {error}"))?;
        let (accepting, seen) = (listener.clone(), Arc::downgrade(seen));
        thread::spawn(move || {
            while let Ok((socket, _)) = accepting.accept() {
                let (mut socket, seen) = (BufReader::new(socket), seen.clone());
                thread::spawn(move || while receive(&mut socket, &seen).is_some() {});
            }
        });
        Ok(Self(listener, address))
    }

    pub(crate) fn url(&self) -> String {
        format!("http://{}", self.1)
    }
}

impl Drop for TraceCollector {
    fn drop(&mut self) {
        let _ = socket2::SockRef::from(&*self.0).shutdown(std::net::Shutdown::Both);
    }
}

fn receive(socket: &mut BufReader<TcpStream>, seen: &Weak<Mutex<Observations>>) -> Option<()> {
    let (mut head, mut body, mut request) = (Vec::new(), Vec::new(), socket.by_ref().take(REQUEST_BYTES_MAX));
    while request.read_until(b'\n', &mut head).ok()? > "\r\n".len() {}
    let mut headers = [httparse::EMPTY_HEADER; 32];
    httparse::Request::new(&mut headers).parse(&head).ok()?;
    let length = headers.iter().find(|header| header.name.eq_ignore_ascii_case("content-length"))?;
    request.take(str::from_utf8(length.value).ok()?.parse().ok()?).read_to_end(&mut body).ok()?;
    seen.upgrade()?.lock().traces.add(ExportTraceServiceRequest::decode(&body[..]).ok()?);
    socket.get_mut().write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n").ok()
}
