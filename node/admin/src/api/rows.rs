//! One node's rows of the API's lists, and the messages that nodes use to fetch them from each other.
//!
//! Requests and responses are JSON inside mesh frames. Responses are bounded, so long lists take several requests.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use uuid::Uuid;
use weft_base::query::{Caller, Callers, PeerQuery, QueryRouter};
use weft_base::text::redact_query;
use weft_cluster::limits::QUERY_RESPONSE_BYTES_MAX;
use weft_cluster::ownership::PathScope;
use weft_proto::id::PathName;
use weft_serve::session::registry::{Collection, CollectionKind};

use super::source::{ApiError, ApiSource};

/// The only list that the API defines itself.
pub(super) const PATHS: CollectionKind = CollectionKind::by_path("paths", "path");

/// Lists all sort keys of the list `kind` in order, with the bodies of the first `whole` rows.
#[derive(Serialize, Deserialize)]
pub(super) struct ListRows {
    pub(super) kind: String,
    pub(super) after: Option<SortKey>,
    pub(super) whole: usize,
    #[serde(default, skip_serializing_if = "Queries::is_redacted")]
    pub(super) queries: Queries,
}

impl PeerQuery for ListRows {
    const NAME: &str = "list";
    const CALLERS: Callers = Callers::Any;
    type Response = Rows;
}

/// Asks for the bodies of these rows, if they exist.
#[derive(Serialize, Deserialize)]
pub(super) struct GetRows {
    pub(super) kind: String,
    pub(super) names: Vec<String>,
    #[serde(default, skip_serializing_if = "Queries::is_redacted")]
    pub(super) queries: Queries,
}

impl PeerQuery for GetRows {
    const NAME: &str = "get";
    const CALLERS: Callers = Callers::Any;
    type Response = Rows;
}

/// Kicks a session. The response tells whether the node had it.
#[derive(Serialize, Deserialize)]
pub(super) struct KickSession {
    pub(super) kind: String,
    pub(super) name: String,
}

impl PeerQuery for KickSession {
    const NAME: &str = "kick";
    const CALLERS: Callers = Callers::Core;
    type Response = bool;
}

/// How the queries of sessions are shown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Queries {
    /// Without passwords and tokens.
    #[default]
    Redacted,
    /// As the client sent them, for a caller with credentials.
    Verbatim,
}

impl Queries {
    fn is_redacted(&self) -> bool {
        *self == Self::Redacted
    }

    /// An edge gets no secrets, whatever it asks for.
    fn for_caller(self, caller: &Caller) -> Self {
        if caller.is_among(Callers::Trusted) { self } else { Self::Redacted }
    }
}

/// A row's position in its list: its creation time in Unix nanoseconds (0 for lists sorted by name), then its name
/// or id.
pub(super) type SortKey = (u64, String);

/// A sort key, and the row's body if it was requested and fits.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Row(pub(super) SortKey, pub(super) Option<Value>);

/// The response to [`ListRows`] and [`GetRows`].
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Rows {
    pub(super) rows: Vec<Row>,
    /// Whether the response was truncated.
    pub(super) more: bool,
}

/// A row on this node.
pub(super) struct LocalRow {
    pub(super) sort_key: SortKey,
    /// `None` for paths, which are described on demand because there may be very many.
    body: Option<Box<dyn Fn() -> Value + Send + Sync>>,
}

/// Rows include their bodies until a response reaches this size. The remainder is reserved for sort keys.
const WHOLE_BYTES_MAX: usize = QUERY_RESPONSE_BYTES_MAX / 2;

/// Size limit for one item. Only a path with over 10,000 readers exceeds it, and its reader list is truncated.
const ITEM_BYTES_MAX: usize = 1 << 20;

/// A response of this size accepts no more rows. The margin leaves space for the last item.
const ROWS_BYTES_MAX: usize = QUERY_RESPONSE_BYTES_MAX - ITEM_BYTES_MAX - (64 << 10);

/// Returns this node's rows, sorted.
pub(super) async fn own(source: &dyn ApiSource, kind: &str) -> Result<Vec<LocalRow>, ApiError> {
    let mut all: Vec<LocalRow> = if kind == PATHS.name {
        source.path_names().await?.into_iter().map(|name| LocalRow { sort_key: (0, name), body: None }).collect()
    } else {
        let rows = collection(source, kind).map(|collection| (collection.rows)()).unwrap_or_default();
        rows.into_iter().map(|row| LocalRow { sort_key: row.key, body: Some(row.render) }).collect()
    };
    all.sort_unstable_by(|a, b| a.sort_key.cmp(&b.sort_key));
    Ok(all)
}

/// Adds rows for the named paths, then sorts and removes duplicates.
pub(super) fn with_names(own: Vec<LocalRow>, names: Vec<String>) -> Vec<LocalRow> {
    let named = names.into_iter().map(|name| LocalRow { sort_key: (0, name), body: None });
    let mut all: Vec<LocalRow> = own.into_iter().chain(named).collect();
    all.sort_by(|a, b| a.sort_key.cmp(&b.sort_key));
    all.dedup_by(|a, b| a.sort_key == b.sort_key);
    all
}

/// Returns `None` for a list that only newer nodes have, which counts as empty here.
fn collection<'a>(source: &'a dyn ApiSource, kind: &str) -> Option<&'a Collection> {
    source.collections().iter().find(|collection| collection.kind.name == kind)
}

impl LocalRow {
    /// Renders the row with the node's label. Returns `None` if it no longer exists.
    pub(super) async fn whole(
        &self,
        source: &dyn ApiSource,
        node: &str,
        queries: Queries,
    ) -> Result<Option<Value>, ApiError> {
        let Some(body) = &self.body else { return path(source, &self.sort_key.1).await };
        let mut value = body();
        if let Some(fields) = value.as_object_mut() {
            fields.insert("node".into(), node.into());
            if let Some(Value::String(query)) = fields.get_mut("query").filter(|_| queries == Queries::Redacted) {
                *query = redact_query(query);
            }
        }
        Ok(Some(value))
    }
}

async fn path(source: &dyn ApiSource, name: &str) -> Result<Option<Value>, ApiError> {
    // An invalid name matches no path.
    let Ok(name) = PathName::new(name) else { return Ok(None) };
    Ok(source.path(name).await?.and_then(|path| serde_json::to_value(path).ok()))
}

/// Renders one of this node's rows by name or id.
pub(super) async fn get(
    source: &dyn ApiSource,
    kind: &str,
    name: &str,
    queries: Queries,
) -> Result<Option<Value>, ApiError> {
    if kind == PATHS.name {
        return path(source, name).await;
    }
    let node = source.info().node;
    match own(source, kind).await?.into_iter().find(|own| own.sort_key.1 == name) {
        Some(own) => own.whole(source, &node, queries).await,
        None => Ok(None),
    }
}

/// Kicks a session on this node. Returns `false` if it does not exist.
pub(super) fn kick(source: &dyn ApiSource, kind: &str, name: &str) -> bool {
    collection(source, kind).zip(Uuid::try_parse(name).ok()).is_some_and(|(collection, id)| (collection.kick)(id))
}

/// Gives peers the rows of the paths in their scope.
pub(super) fn add_queries(source: &Arc<dyn ApiSource>, router: &mut QueryRouter) {
    router.add_sequential(source, async |source, caller, ListRows { kind, after, whole, queries }| {
        logged(list(&*source, (&kind, &caller.scope), after, whole, queries.for_caller(&caller)).await)
    });
    router.add_sequential(source, async |source, caller, GetRows { kind, names, queries }| {
        logged(named(&*source, (&kind, &caller.scope), &names, queries.for_caller(&caller)).await)
    });
    router.add(source, async |source, _, KickSession { kind, name }| Some(kick(&*source, &kind, &name)));
}

/// The peer only learns that this node is unable to answer.
pub(super) fn logged<T>(response: Result<T, ApiError>) -> Option<T> {
    response.inspect_err(|error| tracing::warn!(%error, "cannot answer an API query from another node")).ok()
}

async fn list(
    source: &dyn ApiSource,
    (kind, scope): (&str, &PathScope),
    after: Option<SortKey>,
    whole: usize,
    queries: Queries,
) -> Result<Rows, ApiError> {
    let node = source.info().node;
    let all = within(own(source, kind).await?, scope);
    let from = after.map_or(0, |after| all.partition_point(|own| own.sort_key <= after));
    let mut answer = RowsWriter::default();
    for (at, own) in all.iter().enumerate().skip(from) {
        let is_wanted = at < whole && answer.bytes < WHOLE_BYTES_MAX;
        let body = if is_wanted { own.whole(source, &node, queries).await? } else { None };
        if !answer.try_push(&own.sort_key, body) {
            break;
        }
    }
    Ok(answer.rows)
}

async fn named(
    source: &dyn ApiSource,
    (kind, scope): (&str, &PathScope),
    names: &[String],
    queries: Queries,
) -> Result<Rows, ApiError> {
    let node = source.info().node;
    let wanted: BTreeSet<&String> = names.iter().collect();
    let found: Vec<LocalRow> = if kind == PATHS.name {
        wanted.iter().map(|name| LocalRow { sort_key: (0, name.to_string()), body: None }).collect()
    } else {
        let own = own(source, kind).await?.into_iter();
        own.filter(|own| wanted.contains(&own.sort_key.1)).collect()
    };
    let mut answer = RowsWriter::default();
    for own in within(found, scope) {
        let Some(body) = own.whole(source, &node, queries).await? else { continue };
        if !answer.try_push(&own.sort_key, Some(body)) {
            break;
        }
    }
    Ok(answer.rows)
}

/// Keeps the rows that are, or name, a path in the scope.
fn within(mut rows: Vec<LocalRow>, scope: &PathScope) -> Vec<LocalRow> {
    let is_inside = |row: &LocalRow| match (&row.sort_key, &row.body) {
        ((0, name), _) => scope.contains(name),
        (_, body) => body.as_ref().is_some_and(|body| body()["path"].as_str().is_some_and(|path| scope.contains(path))),
    };
    rows.retain(|row| scope.is_all() || is_inside(row));
    rows
}

/// Builds a response up to the size limit.
#[derive(Default)]
struct RowsWriter {
    rows: Rows,
    bytes: usize,
}

impl RowsWriter {
    /// Appends a row. Returns `false` if the response is full.
    fn try_push(&mut self, sort_key: &SortKey, body: Option<Value>) -> bool {
        if self.bytes >= ROWS_BYTES_MAX {
            self.rows.more = true;
            return false;
        }
        let body = body.map(shortened);
        // Punctuation and 20 digits.
        self.bytes += sort_key.1.len() + 32 + body.as_ref().map_or(0, size);
        self.rows.rows.push(Row(sort_key.clone(), body));
        true
    }
}

/// Truncates a path's reader list if the item is too large.
fn shortened(mut item: Value) -> Value {
    let bytes = size(&item);
    if bytes > ITEM_BYTES_MAX
        && let Some(readers) = item["readers"].as_array_mut()
    {
        // All readers have about the same size.
        let kept = readers.len() * (ITEM_BYTES_MAX / 2) / bytes;
        let omitted = readers.len() - kept;
        readers.truncate(kept);
        item["readersOmitted"] = omitted.into();
    }
    item
}

/// Returns the size of a value's JSON encoding.
pub(super) fn size(value: &impl Serialize) -> usize {
    struct ByteCounter(usize);
    impl std::io::Write for ByteCounter {
        fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
            self.0 += bytes.len();
            Ok(bytes.len())
        }
        fn flush(&mut self) -> std::io::Result<()> {
            Ok(())
        }
    }
    let mut counting = ByteCounter(0);
    // Counting does not fail.
    let _ = serde_json::to_writer(&mut counting, value);
    counting.0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn query_secrets_are_redacted() {
        assert_eq!(
            redact_query("user=joe&pass=a%26b&Token=x&standby=1"),
            "user=joe&pass=<redacted>&Token=<redacted>&standby=1"
        );
        assert_eq!(redact_query("a=b&passage=7&key"), "a=b&passage=7&key");
        assert_eq!(redact_query("%70ass=x"), "%70ass=<redacted>");
        assert_eq!(redact_query(""), "");
    }
}
