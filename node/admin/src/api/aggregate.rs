//! Merges this node's data with that of its peers into cluster-wide responses.
//!
//! Peers have 200 ms plus a few round trips to respond.
//! Peers that miss the deadline are reported as missing.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use serde_json::{Value, json};
use tokio::time::Instant;
use weft_cluster::ownership::NodeId;
use weft_cluster::path::NodeReadings;
use weft_proto::id::PathName;
use weft_serve::session::registry::{CollectionKind, KickScope};

use super::config::{RequestUser, is_privileged};
use super::fan_out::FanOut;
use super::list::NameSearch;
use super::peers::{PEER_TIMEOUT, PeerNodes};
use super::rows::{self, GetRows, KickSession, LocalRow, PATHS, Queries, Row, SortKey};
use super::source::{ApiError, ApiSource};

/// Runs list, get and kick requests across the cluster.
#[derive(Clone)]
pub(super) struct Aggregator {
    pub(super) source: Arc<dyn ApiSource>,
    pub(super) others: Option<Arc<dyn PeerNodes>>,
    queries: Queries,
}

/// Changes which items a list of paths has.
#[derive(Default)]
pub(super) struct PathSelection {
    pub(super) search: NameSearch,
    /// Paths to list even if they are neither active nor configured by name.
    pub(super) recorded: BTreeSet<PathName>,
}

/// Labels of the nodes that did not respond.
pub(super) type MissingNodes = BTreeSet<String>;

/// One page of a merged list.
#[derive(Debug, Default)]
pub(super) struct MergedPage {
    pub(super) count: usize,
    pub(super) items: Vec<Value>,
    pub(super) missing: MissingNodes,
}

/// The node that holds a row.
pub(super) enum RowLocation {
    Here(LocalRow),
    There(NodeId, Option<Value>),
    /// A path that exists only as recordings.
    Recorded(PathName),
}

/// The rows of one item, with their nodes' labels. See [`is_on_several_nodes`].
pub(super) type MergedRow = (SortKey, Vec<(String, RowLocation)>);

impl Aggregator {
    pub(super) const fn new(source: Arc<dyn ApiSource>, others: Option<Arc<dyn PeerNodes>>) -> Self {
        Self { source, others, queries: Queries::Redacted }
    }

    /// Shows a caller with credentials the secrets in queries, by which a backend recognises its sessions.
    pub(super) fn for_caller(self, caller: &RequestUser) -> Self {
        Self { queries: if is_privileged(caller) { Queries::Verbatim } else { Queries::Redacted }, ..self }
    }

    /// Returns one page of a sorted list.
    pub(super) async fn list(
        &self,
        kind: CollectionKind,
        range: (usize, usize),
        local: bool,
    ) -> Result<MergedPage, ApiError> {
        self.list_selected(kind, range, local, PathSelection::default()).await
    }

    /// Like [`Self::list`].
    pub(super) async fn list_selected(
        &self,
        kind: CollectionKind,
        (skip, take): (usize, usize),
        local: bool,
        PathSelection { search, mut recorded }: PathSelection,
    ) -> Result<MergedPage, ApiError> {
        let mut fan_out = FanOut::begin(self.queries);
        let asked = (!local).then(Instant::now);
        let node = self.source.info().node;
        let mut own = rows::own(&*self.source, kind.name).await?;
        if kind == PATHS {
            // All nodes share the configuration, so only this one adds the configured paths.
            own = rows::with_names(own, self.source.configured_paths());
        }
        let mut all: Vec<(SortKey, String, RowLocation)> =
            own.into_iter().map(|own| (own.sort_key.clone(), node.clone(), RowLocation::Here(own))).collect();
        if let Some(others) = self.others.as_ref().filter(|_| !local) {
            all.extend(fan_out.list(&**others, kind, skip.saturating_add(take)).await);
        }
        if !recorded.is_empty() {
            let listed: BTreeSet<&str> = all.iter().map(|((_, name), ..)| name.as_str()).collect();
            recorded.retain(|name| !listed.contains(name.as_str()));
        }
        all.extend(recorded.into_iter().map(|name| ((0, name.to_string()), node.clone(), RowLocation::Recorded(name))));
        all.retain(|((_, name), ..)| search.matches(name));
        let entries = grouped(kind, all);
        let count = entries.len();
        let mut page: Vec<MergedRow> = entries.into_iter().skip(skip).take(take).collect();
        if let Some(others) = &self.others {
            fan_out.fill(&**others, kind, &mut page).await;
        }
        let mut items = Vec::with_capacity(page.len());
        for (_, parts) in page {
            items.extend(self.item(kind, parts, asked).await?);
        }
        Ok(MergedPage { count, items, missing: fan_out.missing })
    }

    async fn item(
        &self,
        kind: CollectionKind,
        parts: Vec<(String, RowLocation)>,
        asked: Option<Instant>,
    ) -> Result<Option<Value>, ApiError> {
        let mut values = Vec::with_capacity(parts.len());
        for (node, found) in parts {
            let value = match found {
                RowLocation::Here(own) => own.whole(&*self.source, &node, self.queries).await?,
                RowLocation::There(_, value) => value,
                RowLocation::Recorded(name) => self.source.unused_path(&name).map(|path| json!(path)),
            };
            values.extend(value.map(|value| (node, value)));
        }
        Ok(self.merged(kind, values, asked))
    }

    /// `asked` is when a request to all nodes began.
    fn merged(&self, kind: CollectionKind, parts: Vec<(String, Value)>, asked: Option<Instant>) -> Option<Value> {
        let totals = match asked {
            Some(asked) if kind == PATHS => self.show_totals(&parts, asked),
            _ => None,
        };
        let mut item = merge_views(kind, parts)?;
        if kind == PATHS && item.is_object() {
            if let Some((inbound, outbound)) = totals {
                for (key, bytes) in [
                    ("inboundBytes", inbound),
                    ("bytesReceived", inbound),
                    ("outboundBytes", outbound),
                    ("bytesSent", outbound),
                ] {
                    item[key] = bytes.into();
                }
            }
            let readers = item["readers"].as_array().map_or(0, Vec::len) as u64;
            item["readerCount"] = (readers + item["readersOmitted"].as_u64().unwrap_or(0)).into();
        }
        Some(item)
    }

    fn show_totals(&self, parts: &[(String, Value)], asked: Instant) -> Option<(u64, u64)> {
        let name = PathName::new(parts.first()?.1["name"].as_str()?).ok()?;
        let owner = parts.iter().find(|(node, value)| value["node"] == node.as_str());
        let inbound = owner.and_then(|(_, value)| value["inboundBytes"].as_u64());
        let sent = parts.iter().filter_map(|(node, value)| Some((node.as_str(), value["outboundBytes"].as_u64()?)));
        self.source.show_totals(&name, &NodeReadings { asked, inbound, outbound: sent.collect() })
    }

    /// Returns one item by name or id.
    pub(super) async fn get(
        &self,
        kind: CollectionKind,
        name: &str,
        local: bool,
    ) -> Result<(Value, MissingNodes), ApiError> {
        let asked = Some(Instant::now());
        let own = rows::get(&*self.source, kind.name, name, self.queries).await?;
        let mut fan_out = FanOut::begin(self.queries);
        let others = self.others.as_ref().filter(|_| !local);
        // Most sessions are on one node only.
        let (own, others) = match (own, others) {
            (Some(own), _) if !is_on_several_nodes(kind) => return Ok((own, MissingNodes::new())),
            (own, Some(others)) => (own, others),
            (Some(own), None) => return Ok((own, MissingNodes::new())),
            (None, None) => return Err(ApiError::not_found(kind)),
        };
        let request = GetRows { kind: kind.name.to_owned(), names: vec![name.to_owned()], queries: self.queries };
        let mut parts: Vec<(String, Value)> = own.map(|own| (self.source.info().node, own)).into_iter().collect();
        for (_, from, rows) in fan_out.rows(others.ask_all(&request, PEER_TIMEOUT).await) {
            parts.extend(rows.rows.into_iter().filter_map(|Row(_, body)| Some((from.clone(), body?))));
        }
        parts.sort_by(|a, b| a.0.cmp(&b.0));
        // A path that is only configured here may be live on a node that did not respond.
        let is_found = |value: &Value| kind != PATHS || value["node"] != "";
        match self.merged(kind, parts, asked) {
            Some(value) if is_found(&value) => Ok((value, fan_out.missing)),
            _ if self.may_be_missing(kind, name, &fan_out.missing) => {
                Err(maybe_on_missing_node(kind.noun, &fan_out.missing))
            }
            Some(value) => Ok((value, fan_out.missing)),
            None => Err(ApiError::not_found(kind)),
        }
    }

    /// Returns those of the named paths that are active or configured by name.
    pub(super) async fn paths(&self, names: Vec<String>) -> Result<HashMap<String, Value>, ApiError> {
        let asked = Some(Instant::now());
        let mut parts: HashMap<String, Vec<(String, Value)>> = HashMap::new();
        for name in &names {
            let own = rows::get(&*self.source, PATHS.name, name, self.queries).await?;
            parts.entry(name.clone()).or_default().extend(own.map(|own| (self.source.info().node, own)));
        }
        if let Some(others) = self.others.as_ref().filter(|_| !names.is_empty()) {
            let request = GetRows { kind: PATHS.name.to_owned(), names, queries: self.queries };
            let responses = others.ask_all(&request, PEER_TIMEOUT).await;
            for (_, from, rows) in FanOut::begin(self.queries).rows(responses) {
                for Row((_, name), body) in rows.rows {
                    parts.entry(name).or_default().extend(body.map(|body| (from.clone(), body)));
                }
            }
        }
        Ok(parts.into_iter().filter_map(|(name, parts)| Some((name, self.merged(PATHS, parts, asked)?))).collect())
    }

    /// Whether the item could be on a missing node. For a path, only its committed owner counts.
    pub(super) fn may_be_missing(&self, kind: CollectionKind, name: &str, missing: &MissingNodes) -> bool {
        let Some(others) = self.others.as_ref().filter(|_| !missing.is_empty()) else { return false };
        if kind == PATHS {
            others.owner(name).is_some_and(|owner| missing.contains(&owner))
        } else {
            !missing.iter().all(|label| others.is_absent_edge(label))
        }
    }

    /// The error for an item that none of the responding nodes has, and that may be on any node.
    pub(super) fn absent(&self, noun: &str, missing: &MissingNodes) -> ApiError {
        if self.others.as_ref().is_some_and(|others| !missing.iter().all(|label| others.is_absent_edge(label))) {
            maybe_on_missing_node(noun, missing)
        } else {
            ApiError::NotFound(format!("{noun} not found"))
        }
    }

    /// Kicks a session on whichever node has it.
    pub(super) async fn kick(&self, kind: CollectionKind, name: &str, local: bool) -> Result<(), ApiError> {
        let was_here = rows::kick(&*self.source, kind.name, name);
        if was_here && kind.kick != Some(KickScope::AllNodes) {
            return Ok(());
        }
        let Some(others) = self.others.as_ref().filter(|_| !local) else {
            return if was_here { Ok(()) } else { Err(ApiError::not_found(kind)) };
        };
        if let Some(referral) = others.referral() {
            return if was_here { Ok(()) } else { Err(ApiError::BadRequest(referral)) };
        }
        let request = KickSession { kind: kind.name.to_owned(), name: name.to_owned() };
        let responses = others.ask_all(&request, PEER_TIMEOUT).await;
        if was_here || responses.parts.iter().any(|part| part.answer) {
            return Ok(());
        }
        Err(self.absent(kind.noun, &responses.missing.into_iter().collect()))
    }
}

fn maybe_on_missing_node(noun: &str, missing: &MissingNodes) -> ApiError {
    let names: Vec<&str> = missing.iter().map(String::as_str).collect();
    ApiError::Unavailable(format!(
        "{noun} not found, but it may be on a node that does not answer: {}",
        names.join(", ")
    ))
}

/// Whether several nodes can list the same item: a path, or a session whose client may send each request to another node.
fn is_on_several_nodes(kind: CollectionKind) -> bool {
    kind == PATHS || kind.kick == Some(KickScope::AllNodes)
}

/// Sorts the rows and groups those that describe the same item, at the place of the first.
fn grouped(kind: CollectionKind, mut all: Vec<(SortKey, String, RowLocation)>) -> Vec<MergedRow> {
    all.sort_by(|a, b| (&a.0, &a.1).cmp(&(&b.0, &b.1)));
    let mut entries: Vec<MergedRow> = Vec::with_capacity(all.len());
    let mut places = HashMap::new();
    for (sort_key, node, found) in all {
        let place = is_on_several_nodes(kind).then(|| *places.entry(sort_key.1.clone()).or_insert(entries.len()));
        match place.and_then(|place| entries.get_mut(place)) {
            Some((_, parts)) => parts.push((node, found)),
            None => entries.push((sort_key, vec![(node, found)])),
        }
    }
    entries
}

/// Lists each rendition once, with the readers of all nodes.
fn merge_renditions(views: Vec<Value>) -> Vec<Value> {
    let mut merged: Vec<Value> = Vec::new();
    for mut view in views {
        let Some(known) = merged.iter_mut().find(|known| known["name"] == view["name"]) else {
            merged.push(view);
            continue;
        };
        let runs = |it: &Value| it["transcoder"]["node"].as_str().map(|node| !node.is_empty());
        if runs(&view) > runs(known) {
            known["transcoder"] = view["transcoder"].take();
        }
        if let (Some(all), Some(more)) = (known["readers"].as_array_mut(), view["readers"].as_array_mut()) {
            more.retain(|id| !all.contains(id));
            all.append(more);
        }
    }
    merged
}

/// Merges several nodes' views of one item. For a path, this is the owner's view plus the readers, relays, standbys,
/// conversions and sent bytes of all nodes. For a session, it is the oldest view with the sent bytes of all.
fn merge_views(kind: CollectionKind, mut parts: Vec<(String, Value)>) -> Option<Value> {
    if !is_on_several_nodes(kind) || parts.len() < 2 {
        return parts.into_iter().next().map(|(_, value)| value);
    }
    let all = |key: &str| -> Vec<Value> {
        parts.iter().filter_map(|(_, value)| value[key].as_array()).flatten().cloned().collect()
    };
    let sum = |key: &str| parts.iter().filter_map(|(_, value)| value[key].as_u64()).sum::<u64>();
    let (sent, legacy_sent, omitted) = (sum("outboundBytes"), sum("bytesSent"), sum("readersOmitted"));
    if kind != PATHS {
        let (_, mut session) = parts.into_iter().min_by_key(|(_, value)| value["created"].to_string())?;
        session["outboundBytes"] = sent.into();
        return Some(session);
    }
    let mut readers = all("readers");
    let concatenated = ["relays", "standbys", "conversions"].map(|key| (key, all(key)));
    let optional_lists = concatenated.into_iter().chain([("renditions", merge_renditions(all("renditions")))]);
    // Nodes take a moment to agree on which of them lists a reader that they share.
    let mut listed = BTreeSet::new();
    readers.retain(|reader| reader["id"].as_str().is_none_or(|id| listed.insert(id.to_owned())));
    let takeovers = sum("takeovers");
    let owner = parts.iter().position(|(node, value)| value["node"] == node.as_str());
    // Prefer a node where the path is active over one where it is only configured.
    let owner = owner.or_else(|| parts.iter().position(|(_, value)| value["node"] != "")).unwrap_or(0);
    let (_, mut path) = parts.swap_remove(owner);
    path["readers"] = readers.into();
    path["outboundBytes"] = sent.into();
    path["bytesSent"] = legacy_sent.into();
    for (key, list) in optional_lists.filter(|(_, list)| !list.is_empty()) {
        path[key] = list.into();
    }
    if takeovers > 0 {
        path["takeovers"] = takeovers.into();
    }
    if omitted > 0 {
        path["readersOmitted"] = omitted.into();
    }
    Some(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn active_path_wins_over_configured() {
        let part = |node: &str, of: &str| (node.to_owned(), json!({"node": of, "readers": [], "online": of == "c"}));
        let merged = |parts| merge_views(PATHS, parts).unwrap();
        assert_eq!(merged(vec![part("a", ""), part("b", "c")])["online"], true);
        assert_eq!(merged(vec![part("a", ""), part("b", "")])["node"], "");
    }
}
