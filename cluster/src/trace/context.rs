//! Links spans to the HTTP requests that caused them, across the tasks, actors and threads of one node.

use std::collections::VecDeque;
use std::fmt::Display;

use parking_lot::Mutex;

use super::recorder;

/// Maximum sessions whose caller is remembered. The oldest is evicted, and its span then has no link.
const CALLERS_MAX: usize = 256;

/// The length of a `traceparent` (W3C Trace Context section 3.2). Later versions only append to it.
const TRACEPARENT_BYTES: usize = 55;

/// Session ids, and the `traceparent` of the requests that opened them.
static CALLERS: Mutex<VecDeque<(String, Box<str>)>> = Mutex::new(VecDeque::new());

tokio::task_local!(static CALLER: Option<Box<str>>);

/// Runs a request handler. Spans started inside it link to the request's `traceparent`.
pub fn with_caller<F: Future>(traceparent: Option<&str>, answer: F) -> impl Future<Output = F::Output> + use<F> {
    let traceparent = traceparent.filter(|_| recorder::is_installed()).and_then(|text| text.get(..TRACEPARENT_BYTES));
    CALLER.scope(traceparent.map(Box::from), answer)
}

/// Remembers the current caller for a session that starts publishing after its request has completed.
pub fn remember_caller(session: impl Display) {
    if let Some(traceparent) = caller() {
        let mut callers = CALLERS.lock();
        callers.truncate(CALLERS_MAX - 1);
        callers.push_front((session.to_string(), traceparent));
    }
}

pub(super) fn caller() -> Option<Box<str>> {
    CALLER.try_with(Clone::clone).ok().flatten()
}

pub(super) fn take_caller_of(session: &str) -> Option<Box<str>> {
    let mut callers = CALLERS.lock();
    let index = callers.iter().position(|(id, _)| id == session)?;
    callers.remove(index).map(|(_, traceparent)| traceparent)
}
