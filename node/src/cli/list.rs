//! Fetches complete lists from the API, page by page.

use std::collections::BTreeSet;

use serde::Deserialize;
use serde_json::{Value, json};

use super::client::{ApiClient, ApiClientError};
use super::{complain, say};

/// Items per page. The nodes have 200 ms to produce each page.
const PAGE: usize = 1000;

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct ItemList {
    pub(super) items: Vec<Value>,
    pub(super) missing_nodes: BTreeSet<String>,
    page_count: u64,
}

impl ItemList {
    /// Fetches all pages of `/v3/KIND/list`.
    pub(super) fn fetch(api: &ApiClient, kind: &str) -> Result<Self, ApiClientError> {
        let mut all = Self::default();
        for number in 0.. {
            let page: Self = api.get(&format!("/v3/{kind}/list?itemsPerPage={PAGE}&page={number}"))?;
            let is_last = number + 1 >= page.page_count;
            all.append(page);
            if is_last {
                break;
            }
        }
        Ok(all)
    }

    pub(super) fn append(&mut self, other: Self) {
        self.items.extend(other.items);
        self.missing_nodes.extend(other.missing_nodes);
    }

    /// Prints JSON or a table. Nodes that did not answer are named in the JSON, or on standard error.
    pub(super) fn print(self, as_json: bool, table: impl FnOnce(&[Value]) -> String) {
        let missing = Vec::from_iter(self.missing_nodes);
        if as_json {
            let mut whole = json!({"itemCount": self.items.len(), "items": self.items});
            if !missing.is_empty() {
                whole["missingNodes"] = missing.into();
            }
            return say(&whole.to_string());
        }
        say(&table(&self.items));
        if !missing.is_empty() {
            complain(&format!("no answer from: {}", missing.join(", ")));
        }
    }
}
