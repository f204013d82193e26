//! The filter shared by `paths`, `sessions` and `top`.

use clap::Args;
use regex::Regex;
use serde_json::Value;

#[derive(Debug, Default, Args)]
pub(super) struct ListFilter {
    /// Only this path; `*` matches any text, and `~` starts a regular expression
    #[arg(value_name = "PATH", value_parser = pattern)]
    path: Option<Regex>,
    /// Only items on this node
    #[arg(long)]
    node: Option<String>,
}

impl ListFilter {
    /// Whether an API item matches. `path_field` names the field that holds its path.
    pub(super) fn matches(&self, item: &Value, path_field: &str) -> bool {
        self.path.as_ref().is_none_or(|pattern| pattern.is_match(item[path_field].as_str().unwrap_or_default()))
            && self.node.as_ref().is_none_or(|node| item["node"] == **node)
    }
}

fn pattern(text: &str) -> Result<Regex, regex::Error> {
    match text.strip_prefix('~') {
        Some(expression) => Regex::new(expression),
        None => Regex::new(&format!("^{}$", text.split('*').map(regex::escape).collect::<Vec<_>>().join(".*"))),
    }
}
