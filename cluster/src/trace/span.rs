//! One span, from its start until it is dropped.

use std::fmt::Display;
use std::time::{Duration, Instant};

use tracing::field::{Empty, Value, display};
use weft_proto::id::{Epoch, PathName};

use super::context::{self, WAITING, Waiter};
use super::recorder::{self, PATH_SPANS, READERS, SpanLimit};
use super::{SpanKey, Trace};

/// The fields that give a span its place. The exporter consumes them.
pub mod fields {
    /// Its trace, displayed.
    pub const TRACE: &str = "place.trace";
    /// Its key.
    pub const KEY: &str = "place.key";
    /// The key of its parent.
    pub const PARENT: &str = "place.parent";
    /// A trace whose root it links to, displayed.
    pub const LINK: &str = "place.link";
    /// A `traceparent` that it links to.
    pub const CALLER: &str = "place.caller";
    /// By how many microseconds it began before it was made.
    pub const EARLIER: &str = "place.earlier";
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
    /// Its entry in [`WAITING`].
    waits: Option<(Waiter, PathName)>,
}

/// The wait for a first frame. It becomes a span only when the frame comes, which may be never.
#[derive(Debug)]
pub(crate) struct FirstFrame {
    parent: SpanKey,
    since: Instant,
}

impl Trace<'_> {
    /// Begins a child of the root.
    pub fn span(self, name: &'static str) -> TraceSpan {
        match self {
            Self::Path(path) => self.begin(name, &[&PATH_SPANS]).set("weft.path", path),
            _ => self.begin(name, &[]),
        }
    }

    /// Begins the root, which one node does once.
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
                weft.path = Empty,
                weft.epoch = Empty,
                weft.session.id = Empty,
                weft.session.kind = Empty,
                weft.peer = Empty,
                weft.entry = Empty,
                weft.result = Empty,
                weft.reason = Empty,
                weft.revision = Empty,
                weft.count = Empty,
            )
        });
        let (key, parent, caller) = (SpanKey::random(), SpanKey::ROOT, context::caller());
        TraceSpan(Some(Box::new(OpenSpan { span, key, parent, error: None, caller, waits: None })))
    }
}

impl TraceSpan {
    /// One that is not recorded.
    pub(crate) const NONE: Self = Self(None);

    /// Begins a reader's span, of which there may be fewer.
    pub(crate) fn of_reader(name: &'static str, path: &PathName) -> Self {
        Trace::Path(path).begin(name, &[&READERS, &PATH_SPANS]).set("weft.path", path).waiting_as(Waiter::Reader, path)
    }

    /// Sets one of the `weft.` attributes that `Trace::begin` lists. Never give it a query, a URL or a user.
    pub fn set(self, attribute: &'static str, value: impl Display) -> Self {
        self.record(attribute, display(value))
    }

    /// The same for a number.
    pub fn set_number(self, attribute: &'static str, value: u64) -> Self {
        self.record(attribute, value.cast_signed())
    }

    /// It began so long ago.
    pub fn took(self, elapsed: Duration) -> Self {
        self.record(fields::EARLIER, i64::try_from(elapsed.as_micros()).unwrap_or(0))
    }

    /// It has failed, unless [`Self::outcome`] says otherwise later.
    pub fn fail(self, error: impl Display) -> Self {
        self.outcome(&Err::<(), _>(error))
    }

    /// Takes its status from a result.
    pub fn outcome<T>(self, result: &Result<T, impl Display>) -> Self {
        self.change(|open| open.error = result.as_ref().err().map(ToString::to_string))
    }

    /// It has not failed after all.
    pub fn succeed(self) -> Self {
        self.change(|open| open.error = None)
    }

    /// Its key, if it is recorded.
    pub(crate) fn key(&self) -> Option<SpanKey> {
        self.0.as_ref().map(|open| open.key)
    }

    /// Under a key that others can work out.
    pub(crate) fn keyed(self, key: SpanKey) -> Self {
        self.change(|open| open.key = key)
    }

    pub(crate) fn child_of(self, parent: SpanKey) -> Self {
        self.change(|open| open.parent = parent)
    }

    pub(crate) fn link(self, other: Trace<'_>) -> Self {
        self.record(fields::LINK, display(other))
    }

    pub(crate) fn epoch(self, Epoch(epoch): Epoch) -> Self {
        self.set_number("weft.epoch", epoch)
    }

    /// Names its session, and links to the request that opened that.
    pub(crate) fn session(self, kind: &str, id: &str) -> Self {
        let linked = self.change(|open| open.caller = context::take_caller_of(id).or(open.caller.take()));
        linked.set("weft.session.kind", kind).set("weft.session.id", id)
    }

    /// While it is open, it is the parent of what is done [on behalf of](Self::on_behalf_of) such waiters.
    pub(crate) fn waiting_as(self, waiter: Waiter, path: &PathName) -> Self {
        self.change(|open| {
            let is_first = *WAITING.lock().entry((waiter, path.clone())).or_insert(open.key) == open.key;
            open.waits = is_first.then(|| (waiter, path.clone()));
        })
    }

    pub(crate) fn on_behalf_of(self, waiter: Waiter, path: &PathName) -> Self {
        self.change(|open| open.parent = WAITING.lock().get(&(waiter, path.clone())).copied().unwrap_or(SpanKey::ROOT))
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
            WAITING.lock().remove(waits);
        }
        self.span.record(fields::KEY, self.key.0.cast_signed());
        self.span.record(fields::PARENT, self.parent.0.cast_signed());
        self.span.record(fields::CALLER, self.caller.as_deref());
        self.span.record("otel.status_description", self.error.as_deref());
    }
}

impl FirstFrame {
    /// The wait begins now.
    pub(crate) fn after(parent: SpanKey) -> Self {
        Self { parent, since: Instant::now() }
    }

    /// The frame has come.
    #[cold]
    pub(crate) fn finish(self, name: &'static str, path: &PathName) {
        Trace::Path(path).span(name).child_of(self.parent).took(self.since.elapsed());
    }
}
