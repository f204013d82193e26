//! The series of edges. A site has no inbound port, so one core node asks the edges during each scrape, and exports their
//! figures under the usual names with the label `node`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use prometheus::proto::{MetricFamily, MetricType};
use serde::{Deserialize, Serialize};
use weft_base::query::{self, Callers, PeerQuery, QueryRouter};
use weft_cluster::membership::Cluster;
use weft_cluster::ownership::NodeId;
use weft_cluster::task::spawn_blocking;
use weft_serve::io::telemetry::panics;

use super::page::{LabelSet, MetricsPage};
use super::process::disk_figures;
use super::{MetricSources, problems};
use crate::limits::{EDGE_LABEL_BYTES_MAX, EDGE_SERIES_MAX};

/// How long edges have to respond, besides a few round trips.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);

/// How long the figures of a metered edge are exported before it is asked again.
pub(super) const METERED_LIFETIME: Duration = Duration::from_secs(120);

/// The families that are taken from an edge, which may have been stolen, each with its label if it has one.
const FAMILIES: [(&str, Option<&str>); 17] = [
    (problems::FAMILY, Some("code")),
    ("weft_source_failing", Some("name")),
    ("weft_panics_total", None),
    ("weft_data_free_bytes", None),
    ("weft_record_free_bytes", None),
    ("weft_record_stopped_paths", None),
    ("weft_record_problems", Some("kind")),
    ("weft_record_open_segments", None),
    ("weft_record_bytes_total", None),
    ("weft_record_errors_total", None),
    ("weft_record_frames_skipped_total", None),
    ("weft_record_held_bytes", None),
    ("weft_record_copies_missing", None),
    ("weft_record_uploads_pending", None),
    ("weft_record_uploads_total", None),
    ("weft_record_upload_errors_total", None),
    ("weft_record_undeletable_segments", None),
];

#[derive(Serialize, Deserialize)]
struct EdgeMetrics;

impl PeerQuery for EdgeMetrics {
    const NAME: &str = "edgeMetrics";
    const CALLERS: Callers = Callers::Core;
    type Response = EdgeFigures;
}

/// An edge's values by family, and then by the value of the label, which is empty if there is none.
#[derive(Default, Serialize, Deserialize)]
struct EdgeFigures(BTreeMap<String, BTreeMap<String, f64>>);

/// Responds to the core node that exports this node's figures.
pub(super) fn add_queries(sources: &Arc<MetricSources>, router: &mut QueryRouter) {
    router.add(sources, async |sources, _, EdgeMetrics| spawn_blocking(move || EdgeFigures::of(&sources)).await.ok());
}

/// Has the page add the series of all edges to its families, if this node exports them.
pub(super) async fn gather(page: &mut MetricsPage, MetricSources { cluster, metered, .. }: &MetricSources) {
    let question = query::encode(&EdgeMetrics);
    let polling = cluster.query_client().poll_slowly(exported_edges(cluster), &question, RESPONSE_TIMEOUT, metered);
    let responses = query::decode_responses::<EdgeMetrics>(page.wait_for(polling).await);
    let mut scraped: BTreeMap<String, u8> = responses.missing.into_iter().map(|name| (name, 0)).collect();
    for response in responses.parts {
        response.answer.add_to(page, &response.name);
        scraped.insert(response.name, 1);
    }
    page.gauge("weft_edge_scraped", "1 for each running edge whose series this page has, 0 if it did not respond.")
        .by("node", scraped.iter().map(|(name, value)| (name.as_str(), *value)));
}

/// The running edges, if this is the first core node that is up.
fn exported_edges(cluster: &Cluster) -> Vec<NodeId> {
    let state = cluster.state().read();
    if state.first_serving_core() != Some(cluster.id()) {
        return Vec::new();
    }
    state.edges().iter().copied().filter(|edge| state.members().is_running(*edge)).collect()
}

impl EdgeFigures {
    /// Blocks.
    fn of(sources: &MetricSources) -> Self {
        let mut figures = Self::default();
        for path in sources.pulled.failing().iter().take(EDGE_SERIES_MAX) {
            figures.set("weft_source_failing", path.as_str(), 1.0);
        }
        for (code, count) in sources.problems.counts().into_iter().filter(|(code, _)| !code.is_shared()) {
            figures.set(problems::FAMILY, code.name(), count as f64);
        }
        figures.set("weft_panics_total", "", panics::count() as f64);
        disk_figures(sources).into_iter().for_each(|(name, _, value)| figures.set(name, "", value as f64));
        sources.recording.metrics().iter().for_each(|family| figures.set_all(family));
        figures
    }

    /// A labelled zero is left out, because the line may be metered.
    fn set(&mut self, family: &str, label: &str, value: f64) {
        if FAMILIES.iter().any(|(name, _)| *name == family) && (label.is_empty() || value != 0.0) {
            self.0.entry(family.to_owned()).or_default().insert(label.to_owned(), value);
        }
    }

    fn set_all(&mut self, family: &MetricFamily) {
        for series in family.get_metric() {
            let is_counter = family.get_field_type() == MetricType::COUNTER;
            let value = if is_counter { series.get_counter().get_value() } else { series.get_gauge().get_value() };
            self.set(family.name(), series.get_label().first().map_or("", |label| label.value()), value);
        }
    }

    fn add_to(&self, page: &mut MetricsPage, node: &str) {
        for (family, label) in FAMILIES {
            let is_valid = |text: &str| text.is_empty() == label.is_none() && text.len() <= EDGE_LABEL_BYTES_MAX;
            let series = self.0.get(family).into_iter().flatten().filter(|(text, _)| is_valid(text));
            for (text, value) in series.take(EDGE_SERIES_MAX) {
                let severity = (family == problems::FAMILY).then(|| problems::severity_label(text));
                let own = label.map(|label| (label, text.as_str()));
                let labels = own.into_iter().chain(severity).chain([("node", node)]);
                page.add_to_family(family, LabelSet::new(labels), *value);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::StreamExt as _;

    use super::*;

    #[tokio::test]
    async fn edge_adds_only_known_series() {
        let sent =
            r#"{"weft_source_failing": {"a\"} 1": 1, "": 1}, "weft_panics_total": {"": 2, "x": 3}, "up": {"": 0}}"#;
        let pieces = MetricsPage::stream(|mut page| async {
            serde_json::from_str::<EdgeFigures>(sent).unwrap().add_to(&mut page, "shop");
            for family in ["weft_source_failing", "weft_panics_total", "up"] {
                page.gauge(family, "Help.");
            }
            page
        });
        let text = String::from_utf8(pieces.collect::<Vec<_>>().await.concat()).unwrap();
        let series: Vec<_> = text.lines().filter(|line| !line.starts_with('#')).collect();
        assert_eq!(
            series,
            [r#"weft_source_failing{name="a\"} 1",node="shop"} 1"#, r#"weft_panics_total{node="shop"} 2"#]
        );
    }
}
