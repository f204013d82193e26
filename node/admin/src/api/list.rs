//! Pagination: `?page=0&itemsPerPage=100`.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::aggregate::{MergedPage, MissingNodes};
use super::source::ApiError;

/// The unparsed pagination parameters.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct PageQuery {
    page: Option<String>,
    items_per_page: Option<String>,
    local: Option<String>,
    search: Option<String>,
}

/// A text to search for, in any case.
#[derive(Debug, Default)]
pub(super) struct NameSearch(String);

/// One page of a list, with the totals and the nodes that did not respond.
#[derive(Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Page<T = Value> {
    item_count: usize,
    page_count: usize,
    pub(super) items: Vec<T>,
    #[serde(skip_serializing_if = "MissingNodes::is_empty")]
    missing_nodes: MissingNodes,
}

/// The requested page and page size.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct PageRange {
    page: usize,
    per_page: usize,
}

impl PageQuery {
    /// Parses and validates the parameters.
    pub(super) fn window(&self) -> Result<PageRange, ApiError> {
        let per_page = number(self.items_per_page.as_deref())?.unwrap_or(ITEMS_PER_PAGE);
        if per_page == 0 {
            return Err(ApiError::BadRequest("invalid items per page".into()));
        }
        Ok(PageRange { page: number(self.page.as_deref())?.unwrap_or(0), per_page })
    }

    pub(super) fn search(&self) -> NameSearch {
        NameSearch::new(self.search.as_deref().unwrap_or_default())
    }

    /// Whether the request is limited to this node.
    pub(super) fn is_local(&self) -> bool {
        is_set(self.local.as_deref())
    }
}

impl Page {
    pub(super) fn with_missing(self, missing_nodes: MissingNodes) -> Self {
        Self { missing_nodes, ..self }
    }
}

impl NameSearch {
    pub(super) fn new(text: &str) -> Self {
        Self(text.to_lowercase())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.trim().is_empty()
    }

    /// Whether each word occurs in one of these texts.
    pub(super) fn matches_words(&self, texts: impl IntoIterator<Item = impl AsRef<str>>) -> bool {
        // Most lists are not searched, and some are long.
        if self.is_empty() {
            return true;
        }
        let texts: Vec<_> = texts.into_iter().map(|text| text.as_ref().to_lowercase()).collect();
        self.0.split_whitespace().all(|word| texts.iter().any(|text| text.contains(word)))
    }

    /// Whether at least one word occurs in this text.
    pub(super) fn matches_any_word(&self, text: &str) -> bool {
        let text = text.to_lowercase();
        self.0.split_whitespace().any(|word| text.contains(word))
    }

    /// Whether the search is for exactly this id.
    pub(super) fn is_id(&self, id: &str) -> bool {
        self.0.trim() == id
    }

    pub(super) fn matches(&self, name: &str) -> bool {
        self.0.is_empty() || name.to_lowercase().contains(&self.0)
    }
}

impl PageRange {
    /// Returns how many items to skip and to take. A page beyond the last is empty.
    pub(super) const fn range(self) -> (usize, usize) {
        (self.page.saturating_mul(self.per_page), self.per_page)
    }

    /// Builds the response body from a whole list. Only the items of the page are rendered.
    pub(super) fn page_of<T, U>(self, all: impl IntoIterator<Item = T>, render: impl Fn(T) -> U) -> Page<U> {
        let (skip, take) = self.range();
        let (mut item_count, mut items) = (0, Vec::new());
        for item in all {
            if item_count >= skip && items.len() < take {
                items.push(render(item));
            }
            item_count += 1;
        }
        Page {
            item_count,
            page_count: item_count.div_ceil(self.per_page),
            items,
            missing_nodes: MissingNodes::default(),
        }
    }

    /// Builds the response body.
    pub(super) fn page(self, MergedPage { count, items, missing }: MergedPage) -> Page {
        Page { item_count: count, page_count: count.div_ceil(self.per_page), items, missing_nodes: missing }
    }
}

/// `1`, `true` or `yes`.
pub(super) fn is_set(value: Option<&str>) -> bool {
    value.is_some_and(|value| ["1", "true", "yes"].iter().any(|yes| value.eq_ignore_ascii_case(yes)))
}

/// Parses a number; an empty string counts as absent. Numbers are limited to 31 bits, as in MediaMTX.
fn number(text: Option<&str>) -> Result<Option<usize>, ApiError> {
    let Some(text) = text.filter(|text| !text.is_empty()) else { return Ok(None) };
    let digits = text.bytes().all(|byte| byte.is_ascii_digit());
    let number = text.parse().ok().filter(|number| digits && *number <= i32::MAX as usize);
    number.map(Some).ok_or_else(|| ApiError::BadRequest(format!("invalid number {text:?}")))
}

/// The default page size.
pub(super) const ITEMS_PER_PAGE: usize = 100;

#[cfg(test)]
mod tests {
    use super::*;

    fn cut(page: &str, per_page: &str) -> Result<(usize, usize, Vec<u8>), String> {
        let query =
            PageQuery { page: Some(page.into()), items_per_page: Some(per_page.into()), ..PageQuery::default() };
        let window = query.window().map_err(|error| error.to_string())?;
        let page = window.page_of(0..5, Value::from);
        let items = page.items.iter().filter_map(Value::as_u64).map(|item| item as u8).collect();
        Ok((page.item_count, page.page_count, items))
    }

    #[test]
    fn pages() {
        assert_eq!(cut("", ""), Ok((5, 1, vec![0, 1, 2, 3, 4])));
        assert_eq!(cut("1", "2"), Ok((5, 3, vec![2, 3])));
        assert_eq!(cut("2", "2"), Ok((5, 3, vec![4])));
        assert_eq!(cut("3", "2"), Ok((5, 3, vec![])));
        assert_eq!(cut("2147483647", "2147483647"), Ok((5, 1, vec![])));
        assert_eq!(cut("0", "0"), Err("invalid items per page".into()));
        for (page, per_page) in [("-1", "1"), ("x", "1"), ("+1", "1"), ("0", "2147483648"), ("0", "1.5")] {
            assert!(cut(page, per_page).unwrap_err().starts_with("invalid number"), "{page} {per_page}");
        }
        let empty = PageQuery::default().window().unwrap().page(MergedPage::default());
        assert_eq!((empty.item_count, empty.page_count), (0, 0));
    }
}
