//! Tiny RTSP cameras on one port. Each frame names its camera, and its number tells the time.

use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Weak};
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::probe::clock::now_ns;
use crate::probe::h264::H264Generator;
use crate::probe::protocol::{Sink as _, StreamParams};
use crate::probe::rtsp::CameraSession;

pub(super) const FPS: u32 = 5;
const BITRATE: u64 = 8_000;
const BITRATE_MAX: u64 = 1_000_000;

/// They stop when this is dropped.
pub(super) struct Cameras {
    pub(super) address: SocketAddr,
    started: Instant,
    /// The camera that has an outage.
    pub(super) broken: Mutex<Option<u16>>,
}

impl Cameras {
    pub(super) fn start(port: u16) -> io::Result<Arc<Self>> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port))?;
        socket2::SockRef::from(&listener).set_read_timeout(Some(Duration::from_secs(1)))?;
        let cameras =
            Arc::new(Self { address: listener.local_addr()?, started: Instant::now(), broken: Mutex::default() });
        let weak = Arc::downgrade(&cameras);
        thread::spawn(move || {
            for socket in listener.incoming().take_while(|_| weak.strong_count() > 0).flatten() {
                let weak = weak.clone();
                thread::spawn(move || serve(&weak, socket));
            }
        });
        Ok(cameras)
    }

    pub(super) fn url(&self, camera: u16) -> String {
        format!("rtsp://{}/{camera}", self.address)
    }

    /// The URL of a camera with another bit rate than the usual one.
    pub(super) fn url_with_bitrate(&self, camera: u16, bitrate: u64) -> String {
        format!("{}-{bitrate}", self.url(camera))
    }

    /// The number of the frame that all cameras take now.
    pub(super) fn now(&self) -> u32 {
        (self.started.elapsed() * FPS).as_secs() as u32
    }
}

fn serve(cameras: &Weak<Cameras>, socket: TcpStream) -> Option<()> {
    let generator = |camera, bitrate| H264Generator::new(camera, bitrate, FPS, FPS);
    let sample = generator(0, BITRATE);
    let (sps, pps) = sample.parameter_sets();
    let mut session = CameraSession::accept(socket, StreamParams { sps, pps, audio: false }).ok()?;
    let (camera, bitrate) = match session.path.split_once('-') {
        Some((camera, bitrate)) => (camera.parse().ok()?, bitrate.parse().ok()?),
        None => (session.path.parse().ok()?, BITRATE),
    };
    let mut generator = generator(camera, bitrate.clamp(BITRATE, BITRATE_MAX));
    let first = cameras.upgrade()?.now() + 1;
    (first..u32::MAX).try_for_each(|frame| {
        let started = cameras.upgrade().filter(|cameras| *cameras.broken.lock() != Some(camera))?.started;
        thread::sleep((Duration::from_secs(frame.into()) / FPS).saturating_sub(started.elapsed()));
        generator.skip_to(frame);
        session.video(&generator.unit(now_ns()), u64::from(frame - first) * u64::from(90_000 / FPS)).ok()
    })
}
