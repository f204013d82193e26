//! Collects rows from peers until all have arrived or the deadline passes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use serde_json::Value;
use weft_cluster::ownership::NodeId;
use weft_cluster::query::QueryResponses;
use weft_serve::session::registry::CollectionKind;

use super::aggregate::{MergedRow, MissingNodes, RowLocation};
use super::peers::{PEER_TIMEOUT, PeerNodes};
use super::rows::{GetRows, ListRows, Queries, Row, Rows, SortKey};

/// Byte limit for the names in one request, which is itself limited to 64 KB.
const NAMES_BYTES_MAX: usize = 48 << 10;

/// Limit for the rows held from all nodes together. A node that exceeds it counts as missing.
const ROWS_MAX: usize = 1 << 20;

/// The deadline and the missing nodes of one API request.
pub(super) struct FanOut {
    deadline: Instant,
    queries: Queries,
    pub(super) missing: MissingNodes,
}

impl FanOut {
    pub(super) fn begin(queries: Queries) -> Self {
        Self { deadline: Instant::now() + PEER_TIMEOUT, queries, missing: MissingNodes::new() }
    }

    fn left(&self) -> Duration {
        self.deadline.saturating_duration_since(Instant::now())
    }

    /// Returns each node's rows, and notes the missing nodes.
    pub(super) fn rows(&mut self, responses: QueryResponses<Rows>) -> Vec<(NodeId, String, Rows)> {
        self.missing.extend(responses.missing);
        responses.parts.into_iter().map(|part| (part.node, part.name, part.answer)).collect()
    }

    /// Fetches the sort keys of all the peers' rows, and the bodies of each peer's first `whole` rows.
    pub(super) async fn list(
        &mut self,
        others: &dyn PeerNodes,
        kind: CollectionKind,
        whole: usize,
    ) -> Vec<(SortKey, String, RowLocation)> {
        let queries = self.queries;
        let request = |after| ListRows { kind: kind.name.to_owned(), after, whole, queries };
        let mut all = Vec::new();
        let mut responses = others.ask_all(&request(None), self.left()).await;
        loop {
            let mut next = Vec::new();
            for (node, name, Rows { rows, more }) in self.rows(responses) {
                let last = rows.last().map(|Row(sort_key, _)| sort_key.clone());
                match last.filter(|_| more) {
                    Some(last) if all.len() + rows.len() < ROWS_MAX => next.push((node, request(Some(last)))),
                    _ if more => drop(self.missing.insert(name.clone())),
                    _ => {}
                }
                all.extend(
                    rows.into_iter()
                        .map(|Row(sort_key, body)| (sort_key, name.clone(), RowLocation::There(node, body))),
                );
            }
            if next.is_empty() {
                return all;
            }
            responses = others.ask_each(next, self.left()).await;
        }
    }

    /// Fetches the bodies that are still missing from a page.
    pub(super) async fn fill(&mut self, others: &dyn PeerNodes, kind: CollectionKind, page: &mut [MergedRow]) {
        // A slow node may have used up the time of all.
        self.deadline = self.deadline.max(Instant::now() + PEER_TIMEOUT / 2);
        // Rows that a node no longer has or did not return.
        let mut gone = BTreeSet::new();
        loop {
            let wanted = wanted(page, &gone);
            if wanted.is_empty() {
                return;
            }
            let request = |names: &Vec<String>| GetRows {
                kind: kind.name.to_owned(),
                names: names.clone(),
                queries: self.queries,
            };
            let requests = wanted.iter().map(|(node, names)| (*node, request(names))).collect();
            let responses = others.ask_each(requests, self.left()).await;
            let responses: BTreeMap<NodeId, Rows> =
                self.rows(responses).into_iter().map(|(node, _, rows)| (node, rows)).collect();
            let mut bodies: BTreeMap<(NodeId, String), Value> = BTreeMap::new();
            let mut truncated = BTreeSet::new();
            for (node, Rows { rows, more }) in responses {
                if more && !rows.is_empty() {
                    truncated.insert(node);
                }
                bodies.extend(rows.into_iter().filter_map(|Row((_, name), body)| Some(((node, name), body?))));
            }
            let asked = wanted.into_iter().filter(|(node, _)| !truncated.contains(node));
            gone.extend(asked.flat_map(|(node, names)| names.into_iter().map(move |name| (node, name))));
            put(page, bodies);
        }
    }
}

/// Returns the names to fetch from each node, limited to what fits into one request.
fn wanted(page: &[MergedRow], gone: &BTreeSet<(NodeId, String)>) -> BTreeMap<NodeId, Vec<String>> {
    let mut wanted: BTreeMap<NodeId, Vec<String>> = BTreeMap::new();
    let mut bytes: BTreeMap<NodeId, usize> = BTreeMap::new();
    for ((_, name), parts) in page {
        for (_, found) in parts {
            let RowLocation::There(node, None) = found else { continue };
            let bytes = bytes.entry(*node).or_default();
            if *bytes < NAMES_BYTES_MAX && !gone.contains(&(*node, name.clone())) {
                // Quotes and a comma.
                *bytes += name.len() + 3;
                wanted.entry(*node).or_default().push(name.clone());
            }
        }
    }
    wanted
}

fn put(page: &mut [MergedRow], mut bodies: BTreeMap<(NodeId, String), Value>) {
    for ((_, name), parts) in page {
        for (_, found) in parts {
            if let RowLocation::There(node, body @ None) = found {
                *body = bodies.remove(&(*node, name.clone()));
            }
        }
    }
}
