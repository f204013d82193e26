//! A span that lasts from its creation until it is dropped.

use std::fmt::Display;
use std::time::{Duration, Instant};

use tracing::field::{Empty, Value, display};
use weft_proto::id::{Epoch, PathName};

use super::recorder::{self, PATH_SPANS, READERS, SpanLimit};
use super::waiters::{self, Waiter};
use super::{SpanKey, Trace, context};

/// The fields that locate a span in its trace. The exporter consumes them.
pub mod fields {
    /// The span's trace, in `Display` format.
    pub const TRACE: &str = "place.trace";
    /// The span's key.
    pub const KEY: &str = "place.key";
    /// The parent's key.
    pub const PARENT: &str = "place.parent";
    /// A trace whose root the span links to, in `Display` format.
    pub const LINK: &str = "place.link";
    /// A `traceparent` that the span links to.
    pub const CALLER: &str = "place.caller";
    /// How many microseconds the span's start is backdated.
    pub const EARLIER: &str = "place.earlier";
    /// How many microseconds the span's end is backdated.
    pub const ENDED: &str = "place.ended";
}

/// A span, which ends when it is dropped. If it is not recorded, its methods do nothing.
#[derive(Debug)]
pub struct TraceSpan(Option<Box<OpenSpan>>);

#[derive(Debug)]
struct OpenSpan {
    span: tracing::Span,
    key: SpanKey,
    parent: SpanKey,
    error: Option<String>,
    caller: Option<Box<str>>,
    /// Its entry in [`waiters`].
    waits: Option<(Waiter, PathName)>,
}

/// Times the wait for a first frame. It only becomes a span if the frame arrives.
#[derive(Debug)]
pub(crate) struct FirstFrame {
    parent: SpanKey,
    since: Instant,
}

impl Trace<'_> {
    /// Starts a child of the trace's root span.
    pub fn span(self, name: &'static str) -> TraceSpan {
        match self {
            Self::Path(path) => self.path_span(name, path),
            _ => self.begin(name, &[]),
        }
    }

    /// Starts a child of the root span that is about a path, within the rate limit for those.
    pub(super) fn path_span(self, name: &'static str, path: &PathName) -> TraceSpan {
        self.begin(name, &[&PATH_SPANS]).set("weft.path", path)
    }

    /// Starts the root span. Only one node does this, once per trace.
    pub fn root(self, name: &'static str) -> TraceSpan {
        self.span(name).keyed(SpanKey::ROOT)
    }

    fn begin(self, name: &'static str, limits: &[&SpanLimit]) -> TraceSpan {
        let Some(subscriber) = recorder::admit(limits) else { return TraceSpan(None) };
        let span = tracing::dispatcher::with_default(subscriber, || {
            tracing::info_span!(
                parent: None,
                "span",
                otel.name = name,
                otel.status_description = Empty,
                { fields::TRACE } = display(self),
                { fields::KEY } = Empty,
                { fields::PARENT } = Empty,
                { fields::LINK } = Empty,
                { fields::CALLER } = Empty,
                { fields::EARLIER } = Empty,
                { fields::ENDED } = Empty,
                weft.path = Empty,
                weft.epoch = Empty,
                weft.session.id = Empty,
                weft.session.kind = Empty,
                weft.peer = Empty,
                weft.entry = Empty,
                weft.result = Empty,
                weft.reason = Empty,
                weft.since = Empty,
                weft.revision = Empty,
                weft.count = Empty,
                weft.outputs = Empty,
                weft.encoder = Empty,
            )
        });
        let (key, parent, caller) = (SpanKey::random(), SpanKey::ROOT, context::caller());
        TraceSpan(Some(Box::new(OpenSpan { span, key, parent, error: None, caller, waits: None })))
    }
}

impl TraceSpan {
    /// A span that is not recorded.
    pub(crate) const NONE: Self = Self(None);

    /// Starts a reader's span, which has a stricter rate limit.
    pub(crate) fn of_reader(name: &'static str, path: &PathName) -> Self {
        Trace::Path(path).begin(name, &[&READERS, &PATH_SPANS]).set("weft.path", path).waiting_as(Waiter::Reader, path)
    }

    /// Appends a subject to the span's name, because trace viewers list names but not attributes.
    pub(crate) fn named(self, name: &str, subject: impl Display) -> Self {
        self.record("otel.name", display(format_args!("{name} {subject}")))
    }

    /// Sets one of the `weft.` attributes listed in `Trace::begin`. Never pass a query string, URL or user name.
    pub fn set(self, attribute: &'static str, value: impl Display) -> Self {
        self.record(attribute, display(value))
    }

    /// Like [`Self::set`], for a numeric value.
    pub fn set_number(self, attribute: &'static str, value: u64) -> Self {
        self.record(attribute, value.cast_signed())
    }

    /// Backdates the span's start by `elapsed`.
    pub fn took(self, elapsed: Duration) -> Self {
        self.record(fields::EARLIER, i64::try_from(elapsed.as_micros()).unwrap_or(0))
    }

    /// Backdates both ends of a span that is dropped at once.
    pub(super) fn between(self, start: Instant, end: Instant) -> Self {
        let ended = i64::try_from(end.elapsed().as_micros()).unwrap_or(0);
        self.record(fields::ENDED, ended).took(start.elapsed())
    }

    /// Marks the span as failed. A later [`Self::outcome`] overrides this.
    pub fn fail(self, error: impl Display) -> Self {
        self.outcome(&Err::<(), _>(error))
    }

    /// Sets the span's status from a result.
    pub fn outcome<T>(self, result: &Result<T, impl Display>) -> Self {
        self.change(|open| open.error = result.as_ref().err().map(ToString::to_string))
    }

    /// Clears an earlier failure.
    pub fn succeed(self) -> Self {
        self.change(|open| open.error = None)
    }

    /// Returns the span's key, if it is recorded.
    pub(crate) fn key(&self) -> Option<SpanKey> {
        self.0.as_ref().map(|open| open.key)
    }

    /// Sets a key that other nodes can derive.
    pub(crate) fn keyed(self, key: SpanKey) -> Self {
        self.change(|open| open.key = key)
    }

    pub(crate) fn child_of(self, parent: SpanKey) -> Self {
        self.change(|open| open.parent = parent)
    }

    pub(crate) fn link(self, other: Trace<'_>) -> Self {
        self.record(fields::LINK, display(other))
    }

    /// Replaces the `traceparent` of the current request.
    pub(super) fn called_by(self, traceparent: Option<Box<str>>) -> Self {
        self.change(|open| open.caller = traceparent)
    }

    pub(crate) fn epoch(self, Epoch(epoch): Epoch) -> Self {
        self.set_number("weft.epoch", epoch)
    }

    /// Sets the session attributes, and links to the request that opened the session.
    pub(crate) fn session(self, kind: &str, id: &str) -> Self {
        let linked = self.change(|open| open.caller = context::take_caller_of(id).or(open.caller.take()));
        linked.set("weft.session.kind", kind).set("weft.session.id", id)
    }

    /// While this span is open, makes it the parent of work done [on behalf of](Self::on_behalf_of) such waiters.
    pub(crate) fn waiting_as(self, waiter: Waiter, path: &PathName) -> Self {
        self.change(|open| {
            waiters::add(waiter, path, open.key);
            open.waits = Some((waiter, path.clone()));
        })
    }

    pub(crate) fn on_behalf_of(self, waiter: Waiter, path: &PathName) -> Self {
        self.change(|open| open.parent = waiters::first(waiter, path).unwrap_or(SpanKey::ROOT))
    }

    fn record(self, field: &'static str, value: impl Value) -> Self {
        self.change(|open| {
            debug_assert!(open.span.has_field(field), "`Trace::begin` lacks {field}");
            open.span.record(field, value);
        })
    }

    fn change(mut self, change: impl FnOnce(&mut OpenSpan)) -> Self {
        if let Some(open) = &mut self.0 {
            change(open);
        }
        self
    }
}

impl Drop for OpenSpan {
    fn drop(&mut self) {
        if let Some(waits) = &self.waits {
            waiters::remove(waits, self.key, self.error.is_some());
        }
        self.span.record(fields::KEY, self.key.0.cast_signed());
        self.span.record(fields::PARENT, self.parent.0.cast_signed());
        self.span.record(fields::CALLER, self.caller.as_deref());
        self.span.record("otel.status_description", self.error.as_deref());
    }
}

impl FirstFrame {
    /// Starts timing the wait.
    pub(crate) fn after(parent: SpanKey) -> Self {
        Self { parent, since: Instant::now() }
    }

    /// Records the span now that the frame has arrived.
    #[cold]
    pub(crate) fn finish(self, name: &'static str, path: &PathName) {
        Trace::Path(path).span(name).child_of(self.parent).took(self.since.elapsed());
    }
}
