//! The configured paths, and the lookup of a path's entry by name.

use std::collections::BTreeMap;

use regex::Regex;
use weft_proto::id::PathName;

use super::model::PathConfig;

/// The name of the catch-all entry.
pub(crate) const ALL_OTHERS: &str = "all_others";

/// Configured paths by name. Names are path names, `~` and a regular expression, `all` or `all_others`.
#[derive(Clone, Debug, Default)]
pub struct Paths {
    named: BTreeMap<String, PathConfig>,
    /// Sorted by name.
    patterns: Vec<(String, Regex)>,
    catch_all: Option<String>,
}

impl Paths {
    /// Indexes the configured paths. An invalid expression, which the loader rejects, never matches.
    pub(crate) fn new(named: BTreeMap<String, PathConfig>) -> Self {
        let catch_all = named.keys().find(|name| is_last(name)).cloned();
        let patterns = named.keys().filter(|name| !is_last(name)).filter_map(|name| {
            let expression = super::pattern::compile(name.strip_prefix('~')?).ok()?;
            Some((name.clone(), expression))
        });
        Self { patterns: patterns.collect(), catch_all, named }
    }

    /// See [`Config::path`](super::Config::path).
    pub(crate) fn lookup(&self, name: &PathName) -> Option<(&str, &PathConfig)> {
        let exact = self.named.get_key_value(name.as_str()).filter(|(name, _)| !is_last(name));
        exact
            .or_else(|| self.named.get_key_value(self.wildcard_entry(name)?))
            .map(|(name, config)| (name.as_str(), config))
    }

    /// The capture groups, in order, from matching `name` against the regular expression entry `conf_name`.
    pub(crate) fn groups(&self, conf_name: &str, name: &PathName) -> Vec<String> {
        let expression = self.patterns.iter().find(|(pattern, _)| pattern == conf_name);
        let captures = expression.and_then(|(_, expression)| expression.captures(name.as_str()));
        let text = |group: Option<regex::Match<'_>>| group.map_or_else(String::new, |group| group.as_str().to_owned());
        captures.map(|captures| captures.iter().skip(1).map(text).collect()).unwrap_or_default()
    }

    fn wildcard_entry(&self, name: &PathName) -> Option<&str> {
        let pattern = self.patterns.iter().find(|(_, expression)| expression.is_match(name.as_str()));
        pattern.map(|(name, _)| name.as_str()).or(self.catch_all.as_deref())
    }

    /// All configured paths, sorted by name.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&str, &PathConfig)> {
        self.named.iter().map(|(name, config)| (name.as_str(), config))
    }
}

impl PartialEq for Paths {
    fn eq(&self, other: &Self) -> bool {
        // The other fields are derived from `named`.
        self.named == other.named
    }
}

/// Whether an entry is tried after all others. `~^.*$` is not: it keeps its position among the expressions.
fn is_last(name: &str) -> bool {
    matches!(name, "all" | "all_others")
}

/// Whether an entry matches every name. Only one such entry is allowed.
pub(crate) fn is_catch_all(name: &str) -> bool {
    matches!(name, "all" | "all_others" | "~^.*$")
}
