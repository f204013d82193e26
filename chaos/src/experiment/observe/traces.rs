//! The spans that local nodes have sent, and a check that each stream's trace is complete.

use std::collections::{BTreeMap, BTreeSet};

use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::common::v1::{KeyValue, any_value};

/// Spans keyed by trace id, then by span id.
#[derive(Debug, Default)]
pub(crate) struct Traces(BTreeMap<Vec<u8>, BTreeMap<Vec<u8>, SpanRecord>>);

#[derive(Debug)]
struct SpanRecord {
    parent: Vec<u8>,
    node: String,
    /// Set for successful spans that belong in their path's trace.
    path: Option<String>,
}

impl Traces {
    fn of(&self, path: &str) -> impl Iterator<Item = &BTreeMap<Vec<u8>, SpanRecord>> {
        self.0.values().filter(move |spans| spans.values().any(|span| span.path.as_deref() == Some(path)))
    }

    /// Counts spans with a missing parent, plus extra traces: a path should have only one. `None` if it has no trace.
    pub(crate) fn breaks(&self, path: &str) -> Option<usize> {
        let orphans = self.of(path).flat_map(|spans| {
            spans.values().filter(|span| !span.parent.is_empty() && !spans.contains_key(&span.parent))
        });
        Some(self.of(path).count().checked_sub(1)? + orphans.count())
    }

    /// Counts the nodes that contributed spans to the path's trace.
    pub(crate) fn nodes(&self, path: &str) -> usize {
        self.of(path).flat_map(BTreeMap::values).map(|span| &span.node).collect::<BTreeSet<_>>().len()
    }

    pub(crate) fn add(&mut self, request: ExportTraceServiceRequest) {
        for batch in request.resource_spans {
            let node = batch.resource.and_then(|resource| text(&resource.attributes, "weft.node")).unwrap_or_default();
            for span in batch.scope_spans.into_iter().flat_map(|scope| scope.spans) {
                let is_error = span.status.is_some_and(|status| status.code == 2);
                let belongs = !is_error && ["path", "publish", "subscribe", "takeover"].contains(&span.name.as_str());
                let path = text(&span.attributes, "weft.path").filter(|_| belongs);
                let record = SpanRecord { parent: span.parent_span_id, node: node.clone(), path };
                self.0.entry(span.trace_id).or_default().insert(span.span_id, record);
            }
        }
    }
}

fn text(attributes: &[KeyValue], key: &str) -> Option<String> {
    match attributes.iter().find(|pair| pair.key == key)?.value.as_ref()?.value.as_ref()? {
        any_value::Value::StringValue(text) => Some(text.clone()),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_orphans_and_extra_traces() {
        let mut traces = Traces::default();
        assert_eq!(traces.breaks("cam"), None);
        let breaks = [(1, 1, vec![]), (1, 2, vec![1]), (1, 3, vec![9]), (2, 4, vec![])].map(|(trace, span, parent)| {
            let record = SpanRecord { parent, node: "a".into(), path: Some("cam".into()) };
            traces.0.entry(vec![trace]).or_default().insert(vec![span], record);
            traces.breaks("cam").unwrap()
        });
        assert_eq!(breaks, [0, 0, 1, 2]);
    }
}
