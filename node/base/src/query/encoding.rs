//! The bytes of queries and their responses.

use std::collections::BTreeMap;
use std::fmt;
use std::marker::PhantomData;

use bytes::Bytes;
use serde::de::{DeserializeOwned, IgnoredAny, MapAccess, Visitor};
use serde::{Deserializer as _, Serialize};
use weft_cluster::ownership::NodeId;
use weft_cluster::query::{NodeResponse, QueryResponses};

use super::PeerQuery;

/// The response to a query. It is JSON, unless a type implements this by itself.
pub trait QueryResponse: Sized + 'static {
    /// Returns the bytes to send.
    fn into_bytes(self) -> Option<Vec<u8>>;

    /// Returns `None` if the bytes are malformed.
    fn from_bytes(bytes: Bytes) -> Option<Self>;
}

impl<T: Serialize + DeserializeOwned + 'static> QueryResponse for T {
    fn into_bytes(self) -> Option<Vec<u8>> {
        serde_json::to_vec(&self).ok()
    }

    fn from_bytes(bytes: Bytes) -> Option<Self> {
        serde_json::from_slice(&bytes).ok()
    }
}

/// A response that stays JSON, so that each side can check its size, or convert it on another thread.
pub struct Encoded<T>(Bytes, PhantomData<fn() -> T>);

impl<T: Serialize + DeserializeOwned> Encoded<T> {
    /// Encodes a value.
    pub fn new(value: &T) -> Self {
        Self(serde_json::to_vec(value).unwrap_or_default().into(), PhantomData)
    }

    /// The size in bytes.
    pub const fn size(&self) -> usize {
        self.0.len()
    }

    /// Returns `None` if the JSON is malformed.
    pub fn decode(&self) -> Option<T> {
        serde_json::from_slice(&self.0).ok()
    }
}

impl<T: 'static> QueryResponse for Encoded<T> {
    fn into_bytes(self) -> Option<Vec<u8>> {
        Some(self.0.into())
    }

    fn from_bytes(bytes: Bytes) -> Option<Self> {
        Some(Self(bytes, PhantomData))
    }
}

/// Encodes a query.
pub fn encode<Q: PeerQuery>(query: &Q) -> Vec<u8> {
    // Serialization fails only for maps whose keys are not strings, and the receiver refuses what is then sent.
    let body = serde_json::to_string(query).unwrap_or_default();
    let text = match body.as_str() {
        _ if Q::IS_FLAT => body,
        "null" => format!(r#""{}""#, Q::NAME),
        _ => format!(r#"{{"{}":{body}}}"#, Q::NAME),
    };
    text.into_bytes()
}

/// Encodes a query for each node.
pub fn encode_each<Q: PeerQuery>(queries: impl IntoIterator<Item = (NodeId, Q)>) -> Vec<(NodeId, Vec<u8>)> {
    queries.into_iter().map(|(node, query)| (node, encode(&query))).collect()
}

/// Decodes the responses to a query. A node whose response is malformed counts as missing.
pub fn decode_responses<Q: PeerQuery>(responses: QueryResponses) -> QueryResponses<Q::Response> {
    let QueryResponses { parts, missing, refused } = responses;
    let mut decoded = QueryResponses { parts: Vec::with_capacity(parts.len()), missing, refused };
    for NodeResponse { node, name, answer } in parts {
        match Q::Response::from_bytes(answer) {
            Some(answer) => decoded.parts.push(NodeResponse { node, name, answer }),
            None => decoded.missing.push(name),
        }
    }
    decoded.missing.sort_unstable();
    decoded.missing.dedup();
    decoded
}

/// Decodes a query whose name is known to be that of `Q`.
pub(super) fn decode<Q: PeerQuery>(bytes: &[u8]) -> Option<Q> {
    if Q::IS_FLAT {
        serde_json::from_slice(bytes).ok()
    } else if bytes.starts_with(b"\"") {
        serde_json::from_str("null").ok()
    } else {
        serde_json::from_slice::<BTreeMap<String, Q>>(bytes).ok()?.remove(Q::NAME)
    }
}

/// Returns the name of an encoded query: the string that it consists of, or its first key.
pub(super) fn name_of(bytes: &[u8]) -> Option<String> {
    serde_json::Deserializer::from_slice(bytes).deserialize_any(NameVisitor).ok()?
}

struct NameVisitor;

impl<'de> Visitor<'de> for NameVisitor {
    type Value = Option<String>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a string or an object")
    }

    fn visit_str<E>(self, name: &str) -> Result<Self::Value, E> {
        Ok(Some(name.to_owned()))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        let first = map.next_entry::<String, IgnoredAny>()?;
        while map.next_entry::<IgnoredAny, IgnoredAny>()?.is_some() {}
        Ok(first.map(|(name, _)| name))
    }
}
