//! Exchanges segments and files with the muxers of other nodes.

use std::cell::Cell;
use std::collections::{HashMap, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout_at};
use tracing::debug;
use weft_proto::hls::{FileKind, FileLookup, MediaFile, Segment, Window, WindowSnapshot};

use super::muxer::State;
use super::{Muxer, MuxerResponse};

/// How long to keep trying to fetch a listed segment that no node has.
const FETCH_TIMEOUT: Duration = Duration::from_secs(3);

/// How long a missing segment holds back the playlist before it becomes a gap. Other nodes complete it shortly after
/// this one, distant nodes a little later, and players buffer at least this much.
const HOLE_TIMEOUT: Duration = Duration::from_secs(2);

/// The timeout for a segment that another node listed, while viewers wait. It is complete there, so replies are fast.
const SETTLING_TIMEOUT: Duration = Duration::from_millis(500);

/// Timeout of one attempt. A node that lacks the segment may have it on the next attempt, and another may have died.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(1);

/// Delay between attempts.
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// Number of remote files to cache. Many viewers request each one at about the same time.
const REMOTE_FILES_MAX: usize = 16;
const REMOTE_FILE_BYTES_MAX: usize = 8 << 20;

/// Maximum number of parts by which another node can be ahead of this one.
const PARTS_AHEAD_MAX: u64 = 16;

/// The result of requesting a segment from other nodes.
enum FetchOutcome {
    /// The segment was fetched.
    Here(Box<Segment>),
    /// No node has it yet.
    NotYet,
    /// It is unobtainable or does not fit into the window.
    Unusable,
}

/// Caches files that only another node has listed, such as the tail of a segment that an epoch change cut short and of
/// which that node received more.
#[derive(Debug, Default)]
pub(super) struct RemoteFileCache {
    /// Allows one request at a time.
    turn: tokio::sync::Mutex<()>,
    kept: Mutex<VecDeque<(MediaFile, Bytes)>>,
}

impl RemoteFileCache {
    fn find(&self, file: &MediaFile) -> Option<Bytes> {
        self.kept.lock().iter().find(|(known, _)| known == file).map(|(_, body)| body.clone())
    }

    fn keep(&self, file: MediaFile, body: Bytes) {
        let mut kept = self.kept.lock();
        kept.push_back((file, body));
        while kept.len() > REMOTE_FILES_MAX
            || kept.iter().map(|(_, body)| body.len()).sum::<usize>() > REMOTE_FILE_BYTES_MAX
        {
            kept.pop_front();
        }
    }
}

impl Muxer {
    /// Returns the state from which another node's muxer can continue, or `None` if there are no playlists yet.
    pub(super) fn snapshot(&self) -> Option<WindowSnapshot> {
        self.read_state(|state| state.is_ready.then(|| state.window.snapshot()))
    }

    /// Waits until playlists exist and no segment is held back.
    pub(super) async fn settled(&self) {
        let is_settled = |state: &State| state.is_ready && state.window.held_back().is_none();
        self.wait(|state| is_settled(state).then_some(MuxerResponse::Here(()))).await;
    }

    /// Waits until the segment is no longer open.
    pub(super) async fn complete(&self, number: u64) {
        let is_open = |state: &State| {
            let is_next = state.window.live_edge().segment == number;
            is_next && state.window.segment(number).is_none()
        };
        self.wait(|state| (!is_open(state)).then_some(MuxerResponse::Here(()))).await;
    }

    /// Calls `make` with the segment if it is complete and intact.
    pub(super) fn with_segment<R>(&self, number: u64, make: impl FnOnce(&Segment) -> Option<R>) -> Option<R> {
        self.read_state(|state| make(state.window.segment(number).filter(|segment| !segment.broken)?))
    }

    /// Returns a file's bytes if they are available locally.
    pub(super) fn file_here(&self, file: &MediaFile) -> Option<Vec<Bytes>> {
        let index = self.index(file.rendition)?;
        match self.read_state(|state| state.window.find(file, index)) {
            FileLookup::Here(body) => Some(body),
            _ => None,
        }
    }

    /// Whether the nodes have yet to agree on the end of a truncated segment.
    pub(super) fn has_open_end(&self) -> bool {
        self.read_state(|state| state.window.open_end().is_some())
    }

    /// Agrees with the other nodes on the ends of truncated segments.
    pub(super) async fn agree_on_ends(&self) {
        while let Some(number) = self.read_state(|state| state.window.open_end()) {
            let others = self.peers.ends(number, self.renditions().len()).await;
            debug!(path = %self.path(), number, others = others.len(), "a segment was cut short");
            self.change(0, |state| state.window.close_end(number, others));
        }
    }

    /// Whether any segment should be fetched from another node.
    pub(super) fn wants_any(&self) -> bool {
        self.read_state(|state| state.window.wanted().next().is_some())
    }

    /// Whether viewers are waiting for segments that other nodes list.
    pub(super) fn is_settling(&self) -> bool {
        self.read_state(|state| state.settling)
    }

    /// Stops waiting and lists the available segments.
    pub(super) fn settle(&self) {
        self.change(0, |state| state.settling = false);
    }

    /// Fetches missing segments from other nodes until none is left to try.
    pub(super) async fn fetch_missing(&self) {
        let mut since: HashMap<u64, Instant> = HashMap::new();
        while !self.has_ended() {
            let wanted: Vec<u64> = self.read_state(|state| state.window.wanted().collect());
            if wanted.is_empty() {
                return;
            }
            let is_hole = |number: u64| self.read_state(|state| state.window.is_hole(number));
            // Every hole holds back later segments, so all their timeouts start now.
            for number in wanted.iter().filter(|number| is_hole(**number)) {
                since.entry(*number).or_insert_with(Instant::now);
            }
            let mut failed = 0;
            for number in &wanted {
                let is_hole = is_hole(*number);
                let max_wait = match is_hole {
                    true => HOLE_TIMEOUT,
                    false if self.is_settling() => SETTLING_TIMEOUT,
                    false => FETCH_TIMEOUT,
                };
                let begun = *since.entry(*number).or_insert_with(Instant::now);
                let limit = is_hole.then(|| (begun + max_wait).min(Instant::now() + ATTEMPT_TIMEOUT));
                match self.fetch(*number, limit).await {
                    FetchOutcome::Here(segment) => self.change(0, |state| state.window.fill(*segment)),
                    FetchOutcome::NotYet if begun.elapsed() < max_wait => failed += 1,
                    FetchOutcome::NotYet | FetchOutcome::Unusable => self.change(0, |state| state.give_up(*number)),
                }
                // A new hole takes priority over segments that are already listed.
                if !is_hole && self.read_state(|state| state.window.hole().is_some()) {
                    break;
                }
            }
            if failed > 0 {
                sleep(RETRY_DELAY).await;
            }
        }
    }

    /// Requests a segment from the other nodes, giving up at `limit`.
    async fn fetch(&self, number: u64, limit: Option<Instant>) -> FetchOutcome {
        if self.peers.others().is_empty() {
            return FetchOutcome::Unusable;
        }
        let is_unusable = Cell::new(false);
        let is_wanted = |segment: &Segment| {
            self.read_state(|state| {
                is_unusable.set(is_unusable.get() || state.window.refuses(segment));
                state.window.takes(segment)
            })
        };
        let asked = self.peers.segment(number, self.renditions().len(), is_wanted);
        let found = match limit {
            Some(limit) => timeout_at(limit, asked).await.unwrap_or(None),
            None => asked.await,
        };
        match found {
            Some(segment) => FetchOutcome::Here(Box::new(segment)),
            None if is_unusable.get() => FetchOutcome::Unusable,
            None => FetchOutcome::NotYet,
        }
    }

    /// Fetches a file from another node, if the name is plausible.
    pub(super) async fn remote_file(&self, file: &MediaFile) -> Option<Bytes> {
        if !self.read_state(|state| may_be_elsewhere(&state.window, file)) || self.peers.others().is_empty() {
            return None;
        }
        let found = self.remote_files.find(file);
        if found.is_some() {
            return found;
        }
        let _turn = self.remote_files.turn.lock().await;
        let found = self.remote_files.find(file);
        if found.is_some() {
            return found;
        }
        let body = self.peers.file(file).await?;
        self.remote_files.keep(*file, body.clone());
        Some(body)
    }
}

/// Whether a node at about the same position could have listed the file.
fn may_be_elsewhere(window: &Window, file: &MediaFile) -> bool {
    let Some(first) = window.listed().next() else { return true };
    match file.kind {
        FileKind::Init => true,
        FileKind::Segment(number) | FileKind::Standalone(number) => {
            (first.mark.number..=window.live_edge().segment).contains(&number)
        }
        FileKind::Part(number) => window.next_part().is_some_and(|next| {
            let listed = window.listed().filter_map(|segment| segment.parts.first()).map(|part| part.mark.number);
            (listed.min().unwrap_or(next)..next + PARTS_AHEAD_MAX).contains(&number)
        }),
    }
}
