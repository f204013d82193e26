//! Measures the machine's own limit with one thread that only writes frames to sockets. No server can do better on
//! one core, because on loopback the sender also pays for the receiving side of the network stack.

use std::io::{self, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::thread;
use std::time::Duration;

use crate::probe::ProbeError;
use crate::probe::clock::{now_ns, sleep_until, thread_cpu};
use crate::probe::protocol::{MediaTransport, ReaderSession, Transport};
use crate::probe::reader::{ReaderId, ReaderThread};
use crate::probe::rtp::{PACKET_MAX, Packer, PacketBuf};
use crate::probe::stamp::Stamp;
use crate::sys;

/// The kernel accepts at most 64 segments and 64 KiB per send (UDP_MAX_SEGMENTS, IPv4's total length).
const SEND_MAX: usize = 45 * PACKET_MAX;
/// Maximum frames in flight per socket. Beyond this, datagrams are dropped and TCP writes only queue data. Queued data
/// is sent when an ACK arrives, so its CPU time would be charged to the receiver.
const ROUNDS_IN_FLIGHT: u64 = 2;
/// Datagrams in flight for longer than this count as lost.
const IN_FLIGHT_TIMEOUT_NS: u64 = 50_000_000;
const RECV_BUFFER: usize = 4 << 20;
const WARMUP: Duration = Duration::from_millis(500);

/// Parameters of a baseline measurement.
#[derive(Clone, Copy, Debug)]
pub struct BaselineConfig {
    /// The kind of socket to write to.
    pub transport: Transport,
    /// Number of sockets.
    pub sockets: u32,
    /// Frame size in bytes, excluding packet headers.
    pub frame_bytes: usize,
    /// Rounds per second, or `None` to write continuously. Pacing lowers the limit: a thread that sleeps between rounds
    /// wakes up to cold caches and idle receivers, as a server does under this load.
    pub fps: Option<u32>,
    /// Length of the measurement.
    pub duration: Duration,
    /// Number of threads that drain the sockets.
    pub read_threads: u32,
}

/// The result of a baseline measurement.
#[derive(Clone, Copy, Debug, serde::Serialize)]
pub struct Baseline {
    /// The configured transport.
    pub transport: Transport,
    /// The configured frame rate.
    pub fps: Option<u32>,
    /// Gigabits received, including packet headers.
    pub gbit: f64,
    /// Fraction of the bytes that the readers' sockets dropped.
    pub dropped: f64,
    /// CPU time of the writing thread.
    pub cpu_seconds: f64,
    /// Throughput per CPU-second: the machine's limit.
    pub gbit_per_cpu_second: f64,
}

/// Runs the measurement, which takes slightly longer than `config.duration`.
pub fn measure(config: &BaselineConfig) -> Result<Baseline, ProbeError> {
    let failed = ProbeError::io("measure bare writing");
    let readers = (0..config.read_threads).map(|_| ReaderThread::start(Duration::from_secs(1), 1));
    let readers: Vec<ReaderThread> = readers.collect::<Result<_, _>>()?;
    let written = thread::scope(|scope| {
        let writer = scope.spawn(|| match config.transport {
            Transport::Tcp => write_tcp(config, &readers),
            Transport::Udp => write_udp(config, &readers),
        });
        writer.join().unwrap_or_else(|_| Err(io::ErrorKind::Other.into()))
    });
    readers.into_iter().for_each(|reader| drop(reader.stop()));
    let WriteTotals { sent, received, cpu } = written.map_err(failed)?;
    let (gbit, cpu_seconds) = (received as f64 * 8.0 / 1e9, cpu.as_secs_f64());
    let dropped = 1.0 - (received as f64 / sent as f64).min(1.0);
    let BaselineConfig { transport, fps, .. } = *config;
    Ok(Baseline { transport, fps, gbit, dropped, cpu_seconds, gbit_per_cpu_second: gbit / cpu_seconds })
}

struct WriteTotals {
    sent: u64,
    received: u64,
    cpu: Duration,
}

fn write_tcp(config: &BaselineConfig, readers: &[ReaderThread]) -> io::Result<WriteTotals> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let mut sockets = Vec::new();
    for index in 0..config.sockets as usize {
        let control = TcpStream::connect(listener.local_addr()?)?;
        let (socket, _) = listener.accept()?;
        socket.set_nodelay(true)?;
        sockets.push(socket);
        let media = MediaTransport::Interleaved { video: 0, audio: None, early: Vec::new() };
        readers[index % readers.len()].handle().add(session(Some(control), media), reader_id(index));
    }
    let frame = frame(config.frame_bytes, Some(0));
    let frame = frame.as_bytes();
    WriteLoop { readers, fps: config.fps, sent: 0, lost: 0 }.measure(config, || {
        for socket in &mut sockets {
            socket.write_all(frame)?;
        }
        Ok(frame.len() as u64 * u64::from(config.sockets))
    })
}

fn write_udp(config: &BaselineConfig, readers: &[ReaderThread]) -> io::Result<WriteTotals> {
    let sender = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0))?;
    sys::set_udp_segment_size(&sender, PACKET_MAX)?;
    let mut targets: Vec<SocketAddr> = Vec::new();
    for index in 0..config.sockets as usize {
        let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0))?;
        socket2::SockRef::from(&socket).set_recv_buffer_size(RECV_BUFFER)?;
        socket.connect(sender.local_addr()?)?;
        targets.push(socket.local_addr()?);
        let reports = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0))?;
        readers[index % readers.len()]
            .handle()
            .add(session(None, MediaTransport::Datagrams { video: (socket, reports), audio: None }), reader_id(index));
    }
    let frame = frame(config.frame_bytes, None);
    let frame = frame.as_bytes();
    WriteLoop { readers, fps: config.fps, sent: 0, lost: 0 }.measure(config, || {
        for target in &targets {
            for part in frame.chunks(SEND_MAX) {
                sender.send_to(part, target)?;
            }
        }
        Ok(frame.len() as u64 * u64::from(config.sockets))
    })
}

fn reader_id(turn: usize) -> ReaderId {
    ReaderId { turn, ..ReaderId::default() }
}

/// Repeatedly calls `write`, which sends one frame to every socket and returns the number of bytes written.
struct WriteLoop<'a> {
    readers: &'a [ReaderThread],
    fps: Option<u32>,
    sent: u64,
    lost: u64,
}

impl WriteLoop<'_> {
    fn received(&self) -> u64 {
        self.readers.iter().map(|reader| reader.counts().bytes).sum()
    }

    /// Warms up and measures.
    fn measure(
        &mut self,
        config: &BaselineConfig,
        mut write: impl FnMut() -> io::Result<u64>,
    ) -> io::Result<WriteTotals> {
        self.run(WARMUP, &mut write)?;
        let (cpu, sent, received) = (thread_cpu(), self.sent, self.received());
        self.run(config.duration, &mut write)?;
        let cpu = thread_cpu() - cpu;
        Ok(WriteTotals { sent: self.sent - sent, received: self.received() - received, cpu })
    }

    fn run(&mut self, duration: Duration, write: &mut impl FnMut() -> io::Result<u64>) -> io::Result<()> {
        let mut next_ns = now_ns();
        let end_ns = next_ns + duration.as_nanos() as u64;
        while now_ns() < end_ns {
            let bytes = write()?;
            self.sent += bytes;
            if let Some(fps) = self.fps {
                next_ns += 1_000_000_000 / u64::from(fps);
                sleep_until(next_ns);
            }
            self.wait_for_readers(bytes * ROUNDS_IN_FLIGHT);
        }
        Ok(())
    }

    /// Waits until at most `most` bytes are in flight. Sleeping adds almost nothing to this thread's CPU time.
    fn wait_for_readers(&mut self, most: u64) {
        let give_up_ns = now_ns() + IN_FLIGHT_TIMEOUT_NS;
        while self.sent - self.lost > self.received() + most {
            thread::sleep(Duration::from_micros(50));
            if now_ns() > give_up_ns {
                self.lost = self.sent.saturating_sub(self.received());
            }
        }
    }
}

/// Builds a frame that our readers can parse: a single SEI in full-size packets, so only the last one is shorter.
fn frame(bytes: usize, channel: Option<u8>) -> PacketBuf {
    let (mut sei, mut packets) = (Vec::new(), PacketBuf::new(channel));
    Stamp { path: 0, seq: 0, key: true, sent_ns: now_ns(), pad_len: Stamp::pad_for(bytes) }.write_sei(&mut sei);
    Packer::new(96, 1, 0).video(&[&sei], 0, &mut packets);
    packets
}

fn session(control: Option<TcpStream>, media: MediaTransport) -> ReaderSession {
    ReaderSession {
        requested_ns: now_ns(),
        joined_ns: now_ns(),
        control: control.map(Into::into),
        keepalive: None,
        media,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn measures_tcp_and_udp() {
        for (transport, fps) in [(Transport::Tcp, Some(100)), (Transport::Udp, None)] {
            let duration = Duration::from_millis(100);
            let config = BaselineConfig { transport, sockets: 3, frame_bytes: 8_333, fps, duration, read_threads: 1 };
            let bare = measure(&config).unwrap();
            assert!(bare.gbit > 0.0 && bare.gbit_per_cpu_second > 0.0, "{bare:?}");
        }
    }

    #[test]
    fn frame_splits_into_full_packets() {
        let packets = frame(8_333, None);
        let lens: Vec<usize> = packets.packets().map(<[u8]>::len).collect();
        assert!(lens[..lens.len() - 1].iter().all(|&len| len == PACKET_MAX));
        assert!((8_333..8_333 + 14 * 7).contains(&packets.as_bytes().len()));
    }
}
