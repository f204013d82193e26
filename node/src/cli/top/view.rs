//! Computes rates from two API samples and renders them as tables or JSON.

use std::collections::HashMap;
use std::time::Instant;

use clap::ValueEnum;
use serde_json::{Value, json};
use weft_admin::problems::ProblemEntry;
use weft_base::text::sanitize;

use crate::cli::client::ApiClientError;
use crate::cli::filter::ListFilter;
use crate::cli::list::ItemList;
use crate::cli::table::{bit_rate, table, text};
use crate::cli::{paths, problems};

pub(super) struct ClusterSample {
    pub(super) at: Instant,
    pub(super) status: Value,
    pub(super) problems: Result<Vec<ProblemEntry>, ApiClientError>,
    pub(super) paths: ItemList,
}

#[derive(Clone, Copy, Debug, Default, ValueEnum)]
pub(super) enum SortColumn {
    #[default]
    Out,
    In,
    Readers,
    Name,
}

/// The latest sample, whose paths also have [`IN`] and [`OUT`] once they are known.
pub(super) struct TopView {
    sample: ClusterSample,
    filter: ListFilter,
    sort: SortColumn,
}

/// The paths must stay on the screen.
const PROBLEM_LINES_MAX: usize = 5;

const IN: &str = "inboundBitsPerSecond";
const OUT: &str = "outboundBitsPerSecond";

impl TopView {
    pub(super) const fn new(sample: ClusterSample, filter: ListFilter, sort: SortColumn) -> Self {
        Self { sample, filter, sort }
    }

    pub(super) fn update(&mut self, sample: ClusterSample) {
        let old = std::mem::replace(&mut self.sample, sample);
        // The counters are sums over the nodes that answered.
        if old.paths.missing_nodes != self.sample.paths.missing_nodes {
            return;
        }
        let seconds = (self.sample.at - old.at).as_secs_f64();
        let before: HashMap<&Value, &Value> = old.paths.items.iter().map(|path| (&path["name"], path)).collect();
        for path in &mut self.sample.paths.items {
            let Some(&earlier) = before.get(&path["name"]) else { continue };
            for (counter, rate) in [("inboundBytes", IN), ("outboundBytes", OUT)] {
                let bytes = path[counter].as_u64().zip(earlier[counter].as_u64()).and_then(|(a, b)| a.checked_sub(b));
                path[rate] = bytes.map(|bytes| (bytes as f64 * 8.0 / seconds) as u64).into();
            }
        }
    }

    pub(super) const fn sort_by_key(&mut self, key: u8) {
        self.sort = match key {
            b'o' => SortColumn::Out,
            b'i' => SortColumn::In,
            b'r' => SortColumn::Readers,
            b'n' => SortColumn::Name,
            _ => self.sort,
        };
    }

    pub(super) fn json(&self) -> Value {
        json!({
            "cluster": self.sample.status,
            "problems": self.sample.problems.as_ref().ok(),
            "paths": self.paths(),
            "missingNodes": self.sample.paths.missing_nodes,
        })
    }

    pub(super) fn text(&self) -> String {
        let (status, paths) = (&self.sample.status, self.paths());
        let state =
            if status["quorum"] == true { format!("leader {}", text(&status["leader"])) } else { "NO QUORUM".into() };
        let online = paths.iter().filter(|path| paths::is_online(path)).count();
        let readers: u64 = paths.iter().copied().map(paths::reader_count).sum();
        let [inbound, outbound] =
            [IN, OUT].map(|rate| bit_rate(paths.iter().filter_map(|path| path[rate].as_u64()).sum::<u64>() as f64));
        let head =
            format!("{state}   online {online}/{}   readers {readers}   in {inbound}   out {outbound}", paths.len());
        let nodes = status["nodes"].as_array().into_iter().flatten().map(|node| self.node_row(node));
        let nodes = table(&["NODE", "ZONE", "STATE", "ROLE", "PATHS", "READERS", "RTT"], nodes);
        let paths =
            table(&["PATH", "NODE", "STATE", "SOURCE", "READERS", "IN", "OUT"], paths.into_iter().map(path_row));
        let mut lines = vec![sanitize(&head)];
        lines.extend(problems::some_lines(&self.sample.problems, PROBLEM_LINES_MAX));
        format!("{}\n\n{nodes}\n\n{paths}", lines.join("\n"))
    }

    /// Returns the filtered, sorted paths. Ties stay in name order.
    fn paths(&self) -> Vec<&Value> {
        let mut paths: Vec<&Value> =
            self.sample.paths.items.iter().filter(|path| self.filter.matches(path, "name")).collect();
        paths.sort_by_key(|path| {
            std::cmp::Reverse(match self.sort {
                SortColumn::Out => path[OUT].as_u64(),
                SortColumn::In => path[IN].as_u64(),
                SortColumn::Readers => Some(paths::reader_count(path)),
                SortColumn::Name => None,
            })
        });
        paths
    }

    fn node_row(&self, node: &Value) -> Vec<String> {
        let mut row = ["name", "zone", "state", "role", "paths"].map(|field| text(&node[field])).to_vec();
        let readers = self.sample.paths.items.iter().filter_map(|path| path["readers"].as_array()).flatten();
        let readers = readers.filter(|reader| reader["node"] == node["name"]).count();
        row.push(if self.sample.paths.missing_nodes.contains(&row[0]) {
            "no answer".into()
        } else {
            readers.to_string()
        });
        row.push(node["roundTripMs"].as_f64().map_or_else(|| "-".into(), |time| format!("{time:.1} ms")));
        row
    }
}

fn path_row(path: &Value) -> Vec<String> {
    let [inbound, outbound] = [IN, OUT].map(|rate| path[rate].as_f64().map_or_else(|| "-".into(), bit_rate));
    let (name, node, readers) = (text(&path["name"]), text(&path["node"]), paths::reader_count(path).to_string());
    vec![name, node, paths::state(path), paths::source(path), readers, inbound, outbound]
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn rates_are_computed_and_sorted() {
        let began = Instant::now();
        let sample = |seconds, sent: [u64; 3]| {
            let mut paths = ItemList::default();
            paths.items.extend(
                ["a", "b", "c"].iter().zip(sent).map(|(name, sent)| json!({"name": name, "outboundBytes": sent})),
            );
            ClusterSample {
                at: began + Duration::from_secs(seconds),
                status: json!({}),
                problems: Ok(Vec::new()),
                paths,
            }
        };
        let mut view = TopView::new(sample(0, [900, 0, 0]), ListFilter::default(), SortColumn::Out);
        view.update(sample(2, [5, 1000, 500_000]));
        let rates = |view: &TopView| view.paths().iter().map(|path| path[OUT].as_u64()).collect::<Vec<_>>();
        assert_eq!(rates(&view), [Some(2_000_000), Some(4000), None], "a counter that was reset has no rate");
        assert!(view.text().starts_with("NO QUORUM") && view.text().contains("out 2.0 Mbit/s"));
        view.sort_by_key(b'n');
        assert_eq!(rates(&view), [None, Some(4000), Some(2_000_000)]);
    }
}
