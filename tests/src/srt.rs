//! Real SRT clients, all built on libsrt, and a link that delays or drops their datagrams.

use std::collections::VecDeque;
use std::net::{SocketAddr, UdpSocket};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use crate::clients::{Capture, Client, gst_launch, record};
use crate::media::{Audio, Media, QUIET, Video};
use crate::process::Process;
use crate::recording::Recording;
use crate::{ports, tools};

/// A program that speaks SRT.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SrtClient {
    /// The distribution's ffmpeg.
    Ffmpeg,
    /// GStreamer's `srtsink` and `srtsrc`.
    GStreamer,
    /// `srt-live-transmit`, which ffmpeg feeds or records over UDP.
    Transmit,
}

/// A reader that records.
#[derive(Debug)]
pub struct SrtCapture {
    capture: Capture,
    _relay: Option<Process>,
}

/// The URL of a caller.
pub fn url(port: u16, stream_id: &str) -> String {
    format!("srt://127.0.0.1:{port}?streamid={stream_id}")
}

/// Starts `srt-live-transmit`, which exits when a connection fails or ends.
pub fn transmit(from: &str, to: &str) -> Process {
    let mut command = Command::new(tools::srt_live_transmit());
    command.args(["-autoreconnect:no", "-loglevel:note", "-chunk:1456", from, to]);
    Process::start(format!("srt-live-transmit from {from} to {to}"), command)
}

/// ffmpeg with the arguments in `words`.
pub fn ffmpeg(words: &str) -> Command {
    let mut command = Command::new(tools::ffmpeg());
    command.args(QUIET).args(words.split_whitespace());
    command
}

impl SrtClient {
    /// Publishes `media` once, in real time. The first process is the SRT client.
    pub fn publish(self, url: &str, media: Media) -> Vec<Process> {
        let send = |to: &str| {
            let mut command = ffmpeg("-re -i");
            command.arg(media.nut()).args(["-c", "copy", "-f", "mpegts", to]);
            Process::start(format!("ffmpeg sending to {to}"), command)
        };
        match self {
            Self::Ffmpeg => vec![send(url)],
            Self::GStreamer => {
                let ((video, audio), file) = (parsers(media), media.matroska());
                let pipeline = format!(
                    "filesrc location={} ! matroskademux name=d d.video_0 ! queue ! {video} ! m. \
                     d.audio_0 ! queue ! {audio} ! m. mpegtsmux name=m alignment=7 ! srtsink uri={url}",
                    file.display()
                );
                vec![Process::start("GStreamer publishing over SRT", gst_launch(&pipeline))]
            }
            // Some encoders send payloads of 1,264 bytes, which cut transport stream packets in two.
            Self::Transmit => {
                let hop = format!("udp://127.0.0.1:{}", ports::udp());
                vec![transmit(&hop, url), send(&format!("{hop}?pkt_size=1264"))]
            }
        }
    }

    /// Reads a stream that carries `media`, and records it.
    pub fn capture(self, url: &str, media: Media) -> SrtCapture {
        let name = format!("{self:?} reading {url}");
        let hop = (self == Self::Transmit).then(|| format!("udp://127.0.0.1:{}", ports::udp()));
        let capture = if self == Self::GStreamer {
            let ((video, audio), sink) =
                (parsers(media), "gdppay ! filesink buffer-mode=unbuffered sync=false async=false");
            Capture::start(Client::GStreamer, name, |folder| {
                let folder = folder.display();
                gst_launch(&format!(
                    "srtsrc uri={url} ! tsdemux name=d ignore-pcr=true d. ! {video} ! queue ! {sink} location={folder}/v \
                     d. ! {audio} ! queue ! {sink} location={folder}/a"
                ))
            })
        } else {
            Capture::start(Client::Ffmpeg, name, |folder| {
                let mut command = ffmpeg(&format!("-analyzeduration 2M -i {}", hop.as_deref().unwrap_or(url)));
                record(&mut command, folder);
                command
            })
        };
        SrtCapture { capture, _relay: hop.map(|hop| transmit(url, &hop)) }
    }
}

impl SrtCapture {
    /// The packets recorded so far.
    pub fn recording(&self) -> Recording {
        self.capture.recording()
    }

    /// See [`Capture::finish`].
    pub fn finish(self, seconds: u32) -> Recording {
        self.capture.finish(seconds)
    }
}

fn parsers(media: Media) -> (&'static str, &'static str) {
    let video = match media.video {
        Video::H265 => "h265parse ! video/x-h265,stream-format=byte-stream,alignment=au",
        _ => "h264parse ! video/x-h264,stream-format=byte-stream,alignment=au",
    };
    (video, if media.audio == Audio::Opus { "audio/x-opus" } else { "aacparse" })
}

/// Forwards one caller's datagrams to a server and back, until dropped.
#[derive(Debug)]
pub struct SlowLink {
    /// The port that the caller uses.
    pub port: u16,
    state: Arc<SlowLinkState>,
}

#[derive(Debug, Default)]
struct SlowLinkState {
    is_cut: AtomicBool,
    conclusions: AtomicUsize,
}

impl SlowLink {
    /// A link to the loopback's port `server`, with `delay` in each direction.
    pub fn to(server: u16, delay: Duration) -> Self {
        let (port, state) = (ports::udp(), Arc::<SlowLinkState>::default());
        let socket = UdpSocket::bind(("127.0.0.1", port)).expect("bind a free port");
        socket.set_read_timeout(Some(Duration::from_millis(2))).expect("set a timeout");
        socket2::SockRef::from(&socket).set_recv_buffer_size(4 << 20).expect("set the buffer size");
        let (server, shared) = (SocketAddr::from(([127, 0, 0, 1], server)), Arc::downgrade(&state));
        std::thread::spawn(move || {
            let (mut caller, mut queue, mut buffer) = (server, VecDeque::new(), [0; 2048]);
            while let Some(state) = shared.upgrade() {
                if let Some((count, from)) =
                    socket.recv_from(&mut buffer).ok().filter(|_| !state.is_cut.load(Ordering::Relaxed))
                {
                    if from != server {
                        caller = from;
                        let is_conclusion = buffer[..2] == [0x80, 0] && buffer[36..40] == [0xff; 4];
                        state.conclusions.fetch_add(is_conclusion.into(), Ordering::Relaxed);
                    }
                    let to = if from == server { caller } else { server };
                    queue.push_back((Instant::now() + delay, to, buffer[..count].to_vec()));
                }
                while let Some((_, to, datagram)) = queue.pop_front_if(|(at, ..)| *at <= Instant::now()) {
                    let _ = socket.send_to(&datagram, to);
                }
            }
        });
        Self { port, state }
    }

    /// Drops all datagrams, or forwards them again.
    pub fn set_cut(&self, is_cut: bool) {
        self.state.is_cut.store(is_cut, Ordering::Relaxed);
    }

    /// How many conclusion handshakes the caller has sent.
    pub fn conclusions(&self) -> usize {
        self.state.conclusions.load(Ordering::Relaxed)
    }
}
