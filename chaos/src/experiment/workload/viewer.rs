//! A reader that always reconnects to the same node.

use crate::experiment::observe::ReaderRecord;
use crate::experiment::schema::{Protocol, StreamSpec};
use crate::experiment::state::{RECONNECT, Run};
use crate::experiment::{Result, SECOND_NS};
use crate::probe::clock::now_ns;
use crate::probe::protocol::{self, RtcpMode, Transport, Url};
use crate::probe::reader::{ReceivedFrame, SingleReader, UnstampedReader};

/// Silence after which a connection is considered dead. It exceeds `readerHold`, the time for which a node keeps
/// readers without a publisher.
const SILENCE_NS: u64 = 12 * SECOND_NS;

pub(in crate::experiment) struct Viewer {
    /// Index of its `ReaderRecord`.
    pub(crate) index: usize,
    node: String,
    path: String,
    protocol: Protocol,
    visit: Option<Visit>,
    rendition: Option<String>,
    checks_stamps: bool,
}

/// A connection's frames.
enum FrameSource {
    Stamped(Box<SingleReader>),
    Unstamped(Box<UnstampedReader>),
}

impl FrameSource {
    /// Returns the frames that have arrived, and how far a player would be behind live.
    fn read(&mut self) -> Option<(Vec<ReceivedFrame>, Option<u64>)> {
        match self {
            Self::Stamped(reader) => Some((reader.read()?, reader.behind_ns())),
            Self::Unstamped(reader) => Some((reader.read()?, None)),
        }
    }
}

/// The schedule of a temporary reader added by a step.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Visit {
    /// The reader does not read from its socket before this time.
    pub(crate) reads_from_ns: u64,
    pub(crate) leaves_ns: u64,
}

impl Viewer {
    pub(in crate::experiment) fn new(
        run: &Run,
        node: &str,
        stream: &StreamSpec,
        path: &str,
        protocol: Protocol,
        visit: Option<Visit>,
    ) -> Self {
        let mut record = ReaderRecord::new(node, path, protocol, stream.fps, visit.is_some());
        record.reads_copy = stream.copy_of.is_some();
        record.has_shared_encoder = stream.shared_encoder;
        let readers = &mut run.seen.lock().readers;
        readers.push(record);
        let (index, node, path) = (readers.len() - 1, node.into(), path.into());
        Self { index, node, path, protocol, visit, rendition: None, checks_stamps: true }
    }

    /// Makes it read a rendition instead of the original.
    pub(in crate::experiment) fn of_rendition(self, run: &Run, name: &str) -> Self {
        run.seen.lock().readers[self.index].rendition = Some(name.into());
        Self { rendition: Some(name.into()), ..self.without_stamps(run) }
    }

    /// Makes it note only the arrival of frames, because they may be transcoded or repeated.
    pub(in crate::experiment) fn without_stamps(self, run: &Run) -> Self {
        run.seen.lock().readers[self.index].has_stamps = false;
        Self { checks_stamps: false, ..self }
    }

    pub(in crate::experiment) fn watch(&self, run: &Run) {
        while self.is_active(run) {
            if let Err(error) = self.read(run) {
                let mut seen = run.seen.lock();
                seen.readers[self.index].disconnected(now_ns());
                seen.last_error = Some(format!("{} on node {}: {error}", self.protocol.title(), self.node));
                drop(seen);
                run.over.sleep(RECONNECT);
            }
        }
    }

    fn is_active(&self, run: &Run) -> bool {
        !run.over.is_set() && self.visit.is_none_or(|visit| now_ns() < visit.leaves_ns && !run.aborted.is_set())
    }

    /// Reads over one connection until it ends. Returns an error unless the reader left voluntarily.
    fn read(&self, run: &Run) -> Result<()> {
        let (url, kills) = (run.node(&self.node)?.url(self.protocol, &self.path)?, self.kills(run));
        let query = self.rendition.as_ref().map_or_else(|| url.query.clone(), |name| format!("?rendition={name}"));
        let url = Url { query, ..url };
        let session = protocol::read(&url, Transport::Tcp, RtcpMode::Browser).map_err(|error| error.to_string())?;
        let joining = session.requested_ns..session.joined_ns;
        let mut reader = match self.checks_stamps {
            false => FrameSource::Unstamped(UnstampedReader::new(session).map_err(|error| error.to_string())?.into()),
            true => FrameSource::Stamped(SingleReader::new(session).map_err(|error| error.to_string())?.into()),
        };
        run.aborted.sleep_until(self.visit.map_or(0, |visit| visit.reads_from_ns));
        let mut last_frame_ns = now_ns();
        while self.is_active(run) {
            let (frames, behind_ns) = reader.read().ok_or("the connection has ended")?;
            if let Some(last) = frames.last() {
                last_frame_ns = last.arrived_ns;
                let record = &mut run.seen.lock().readers[self.index];
                frames.into_iter().for_each(|frame| record.frame(frame, &joining));
                record.behind_ns = record.behind_ns.or(behind_ns);
            } else if now_ns() > last_frame_ns + SILENCE_NS || self.kills(run) != kills {
                return Err("no more media is arriving".into());
            }
        }
        Ok(())
    }

    /// Returns how often the node was killed. A WebRTC reader has no connection that closes; a browser would notice
    /// through its ICE checks, while this reader watches the count.
    fn kills(&self, run: &Run) -> u32 {
        run.seen
            .lock()
            .nodes
            .get(&self.node)
            .filter(|_| matches!(self.protocol, Protocol::Webrtc | Protocol::Srt))
            .map_or(0, |node| node.kills)
    }
}
