//! MediaMTX's query parameters that select a part of the page, such as `type=paths` and `path=cam`.

use super::groups::{FORWARDS, GROUPS};

/// The selection that a scrape requests.
#[derive(Default)]
pub(super) struct ScrapeFilter {
    group: Option<String>,
    /// Parameters that name one item. Each is the singular of its group.
    items: Vec<(String, String)>,
}

/// The requested items of a group.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ItemFilter<'a> {
    All,
    /// The one with this id or name.
    Only(&'a str),
}

impl ScrapeFilter {
    /// Ignores parameters that are empty or unknown.
    pub(super) fn parse(query: &str) -> Self {
        let mut filter = Self::default();
        for (name, value) in url::form_urlencoded::parse(query.as_bytes()).filter(|(_, value)| !value.is_empty()) {
            if name == "type" {
                filter.group.get_or_insert(value.into());
            } else if name == "path" || GROUPS.iter().any(|group| is_singular(&name, group.name)) {
                filter.items.push((name.into(), value.into()));
            }
        }
        filter
    }

    /// Returns the filter for a group, or `None` if the group is excluded.
    pub(super) fn of(&self, group: &str) -> Option<ItemFilter<'_>> {
        if self.group.as_ref().is_some_and(|wanted| wanted != group) {
            return None;
        }
        let item = self.items.iter().find(|(name, _)| is_singular(name, group));
        item.map(|(_, value)| ItemFilter::Only(value)).or(self.items.is_empty().then_some(ItemFilter::All))
    }

    /// Returns the path whose items of a group are requested. Besides the path itself, `path=` selects its forwards.
    pub(super) fn path_of(&self, group: &str) -> Option<&str> {
        let applies = group == FORWARDS && self.group.as_ref().is_none_or(|wanted| wanted == group);
        self.items.iter().find(|(name, _)| applies && name == "path").map(|(_, path)| path.as_str())
    }

    /// Whether Weft's own series are requested.
    pub(super) fn wants_own(&self) -> bool {
        self.of("weft").is_some()
    }
}

impl ItemFilter<'_> {
    pub(super) fn matches(self, key: &str) -> bool {
        self == Self::All || self == ItemFilter::Only(key)
    }
}

fn is_singular(parameter: &str, group: &str) -> bool {
    group.strip_suffix('s') == Some(parameter)
}
