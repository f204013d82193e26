//! The open spans that wait for a path. Work that serves them all, such as a claim or a relay, becomes a child of the
//! first. The start of a source is recorded under each reader that has waited for it.

use std::collections::BTreeMap;
use std::time::Instant;

use parking_lot::Mutex;
use weft_proto::id::PathName;

use super::{SpanKey, Trace, recorder};

static WAITING: Mutex<BTreeMap<(Waiter, PathName), Vec<WaitingSpan>>> = Mutex::new(BTreeMap::new());

/// The sources of this node that have no stream, and why.
static PENDING_SOURCES: Mutex<BTreeMap<PathName, String>> = Mutex::new(BTreeMap::new());

/// The kind of session that is waiting for a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Waiter {
    Publisher,
    Reader,
}

struct WaitingSpan {
    key: SpanKey,
    since: Instant,
    /// A copy of the entry in [`PENDING_SOURCES`], because the source may stop before its readers give up.
    source_error: Option<String>,
}

/// Explains to a path's readers why its source has no stream, until it has one or this is dropped.
#[derive(Debug)]
pub struct SourceTrace(PathName);

impl SourceTrace {
    /// Notes that the source is connecting.
    pub fn begin(path: &PathName) -> Self {
        let trace = Self(path.clone());
        trace.set_error("the source has not responded");
        trace
    }

    /// Notes a failed attempt. Never pass a URL or an address.
    pub fn set_error(&self, error: &str) {
        if !recorder::is_installed() {
            return;
        }
        PENDING_SOURCES.lock().insert(self.0.clone(), error.to_owned());
        for reader in WAITING.lock().get_mut(&(Waiter::Reader, self.0.clone())).into_iter().flatten() {
            reader.source_error = Some(error.to_owned());
        }
    }
}

impl Drop for SourceTrace {
    fn drop(&mut self) {
        PENDING_SOURCES.lock().remove(&self.0);
    }
}

/// Records how long each reader has waited for the publisher that arrives now.
pub(crate) fn publisher_arrived(path: &PathName, kind: &str) {
    if !recorder::is_installed() {
        return;
    }
    PENDING_SOURCES.lock().remove(path);
    for reader in WAITING.lock().get_mut(&(Waiter::Reader, path.clone())).into_iter().flatten() {
        reader.source_error = None;
        let span = Trace::Path(path).span("start source").set("weft.session.kind", kind);
        span.child_of(reader.key).took(reader.since.elapsed());
    }
}

pub(super) fn add(waiter: Waiter, path: &PathName, key: SpanKey) {
    let source_error = PENDING_SOURCES.lock().get(path).cloned();
    let span = WaitingSpan { key, since: Instant::now(), source_error };
    WAITING.lock().entry((waiter, path.clone())).or_default().push(span);
}

pub(super) fn first(waiter: Waiter, path: &PathName) -> Option<SpanKey> {
    Some(WAITING.lock().get(&(waiter, path.clone()))?.first()?.key)
}

pub(super) fn remove(waits: &(Waiter, PathName), key: SpanKey, has_failed: bool) {
    let mut waiting = WAITING.lock();
    let Some(spans) = waiting.get_mut(waits) else { return };
    let removed = spans.iter().position(|span| span.key == key).map(|index| spans.remove(index));
    if spans.is_empty() {
        waiting.remove(waits);
    }
    drop(waiting);

    if has_failed
        && let (Waiter::Reader, path) = waits
        && let Some(WaitingSpan { since, source_error: Some(error), .. }) = removed
    {
        Trace::Path(path).span("start source").child_of(key).fail(error).took(since.elapsed());
    }
}
