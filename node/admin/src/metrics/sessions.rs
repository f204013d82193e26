//! The series of sessions, connections and muxers, from the lists that their servers offer to the API.

use std::collections::HashMap;

use weft_serve::session::registry::{Collection, CollectionRow, SessionCounters};

use super::filter::{ItemFilter, ScrapeFilter};
use super::groups::{FORWARDS, Figure, FigureValue, GROUPS, NOT_SERVED, SeriesGroup};
use super::page::{LabelSet, MetricsPage};

pub(super) async fn write(
    page: &mut MetricsPage,
    collections: &[Collection],
    filter: &ScrapeFilter,
    per_session: bool,
) {
    for group in GROUPS {
        let path = filter.path_of(group.name);
        let Some(wanted) = filter.of(group.name).or(path.map(|_| ItemFilter::All)) else { continue };
        let list = group.name.replace('_', "");
        let collection = collections.iter().find(|collection| collection.kind.name == list);
        let mut rows = collection.map(|collection| (collection.rows)()).unwrap_or_default();
        rows.retain(|row| wanted.matches(&row.key.1) && path.is_none_or(|path| (row.render)()["path"] == path));
        if rows.is_empty() && (wanted != ItemFilter::All || path.is_some()) {
            continue;
        }
        let count = page.gauge(group.name, if collection.is_some() { "How many are open." } else { NOT_SERVED });
        if !per_session && group.labels.contains(&"id") {
            count.value(rows.len());
            continue;
        }
        let items: Vec<_> = rows.iter().map(|row| (labels(group, row), ItemFigures::of(group, row))).collect();
        count.each_or_zero(&items, |_| 1).await;
        for figures in group.figures {
            write_figures(page, group.name, figures, &items).await;
        }
    }
}

/// The values of one item.
struct ItemFigures {
    counters: SessionCounters<u64>,
    /// The numbers in its API item by lowercase name, if its group has series of them.
    fields: HashMap<String, f64>,
}

impl ItemFigures {
    fn of(group: &SeriesGroup, row: &CollectionRow) -> Self {
        let mut figures = group.figures.iter().copied().flatten();
        let item = figures.any(|figure| matches!(figure.value, FigureValue::CounterField)).then(&row.render);
        let fields = item.iter().filter_map(|item| item.as_object()).flatten();
        let fields = fields.filter_map(|(name, value)| Some((name.to_ascii_lowercase(), value.as_f64()?))).collect();
        Self { counters: counters(row), fields }
    }

    fn field(&self, suffix: &str) -> f64 {
        // MediaMTX spells this one differently in the API.
        let name = if suffix == "bytes_mss" { "bytemss".to_owned() } else { suffix.replace('_', "") };
        self.fields.get(&name).copied().unwrap_or_default()
    }
}

async fn write_figures(page: &mut MetricsPage, group: &str, figures: &[Figure], items: &[(LabelSet, ItemFigures)]) {
    for Figure { suffixes, help, value } in figures {
        for suffix in suffixes.split(' ') {
            let name = [group, suffix].join("_");
            match value {
                FigureValue::Counter(value) => {
                    page.counter(&name, help).each_or_zero(items, |item| value(&item.counters)).await;
                }
                FigureValue::Gauge(value) => {
                    page.gauge(&name, help).each_or_zero(items, |item| value(&item.counters)).await;
                }
                FigureValue::CounterField => {
                    page.counter(&name, help).each_or_zero(items, |item| item.field(suffix) as u64).await;
                }
                FigureValue::GaugeField => page.gauge(&name, help).each_or_zero(items, |item| item.field(suffix)).await,
            }
        }
    }
}

/// Neither the query nor the user becomes a label: they may hold secrets.
fn labels(group: &SeriesGroup, row: &CollectionRow) -> LabelSet {
    if group.name == FORWARDS {
        let item = (row.render)();
        return LabelSet::new(group.labels.iter().map(|&label| (label, item[label].as_str().unwrap_or_default())));
    }
    let record = row.record.as_ref().filter(|_| group.labels.len() > 1);
    let (status, peer) = record.map(|record| (record.status(), record.peer.to_string())).unwrap_or_default();
    LabelSet::new(group.labels.iter().map(|&label| match label {
        "path" => (label, status.path.as_str()),
        "remoteAddr" => (label, peer.as_str()),
        "state" => (label, status.state()),
        _ => (label, row.key.1.as_str()),
    }))
}

fn counters(row: &CollectionRow) -> SessionCounters<u64> {
    if let Some(record) = &row.record {
        return record.counters.snapshot();
    }
    // Muxers and forwards have no session record.
    let item = (row.render)();
    let count = |field: &str| item[field].as_u64().unwrap_or(0);
    SessionCounters {
        outbound_bytes: count("outboundBytes"),
        outbound_discarded: count("outboundFramesDiscarded"),
        ..SessionCounters::default()
    }
}
