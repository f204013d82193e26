//! Real-time publishers. A few threads each send the units of many streams on schedule.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, Mutex, mpsc};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use super::clock::{now_ns, sleep_until};
use super::h264::H264Generator;
use super::protocol;
use super::sink::{SilentAudio, Sink, StreamParams};
use super::url::{Transport, Url};
use super::{ProbeError, aac};

/// Maximum streams per thread, which limits how many a blocking write can delay.
const STREAMS_PER_THREAD: usize = 50;
const SECOND_NS: u64 = 1_000_000_000;

/// Configuration of a set of publishers.
#[derive(Clone, Debug)]
pub struct PublisherConfig {
    /// One URL per stream.
    pub urls: Vec<Url>,
    /// The media transport.
    pub transport: Transport,
    /// Video bits per second of each stream.
    pub bitrate: u64,
    /// Frames per second.
    pub fps: u32,
    /// Interval between keyframes.
    pub group: Duration,
    /// Whether to add a silent audio track: AAC, or Opus over WebRTC.
    pub audio: bool,
}

/// A set of running publishers, which stop when this is dropped.
#[derive(Debug)]
pub struct Publishers {
    shared: Arc<PublisherState>,
    threads: Vec<JoinHandle<()>>,
}

#[derive(Debug)]
struct PublisherState {
    stop: AtomicBool,
    sent: Vec<AtomicU32>,
    failures: Mutex<Vec<String>>,
}

impl Publishers {
    /// Connects all streams. Each thread starts sending as soon as its own streams are connected, so that none is idle
    /// for long. Keyframes are staggered across the streams, like those of independent cameras.
    pub fn start(config: &PublisherConfig) -> Result<Self, ProbeError> {
        let shared = Arc::new(PublisherState {
            stop: AtomicBool::new(false),
            sent: config.urls.iter().map(|_| AtomicU32::new(0)).collect(),
            failures: Mutex::default(),
        });
        let mut publishers = Self { shared, threads: Vec::new() };
        let config = Arc::new(config.clone());
        let (connected, connecting) = mpsc::channel();
        for first in (0..config.urls.len()).step_by(STREAMS_PER_THREAD) {
            let (shared, config, connected) = (Arc::clone(&publishers.shared), Arc::clone(&config), connected.clone());
            let publish = move || match connect(&config, first, &shared.stop) {
                Ok(streams) => {
                    let _ = connected.send(Ok(()));
                    drop(connected);
                    run(streams, &config, &shared);
                }
                Err(error) => drop(connected.send(Err(error))),
            };
            let thread = thread::Builder::new().name("publish".into()).spawn(publish);
            publishers.threads.push(thread.map_err(ProbeError::io("start thread"))?);
        }
        drop(connected);
        connecting.iter().collect::<Result<(), ProbeError>>().map(|()| publishers)
    }

    /// Units that publisher `index` has sent so far.
    pub fn sent(&self, index: usize) -> u32 {
        self.shared.sent.get(index).map_or(0, |count| count.load(Ordering::Relaxed))
    }

    /// Units that all publishers have sent so far.
    pub fn sent_total(&self) -> u64 {
        self.shared.sent.iter().map(|count| u64::from(count.load(Ordering::Relaxed))).sum()
    }

    /// Returns an error message for each publisher that ended early.
    pub fn failures(&self) -> Vec<String> {
        self.shared.failures.lock().map(|failures| failures.clone()).unwrap_or_default()
    }
}

impl Drop for Publishers {
    fn drop(&mut self) {
        self.shared.stop.store(true, Ordering::Relaxed);
        for thread in self.threads.drain(..) {
            let _ = thread.join();
        }
    }
}

/// Connects one thread's streams sequentially.
fn connect(config: &PublisherConfig, first: usize, stop: &AtomicBool) -> Result<Vec<PublishedStream>, ProbeError> {
    let frames = (config.group.as_secs_f64() * f64::from(config.fps)).round().max(1.0) as u32;
    let mut streams = Vec::new();
    for (index, url) in config.urls.iter().enumerate().skip(first).take(STREAMS_PER_THREAD) {
        if stop.load(Ordering::Relaxed) {
            break;
        }
        let generator = H264Generator::new(index as u16, config.bitrate, config.fps, frames);
        let (sps, pps) = generator.parameter_sets();
        let sink = protocol::publish(url, config.transport, StreamParams { sps, pps, audio: config.audio })?;
        let silence = sink.silence();
        streams.push(PublishedStream {
            index,
            url: url.to_string(),
            sink,
            generator,
            silence,
            video: 0,
            audio: 0,
            start_ns: 0,
        });
    }
    let (start_ns, count) = (now_ns(), config.urls.len() as u64);
    for stream in &mut streams {
        stream.start_ns = start_ns + config.group.as_nanos() as u64 * stream.index as u64 / count;
    }
    Ok(streams)
}

struct PublishedStream {
    index: usize,
    url: String,
    sink: Box<dyn Sink>,
    generator: H264Generator,
    silence: SilentAudio,
    video: u64,
    audio: u64,
    start_ns: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum PublisherTask {
    Video,
    Audio,
    Maintain,
}

fn run(mut streams: Vec<PublishedStream>, config: &PublisherConfig, shared: &PublisherState) {
    let mut due = BinaryHeap::new();
    for (slot, stream) in streams.iter().enumerate() {
        due.push(Reverse((stream.start_ns, slot, PublisherTask::Video)));
        due.push(Reverse((stream.start_ns + 1_000_000, slot, PublisherTask::Maintain)));
        if config.audio {
            due.push(Reverse((stream.start_ns, slot, PublisherTask::Audio)));
        }
    }
    while let Some(Reverse((at_ns, slot, what))) = due.pop() {
        sleep_until(at_ns);
        if shared.stop.load(Ordering::Relaxed) {
            return;
        }
        let stream = &mut streams[slot];
        match stream.step(what, config.fps) {
            Ok(next_ns) => due.push(Reverse((next_ns, slot, what))),
            Err(error) => {
                if let Ok(mut failures) = shared.failures.lock() {
                    failures.push(format!("publish {}: {error}", stream.url));
                }
                due.retain(|Reverse((_, other, _))| *other != slot);
            }
        }
        if what == PublisherTask::Video {
            shared.sent[stream.index].store(stream.video as u32, Ordering::Relaxed);
        }
    }
}

impl PublishedStream {
    /// Performs a task and returns when it is next due.
    fn step(&mut self, what: PublisherTask, fps: u32) -> std::io::Result<u64> {
        match what {
            PublisherTask::Video => {
                let pts = self.video * 90_000 / u64::from(fps);
                if self.sink.wants_key() {
                    self.generator.begin_group();
                }
                let unit = self.generator.unit(now_ns());
                self.sink.video(&unit, pts)?;
                self.video += 1;
                Ok(self.start_ns + self.video * SECOND_NS / u64::from(fps))
            }
            PublisherTask::Audio => {
                let samples = u64::from(self.silence.samples);
                self.sink.audio(self.silence.frame, self.audio * samples)?;
                self.audio += 1;
                Ok(self.start_ns + self.audio * samples * SECOND_NS / u64::from(aac::RATE))
            }
            PublisherTask::Maintain => {
                let now = now_ns();
                self.sink.maintain(now)?;
                Ok(now + SECOND_NS)
            }
        }
    }
}
