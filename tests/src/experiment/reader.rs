//! Continuous readers, each on its own thread, that check the units they receive.

use std::any::Any;
use std::collections::BTreeMap;
use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use super::fragment;
use crate::cluster::Node;
use crate::continuity::{Continuity, ContinuityChecker, ReceivedUnit};
use crate::hls::{Contents, Viewer};
use crate::numbered::{number_in, received_unit};
use crate::rtmp;
use crate::rtsp::{Arrival, Player, UdpPlayer};

/// A reader's protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Protocol {
    /// RTSP with interleaved media.
    RtspTcp,
    /// RTSP, media over UDP.
    RtspUdp,
    /// RTMP.
    Rtmp,
    /// HLS, whole segments.
    Hls,
    /// HLS with parts and blocking reloads.
    LowLatencyHls,
}

impl Protocol {
    /// All of them.
    pub const ALL: [Self; 5] = [Self::RtspTcp, Self::RtspUdp, Self::Rtmp, Self::Hls, Self::LowLatencyHls];

    /// The number of units that proves a reader healthy. HLS delivers whole segments.
    pub const fn units(self) -> usize {
        match self {
            Self::Hls => 25,
            _ => 10,
        }
    }
}

impl fmt::Display for Protocol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::RtspTcp => "RTSP/TCP",
            Self::RtspUdp => "RTSP/UDP",
            Self::Rtmp => "RTMP",
            Self::Hls => "HLS",
            Self::LowLatencyHls => "LL-HLS",
        })
    }
}

/// A reader. After a drop, it stops at its next poll.
#[derive(Debug)]
pub struct Reader {
    /// The reader's protocol.
    pub protocol: Protocol,
    /// The node's label.
    pub node: String,
    shared: Arc<Shared>,
    thread: Option<JoinHandle<()>>,
}

#[derive(Debug, Default)]
struct Shared {
    stop: AtomicBool,
    checker: Mutex<ContinuityChecker>,
    ended: Mutex<Option<String>>,
}

/// How often the stop flag is checked.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The timescale of Weft's HLS output.
const HLS_RATE: u64 = 90_000;

impl Reader {
    /// Starts reading a path. `cut_off` allows HLS gaps. HLS downloads are compared with other viewers' via `contents`.
    pub fn start(node: &Node, protocol: Protocol, path: &str, contents: &Contents, cut_off: bool) -> Self {
        let server = match protocol {
            Protocol::RtspTcp | Protocol::RtspUdp => node.rtsp_address(),
            Protocol::Rtmp => node.rtmp_address(),
            Protocol::Hls | Protocol::LowLatencyHls => node.hls_address(),
        };
        let configure = if cut_off { Viewer::with_gaps } else { std::convert::identity };
        Self::spawn(server, &node.name, protocol, path, contents, configure)
    }

    /// Like [`Self::start`], through a load balancer.
    pub fn behind(balancer: SocketAddr, label: &str, protocol: Protocol, path: &str, contents: &Contents) -> Self {
        Self::spawn(balancer, label, protocol, path, contents, Viewer::over_several_nodes)
    }

    fn spawn(
        server: SocketAddr,
        label: &str,
        protocol: Protocol,
        path: &str,
        contents: &Contents,
        configure: fn(Viewer) -> Viewer,
    ) -> Self {
        let shared = Arc::new(Shared::default());
        let (inner, path, contents) = (shared.clone(), path.to_owned(), contents.clone());
        let work = move || {
            let join = || configure(Viewer::join(server, &path, &contents));
            let read = || read(protocol, server, &path, join, &inner);
            let ended = match catch_unwind(AssertUnwindSafe(read)) {
                Ok(Ok(())) => None,
                Ok(Err(error)) => Some(error.to_string()),
                Err(panic) => Some(panic_text(panic.as_ref())),
            };
            *inner.ended.lock().expect("nobody panics with it") = ended;
        };
        let name = format!("{protocol} at {label}");
        let thread = std::thread::Builder::new().name(name).spawn(work).expect("a thread starts");
        Self { protocol, node: label.to_owned(), shared, thread: Some(thread) }
    }

    /// Resets the results, keeping the last unit.
    pub fn mark(&self) {
        self.checker().mark();
    }

    /// The results since the last mark.
    pub fn verdict(&self) -> Continuity {
        self.checker().verdict().clone()
    }

    /// The publisher of the latest unit.
    pub fn reads_from(&self) -> Option<u8> {
        self.checker().who()
    }

    /// Why it ended, if it has.
    pub fn ended(&self) -> Option<String> {
        self.shared.ended.lock().expect("nobody panics with it").clone()
    }

    /// Stops the reader and joins its thread.
    pub fn stop(mut self) {
        self.shared.stop.store(true, Ordering::Release);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }

    fn checker(&self) -> MutexGuard<'_, ContinuityChecker> {
        self.shared.checker.lock().expect("nobody panics with it")
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        self.shared.stop.store(true, Ordering::Release);
    }
}

impl Shared {
    fn is_running(&self) -> bool {
        !self.stop.load(Ordering::Acquire)
    }

    fn note(&self, seen: ReceivedUnit) {
        self.checker.lock().expect("nobody panics with it").note(seen);
    }

    /// Records units until stopped.
    fn follow(&self, mut next: impl FnMut(Instant) -> io::Result<Option<Arrival>>) -> io::Result<()> {
        while self.is_running() {
            if let Some(arrival) = next(Instant::now() + POLL_INTERVAL)? {
                self.note(received_unit(&arrival));
            }
        }
        Ok(())
    }

    /// Records the units that an HLS viewer downloads.
    fn watch(&self, mut viewer: Viewer) {
        // Samples from parts are repeated in their segment.
        let mut known: BTreeMap<u64, (u8, u32)> = BTreeMap::new();
        while self.is_running() {
            viewer.step();
            let at = Instant::now();
            for content in viewer.take_fresh() {
                for sample in fragment::samples(&content) {
                    let (who, number) = number_in(sample.slice).expect("a frame of ours");
                    if known.insert(sample.ticks, (who, number)) != Some((who, number)) {
                        let micros = (sample.ticks * 1_000_000 / HLS_RATE).cast_signed();
                        let random_access = sample.slice[0] & 0x1f == 5;
                        self.note(ReceivedUnit { at, who, number, micros, random_access });
                    }
                }
            }
        }
    }
}

fn read(
    protocol: Protocol,
    server: SocketAddr,
    path: &str,
    join: impl FnOnce() -> Viewer,
    shared: &Shared,
) -> io::Result<()> {
    let uri = format!("rtsp://{server}/{path}");
    match protocol {
        Protocol::RtspTcp => {
            let mut player = Player::start(server, &uri);
            shared.follow(|limit| player.next(limit))
        }
        Protocol::RtspUdp => {
            let mut player = UdpPlayer::start(server, &uri);
            shared.follow(|limit| player.next(limit))
        }
        Protocol::Rtmp => {
            let mut player = rtmp::Player::start(server, path);
            shared.follow(|limit| player.next(limit))
        }
        Protocol::Hls => {
            shared.watch(join().without_parts());
            Ok(())
        }
        Protocol::LowLatencyHls => {
            shared.watch(join());
            Ok(())
        }
    }
}

fn panic_text(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    text.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("it panicked").to_owned()
}
