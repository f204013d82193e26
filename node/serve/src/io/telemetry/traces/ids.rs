//! Assigns deterministic ids to finished spans, so that all nodes derive the same ones.
//!
//! Ids cannot be assigned when a span starts: a path's trace id depends on its creation time, which the first claim has
//! yet to commit.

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

/// The attributes in which node ids are replaced with names.
const NAMING_NODES: [&str; 3] = ["weft.peer", "weft.entry", "weft.result"];

/// Whether the span belongs to a path whose creation time this node does not know yet.
pub(super) fn lacks_birth(span: &SpanData, state: &SharedState) -> bool {
    let trace = span.attributes.iter().find(|attribute| attribute.key.as_str() == fields::TRACE);
    let path = trace.and_then(|trace| Trace::path_in(&trace.value.as_str()));
    path.is_some_and(|path| state.read().paths().get(&path).is_none())
}

/// Replaces a span's [`fields`] with ids and links. Returns `None` if its trace is not sampled at `ratio`.
pub(super) fn assign(mut span: SpanData, state: &SharedState, ratio: f64) -> Option<SpanData> {
    let mut take = |field| {
        let index = span.attributes.iter().position(|attribute| attribute.key.as_str() == field)?;
        Some(span.attributes.remove(index).value)
    };
    let [trace, link, caller] = [fields::TRACE, fields::LINK, fields::CALLER].map(&mut take);
    let [key, parent, earlier, ended] =
        [fields::KEY, fields::PARENT, fields::EARLIER, fields::ENDED].map(|field| match take(field) {
            Some(Value::I64(number)) => number.cast_unsigned(),
            _ => 0,
        });
    // If the path was never created, as with a refused reader, the span keeps its random ids and forms its own trace.
    if let Some(id) = trace_id(&trace?.as_str(), state) {
        span.span_context = context(id, SpanKey(key));
        if SpanKey(key) != SpanKey::ROOT {
            span.parent_span_id = context(id, SpanKey(parent)).span_id();
        }
    }
    let link = link.and_then(|other| trace_id(&other.as_str(), state)).map(|id| context(id, SpanKey::ROOT));
    let caller = caller.and_then(|header| parse_traceparent(&header.as_str()));
    span.links.links.extend(link.into_iter().chain(caller).map(Link::with_context));
    for attribute in span.attributes.iter_mut().filter(|attribute| NAMING_NODES.contains(&attribute.key.as_str())) {
        attribute.value = state.read().members().with_names(&attribute.value.as_str()).into();
    }
    span.start_time = span.start_time.checked_sub(Duration::from_micros(earlier))?;
    span.end_time = span.end_time.checked_sub(Duration::from_micros(ended))?.max(span.start_time);
    (low_bits(span.span_context.trace_id()) as f64 <= ratio * u64::MAX as f64).then_some(span)
}

fn trace_id(trace: &str, state: &SharedState) -> Option<TraceId> {
    let born_micros = match Trace::path_in(trace) {
        Some(path) => state.read().paths().get(&path)?.born_micros,
        None => 0,
    };
    // The epoch base identifies the cluster: it is the time of its formation or restore, in microseconds.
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
    fn ids_are_stable_across_releases() {
        let root = context(hash(1, &Trace::Path(&PathName::new("cam").unwrap()).to_string(), 2), SpanKey::ROOT);
        assert_eq!(
            format!("{} {}", root.trace_id(), root.span_id()),
            "cb7a190be5c002bde3f867e94b283975 e3f867e94b283975"
        );
    }
}
