//! The span `viewer`: a client's wait from its first request to its first keyframe or playlist.
//!
//! A wait spreads over requests and tasks, which find it by the session's id. Its spans are recorded when it is over,
//! because an on-demand path has no trace before that, and a client that is never admitted gets none.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use weft_proto::id::PathName;

use super::recorder::{self, VIEWERS};
use super::{SpanKey, Trace, context};

/// A client that takes no further step for this long has left, or continues on another node.
const IDLE_TIMEOUT: Duration = Duration::from_secs(5);

/// A request that is refused or redirected this quickly explains no wait.
const NOTABLE: Duration = Duration::from_millis(20);

const WAITS_MAX: usize = 4096;
const STEPS_MAX: usize = 16;

type SharedWait = Arc<Mutex<ViewerWait>>;

static WAITS: Mutex<BTreeMap<String, SharedWait>> = Mutex::new(BTreeMap::new());

/// Records its spans when it is dropped.
#[derive(Debug)]
struct ViewerWait {
    session: String,
    /// Known once the client is admitted.
    path: Option<PathName>,
    /// Known once it has asked for a stream.
    kind: Option<&'static str>,
    key: SpanKey,
    caller: Option<Box<str>>,
    began: Instant,
    /// The end of the latest step.
    progressed: Instant,
    steps: Vec<FinishedStep>,
    error: Option<String>,
    is_served: bool,
}

#[derive(Debug)]
struct FinishedStep {
    name: &'static str,
    began: Instant,
    ended: Instant,
    /// The path whose trace has the details.
    link: Option<PathName>,
}

/// A part of a viewer's wait, which lasts until it is dropped.
#[derive(Debug)]
pub struct ViewerStep {
    wait: SharedWait,
    /// `None` if the caller records the span.
    name: Option<&'static str>,
    began: Instant,
    link: Option<PathName>,
}

/// Records that a reader's login has been checked since `began`. `admitted` is the path that it may read.
pub fn viewer_authenticated(session: impl Display, admitted: Option<&PathName>, began: Instant) {
    if !recorder::is_installed() || admitted.is_none() && began.elapsed() < NOTABLE {
        return;
    }
    let Some(wait) = find_or_begin(session.to_string(), began) else { return };
    if let Some(path) = admitted {
        wait.lock().path.get_or_insert_with(|| path.clone());
    }
    drop(ViewerStep { wait, name: Some("authenticate"), began, link: None });
}

fn find_or_begin(session: String, began: Instant) -> Option<SharedWait> {
    let mut waits = WAITS.lock();
    if let Some(wait) = waits.get(&session) {
        return Some(wait.clone());
    }
    if waits.len() >= WAITS_MAX {
        recorder::count_dropped(1);
        return None;
    }
    recorder::admit(&[&VIEWERS])?;
    let wait = ViewerWait {
        session: session.clone(),
        path: None,
        kind: None,
        key: SpanKey::random(),
        caller: context::caller(),
        began,
        progressed: began,
        steps: Vec::new(),
        error: None,
        is_served: false,
    };
    Some(waits.entry(session).or_insert(Arc::new(Mutex::new(wait))).clone())
}

/// Records the waits of the clients that have gone.
pub(super) fn end_idle() {
    WAITS.lock().retain(|_, wait| Arc::strong_count(wait) > 1 || wait.lock().progressed.elapsed() < IDLE_TIMEOUT);
}

impl ViewerStep {
    /// Returns `None` unless the session is waiting, and its wait is recorded.
    pub fn begin(session: impl Display, name: &'static str) -> Option<Self> {
        if !recorder::is_installed() {
            return None;
        }
        let wait = WAITS.lock().get(&session.to_string())?.clone();
        Some(Self { wait, name: Some(name), began: Instant::now(), link: None })
    }

    /// Begins the wait for a stream. A rendition on another path has a trace of its own, to which the step links.
    pub(crate) fn opening(session: &str, kind: &'static str, path: &PathName) -> Option<Self> {
        let mut step = Self::begin(session, if path.is_transcoded() { "start transcoder" } else { "open rendition" })?;
        step.wait.lock().kind = Some(kind);
        if step.wait.lock().path.as_ref() == Some(path) {
            step.name = None;
        } else {
            step.link = Some(path.clone());
        }
        Some(step)
    }

    /// The parent for a span in the trace of the path that is being opened.
    pub(crate) fn parent(&self) -> SpanKey {
        if self.link.is_some() { SpanKey::ROOT } else { self.wait.lock().key }
    }

    /// Ends the step. Its error is the viewer's, unless a later step succeeds.
    pub(crate) fn end<T>(self, result: &Result<T, impl Display>) {
        self.wait.lock().error = result.as_ref().err().map(ToString::to_string);
    }

    /// Ends the step and the wait, because the viewer can start playing.
    pub fn served(self) {
        let mut wait = self.wait.lock();
        wait.is_served = true;
        wait.error = None;
        let session = wait.session.clone();
        drop(wait);
        WAITS.lock().remove(&session);
    }
}

impl Drop for ViewerStep {
    fn drop(&mut self) {
        let mut wait = self.wait.lock();
        let ended = Instant::now();
        wait.progressed = ended;
        if let Some(name) = self.name
            && wait.steps.len() < STEPS_MAX
        {
            wait.steps.push(FinishedStep { name, began: self.began, ended, link: self.link.take() });
        }
    }
}

impl Drop for ViewerWait {
    fn drop(&mut self) {
        let Some(path) = &self.path else { return };
        let is_brief = self.progressed - self.began < NOTABLE;
        if is_brief && self.kind.is_none() {
            return;
        }

        let trace = Trace::Path(path);
        let mut span = trace.span("viewer").keyed(self.key).called_by(self.caller.take());
        span = span.set("weft.session.id", &self.session);
        if let Some(kind) = self.kind {
            span = span.set("weft.session.kind", kind);
        }
        span = match &self.error {
            Some(error) => span.set("weft.result", "refused").fail(error),
            None => span.set("weft.result", if self.is_served { "served" } else { "left" }),
        };
        span.between(self.began, self.progressed);

        if is_brief && !self.is_served {
            return;
        }
        for step in &self.steps {
            let mut span = trace.span(step.name).child_of(self.key).called_by(None);
            if let Some(rendition) = &step.link {
                span = span.link(Trace::Path(rendition));
            }
            span.between(step.began, step.ended);
        }
    }
}
