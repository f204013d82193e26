//! Gives a finished span the ids that every node works out alike.
//!
//! This cannot happen when a span begins: a path's trace id needs the path's birth, which the first claim has yet to commit.

use std::collections::HashMap;
use std::time::Duration;

use aws_lc_rs::digest::{SHA256, digest};
use opentelemetry::Value;
use opentelemetry::propagation::TextMapPropagator as _;
use opentelemetry::trace::{Link, SpanContext, SpanId, TraceContextExt as _, TraceFlags, TraceId, TraceState};
use opentelemetry_sdk::propagation::TraceContextPropagator;
use opentelemetry_sdk::trace::SpanData;
use weft_cluster::raft::SharedState;
use weft_cluster::trace::{SpanKey, Trace, fields};

/// Whether the span is about a path whose birth this node does not know.
pub(super) fn lacks_birth(span: &SpanData, state: &SharedState) -> bool {
    let trace = span.attributes.iter().find(|attribute| attribute.key.as_str() == fields::TRACE);
    let path = trace.and_then(|trace| Trace::path_in(&trace.value.as_str()));
    path.is_some_and(|path| state.read().paths().get(&path).is_none())
}

/// Replaces a span's [`fields`] by ids and links. `None` if its trace is not among the `ratio` that is sampled.
pub(super) fn assign(mut span: SpanData, state: &SharedState, ratio: f64) -> Option<SpanData> {
    let mut take = |field| {
        let index = span.attributes.iter().position(|attribute| attribute.key.as_str() == field)?;
        Some(span.attributes.remove(index).value)
    };
    let [trace, link, caller] = [fields::TRACE, fields::LINK, fields::CALLER].map(&mut take);
    let [key, parent, earlier] = [fields::KEY, fields::PARENT, fields::EARLIER].map(|field| match take(field) {
        Some(Value::I64(number)) => number.cast_unsigned(),
        _ => 0,
    });
    // A span about a path that was never born, as of a refused reader, keeps its random ids and is a trace of its own.
    if let Some(id) = trace_id(&trace?.as_str(), state) {
        span.span_context = context(id, SpanKey(key));
        if SpanKey(key) != SpanKey::ROOT {
            span.parent_span_id = context(id, SpanKey(parent)).span_id();
        }
    }
    let link = link.and_then(|other| trace_id(&other.as_str(), state)).map(|id| context(id, SpanKey::ROOT));
    let caller = caller.and_then(|header| parse_traceparent(&header.as_str()));
    span.links.links.extend(link.into_iter().chain(caller).map(Link::with_context));
    span.start_time = span.start_time.checked_sub(Duration::from_micros(earlier))?;
    (low_bits(span.span_context.trace_id()) as f64 <= ratio * u64::MAX as f64).then_some(span)
}

fn trace_id(trace: &str, state: &SharedState) -> Option<TraceId> {
    let born_micros = match Trace::path_in(trace) {
        Some(path) => state.read().paths().get(&path)?.born_micros,
        None => 0,
    };
    // The base of epochs stands for the cluster: it is the microsecond of its formation or restore.
    let cluster = state.read().base();
    Some(hash(cluster, trace, born_micros))
}

fn hash(cluster: u64, trace: &str, born_micros: i64) -> TraceId {
    let hash = digest(&SHA256, format!("{cluster} {trace} {born_micros}").as_bytes());
    TraceId::from_bytes(std::array::from_fn(|index| hash.as_ref()[index]))
}

fn context(trace: TraceId, SpanKey(key): SpanKey) -> SpanContext {
    SpanContext::new(trace, SpanId::from(low_bits(trace) ^ key), TraceFlags::SAMPLED, false, TraceState::NONE)
}

fn low_bits(trace: TraceId) -> u64 {
    u128::from_be_bytes(trace.to_bytes()) as u64
}

fn parse_traceparent(header: &str) -> Option<SpanContext> {
    let headers = HashMap::from([("traceparent".to_owned(), header.to_owned())]);
    Some(TraceContextPropagator::new().extract(&headers).span().span_context().clone()).filter(SpanContext::is_valid)
}

#[cfg(test)]
mod tests {
    use weft_proto::id::PathName;

    use super::*;

    #[test]
    fn every_release_works_out_the_same_ids() {
        let root = context(hash(1, &Trace::Path(&PathName::new("cam").unwrap()).to_string(), 2), SpanKey::ROOT);
        assert_eq!(
            format!("{} {}", root.trace_id(), root.span_id()),
            "cb7a190be5c002bde3f867e94b283975 e3f867e94b283975"
        );
    }
}
