//! The paths that an endpoint lists when it refuses the action `api`. They decide a login to the console in one request.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::Value as Json;
use weft_cluster::ownership::PathScope;
use weft_proto::id::PathName;

use super::reply::user_name;

/// Names, and prefixes that end in `*`. Without any, the login is wrong.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ListedPaths {
    paths: BTreeSet<String>,
    /// Of any type, so that an endpoint's other use of this field does not spoil the list.
    #[serde(default, skip_serializing_if = "Json::is_null")]
    user: Json,
}

impl ListedPaths {
    /// Returns `None` if a response has no list.
    pub(super) fn parse(body: &[u8]) -> Option<Self> {
        serde_json::from_slice(body).ok()
    }

    pub(super) fn user(&self) -> Option<Arc<str>> {
        user_name(&self.user)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.paths.is_empty()
    }

    pub(super) fn contains(&self, path: &PathName) -> bool {
        let name = path.as_str();
        self.paths.iter().any(|listed| listed.strip_suffix('*').map_or(listed == name, |start| name.starts_with(start)))
    }

    /// The response for an edge, which must not learn the paths of other sites.
    pub(super) fn body_for(mut self, scope: &PathScope) -> Vec<u8> {
        self.paths.retain(|listed| scope.may_overlap(listed));
        self.user = self.user().as_deref().into();
        serde_json::to_vec(&self).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn edge_learns_only_its_paths() {
        let listed = ListedPaths::parse(br#"{"paths": ["bank/*", "shop/d*", "vault"], "key": 1}"#).unwrap();
        assert_eq!(listed.body_for(&PathScope::parse(&["shop/*".into()]).unwrap()), br#"{"paths":["shop/d*"]}"#);
    }
}
