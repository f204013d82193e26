//! Validates one value against the kind of its key.

use std::sync::Arc;
use std::time::Duration;

use weft_base::text::sanitize;

use super::{GLOBAL, Kind, RENDITIONS, TRANSCODE, USERS, json, spelling};
use crate::limits::PROBLEMS_LISTED;
use crate::syntax::error::{Origin, Problem, SourceFile, may_hold_a_secret, suggestion};
use crate::syntax::tree::{self, Quoting, YamlEntry, YamlNode, YamlValue};
use crate::syntax::url_secrets;
use crate::syntax::user_list::UserList;
use crate::syntax::value::{Address, Budget, Ipv4Range, Value, parse_bool, parse_duration, parse_size, socket_file};

/// Validates a value. Returns `None` if it is invalid, which adds to `problems`, or null, which keeps the default.
pub(crate) fn check(node: &YamlNode, name: &str, kind: &Kind, problems: &mut Vec<Problem>) -> Option<Value> {
    let list = kind.is_list();
    if node.is_null() {
        if list {
            problems.push(Problem::new(&node.origin, format!("`{name}` may not be empty; for none write `[]`")));
        }
        return None;
    }
    if list { check_list(node, name, kind, problems) } else { check_scalar(node, name, kind, problems) }
}

fn check_scalar(node: &YamlNode, name: &str, kind: &Kind, problems: &mut Vec<Problem>) -> Option<Value> {
    let value = match &node.body {
        YamlValue::Scalar(text, _) if text.is_empty() && matches!(kind, Kind::MulticastRange) => return None,
        YamlValue::Scalar(text, _) if name == "source" && text.contains("://") => {
            Ok(Value::Text(url_secrets::with_lowercase_scheme(text)))
        }
        YamlValue::Scalar(text, style) => {
            // People and templates put quotes around numbers. A request's JSON must have the right type.
            let is_quoted_in_file = *style == Quoting::Quoted && matches!(node.origin, Origin::File(..));
            let style = if is_quoted_in_file { Quoting::Raw } else { *style };
            scalar(text, style, kind).ok_or_else(|| found(text, style, kind))
        }
        YamlValue::List(_) => Err("a list".to_owned()),
        YamlValue::Map(_) => Err("a map".to_owned()),
    };
    value.map_err(|found| wrong(node, name, kind, &found, problems)).ok()
}

fn wrong(node: &YamlNode, name: &str, kind: &Kind, found: &str, problems: &mut Vec<Problem>) {
    let message = format!("`{name}` expects {}, found {found}", kind.expected());
    problems.push(Problem::new(&node.origin, message));
}

/// Describes what was found, without repeating a secret.
fn found(text: &str, style: Quoting, kind: &Kind) -> String {
    let shown = sanitize(&text.chars().take(40).collect::<String>());
    let numeric = matches!(kind, Kind::Bool | Kind::Int(..) | Kind::PowerOfTwo | Kind::Float | Kind::Port);
    match kind {
        _ if text.is_empty() => "nothing".to_owned(),
        Kind::Secret => "something else".to_owned(),
        _ if may_hold_a_secret(text) => "something else".to_owned(),
        Kind::Duration(min, max) if parse_duration(text).is_some() => {
            let (min, max) = (json::duration(Duration::from_millis(*min)), json::duration(Duration::from_millis(*max)));
            format!("`{shown}`, which is not from {min} to {max}")
        }
        Kind::Duration(..) if parse_duration(&text.replace('M', "m")).is_some() => {
            format!("`{shown}`, where `M` may mean minutes or months: write `m` for minutes, or days as in `90d`")
        }
        Kind::Duration(..) if ["month", "year"].iter().any(|unit| text.to_lowercase().contains(unit)) => {
            format!("`{shown}`; months and years differ in length, so write it in days, as in `90d`")
        }
        Kind::Text if style == Quoting::Plain => format!("the boolean {shown}; put it in quotes"),
        _ if numeric && style == Quoting::Quoted => format!("the text \"{shown}\"; remove the quotes"),
        Kind::Choice(words) => format!("`{shown}`{}", suggestion(text, words.iter().copied())),
        _ => format!("`{shown}`"),
    }
}

fn scalar(text: &str, style: Quoting, kind: &Kind) -> Option<Value> {
    let bare = style != Quoting::Quoted;
    let int = || text.parse::<i64>().ok().filter(|_| bare);
    match kind {
        Kind::Bool => parse_bool(text).filter(|_| bare).map(Value::Bool),
        Kind::Int(min, max) => int().filter(|n| (min..=max).contains(&n)).map(Value::Int),
        Kind::PowerOfTwo => int().filter(|n| u64::try_from(*n).is_ok_and(u64::is_power_of_two)).map(Value::Int),
        Kind::Port => int().filter(|n| (0..=65535).contains(n)).map(Value::Int),
        Kind::Float => text.parse::<f64>().ok().filter(|n| bare && n.is_finite()).map(Value::Float),
        Kind::Text | Kind::Secret if style == Quoting::Plain && parse_bool(text).is_some() => None,
        Kind::Text | Kind::Secret if style == Quoting::Bare => None,
        Kind::Text | Kind::Secret => Some(Value::Text(text.to_owned())),
        Kind::Duration(min, max) => {
            let range = Duration::from_millis(*min)..=Duration::from_millis(*max);
            // MediaMTX writes zero as an empty string.
            text.is_empty()
                .then_some(Duration::ZERO)
                .or_else(|| parse_duration(text))
                .filter(|d| range.contains(d))
                .map(Value::Duration)
        }
        Kind::Size => parse_size(text).map(Value::Size),
        Kind::AddressOrSocket if socket_file(text).is_some() => Some(Value::Text(text.to_owned())),
        Kind::Address | Kind::AddressOrSocket => Address::parse(text).map(Value::Address),
        Kind::OptionalAddress if text.is_empty() => Some(Value::Text(String::new())),
        Kind::OptionalAddress => Address::parse(text).map(Value::Address),
        Kind::Choice(words) => {
            words.iter().find(|word| word.eq_ignore_ascii_case(text)).map(|word| Value::Text((*word).to_owned()))
        }
        Kind::Encryption => encryption(&text.to_lowercase()).map(|word| Value::Text(word.to_owned())),
        Kind::MulticastRange => Ipv4Range::parse_multicast(text).map(|_| Value::Text(text.to_owned())),
        Kind::Budget => Budget::parse(text).map(Value::Budget),
        _ => None,
    }
}

fn encryption(text: &str) -> Option<&'static str> {
    match (text, parse_bool(text)) {
        ("optional", _) => Some("optional"),
        ("strict", _) | (_, Some(true)) => Some("strict"),
        (_, Some(false)) => Some("no"),
        _ => None,
    }
}

fn check_list(node: &YamlNode, name: &str, kind: &Kind, problems: &mut Vec<Problem>) -> Option<Value> {
    let before = problems.len();
    let parsed;
    let items = match &node.body {
        YamlValue::List(items) => items,
        YamlValue::Scalar(text, Quoting::Raw) => {
            parsed = split(node, text, problems);
            &parsed
        }
        YamlValue::Scalar(text, _) if spelling::is_list_of_one(text, &node.origin, name, kind) => {
            parsed = vec![Arc::new(YamlNode::raw(&node.origin, text))];
            &parsed
        }
        YamlValue::Scalar(text, style) => {
            let found = found(text, *style, &Kind::Choice(&[]));
            let is_off = parse_bool(text) == Some(false) || text.eq_ignore_ascii_case("none");
            let way = if is_off {
                "; an empty list is `[]`"
            } else if text.is_empty() || text.contains(['`', ',']) {
                ""
            } else {
                "; write it in brackets"
            };
            wrong(node, name, kind, &format!("{found}{way}"), problems);
            return None;
        }
        YamlValue::Map(_) => {
            wrong(node, name, kind, "a map", problems);
            return None;
        }
    };
    let value = match kind {
        Kind::Records(fields) => {
            let long_form = |item| match name {
                RENDITIONS => spelling::long_form(item, "path"),
                TRANSCODE => spelling::long_form(&spelling::transcode_output(item), "name"),
                _ => Arc::clone(item),
            };
            let items: Vec<_> = items.iter().map(long_form).collect();
            items.iter().for_each(|item| check_record(item, name, fields, problems));
            let mut bytes = 0;
            items.iter().for_each(|item| add_size(item, &mut bytes));
            if bytes > RECORDS_BYTES_MAX {
                wrong(node, name, kind, &format!("more than {} MB of them", RECORDS_BYTES_MAX >> 20), problems);
                return None;
            }
            let records = items.iter().filter(|item| !item.is_empty()).map(|item| json::of_node(item));
            if name == USERS { Value::Users(records.collect()) } else { Value::Records(records.collect()) }
        }
        _ => {
            if let Kind::Numbers(count) = kind
                && items.len() != *count
            {
                wrong(node, name, kind, &format!("{} of them", items.len()), problems);
            }
            let kind = item_kind(kind);
            Value::List(items.iter().filter_map(|item| check_item(item, name, &kind, problems)).collect())
        }
    };
    (problems.len() == before).then_some(value)
}

fn item_kind(kind: &Kind) -> Kind {
    match kind {
        Kind::Choices(words) => Kind::Choice(words),
        Kind::Numbers(_) => Kind::Float,
        _ => Kind::Text,
    }
}

fn check_item(item: &YamlNode, name: &str, kind: &Kind, problems: &mut Vec<Problem>) -> Option<Value> {
    if item.is_null() {
        wrong(item, &format!("{name}[]"), kind, "nothing", problems);
        return None;
    }
    check_scalar(item, &format!("{name}[]"), kind, problems)
}

/// Adds a node's size to `bytes`. Stops at [`RECORDS_BYTES_MAX`], because nested aliases can expand enormously.
fn add_size(node: &YamlNode, bytes: &mut usize) {
    if *bytes > RECORDS_BYTES_MAX {
        return;
    }
    *bytes += 8;
    match &node.body {
        YamlValue::Scalar(text, _) => *bytes += text.len(),
        YamlValue::List(items) => items.iter().for_each(|item| add_size(item, bytes)),
        YamlValue::Map(entries) => entries.iter().for_each(|YamlEntry { key, value, .. }| {
            *bytes += key.len();
            add_size(value, bytes);
        }),
    }
}

/// Users and their permissions take a few hundred bytes each.
const RECORDS_BYTES_MAX: usize = 1 << 20;

impl UserList {
    /// Whether checking the list would accept it unchanged.
    pub(crate) fn is_checked(&self) -> bool {
        let Some(Kind::Records(fields)) = GLOBAL.find(USERS).map(|key| key.kind) else { return false };
        let sizes = self.iter().map(|user| user.checked_bytes_or_init(|| checked_record_bytes(user, fields)));
        sizes.sum::<Option<usize>>().is_some_and(|bytes| bytes <= RECORDS_BYTES_MAX)
    }
}

/// The share of [`RECORDS_BYTES_MAX`] that a record takes, or `None` if checking would refuse or change it.
fn checked_record_bytes(record: &serde_json::Value, fields: &[&str]) -> Option<usize> {
    let node = json::node(record, &Origin::Default);
    let mut problems = Vec::new();
    check_record(&node, "", fields, &mut problems);
    let mut bytes = 0;
    add_size(&node, &mut bytes);
    (problems.is_empty() && !node.is_empty() && json::of_node(&node) == *record).then_some(bytes)
}

fn check_record(item: &YamlNode, name: &str, fields: &[&str], problems: &mut Vec<Problem>) {
    let YamlValue::Map(entries) = &item.body else {
        let message = format!("each entry of `{name}` is a map with {}", fields.join(", "));
        problems.push(Problem::new(&item.origin, message));
        return;
    };
    for YamlEntry { key, origin, .. } in entries.iter().filter(|entry| !fields.contains(&entry.key.as_str())) {
        let hint =
            if problems.len() < PROBLEMS_LISTED { suggestion(key, fields.iter().copied()) } else { String::new() };
        problems.push(Problem::new(origin, format!("unknown key `{key}` in an entry of `{name}`{hint}")));
    }
}

/// Parses a list from an environment variable or flag: YAML, or comma-separated words.
fn split(node: &YamlNode, text: &str, problems: &mut Vec<Problem>) -> Vec<Arc<YamlNode>> {
    if text.starts_with(['[', '-']) {
        let parsed = parse_raw(node, text, problems);
        return match parsed.as_deref() {
            Some(YamlNode { body: YamlValue::List(items), .. }) => items.clone(),
            _ => Vec::new(),
        };
    }
    let words = text.split(',').map(str::trim).filter(|word| !word.is_empty());
    words.map(|word| Arc::new(YamlNode::raw(&node.origin, word))).collect()
}

/// Parses YAML that does not come from a file. Locations are relative to `text`.
pub(crate) fn parse_raw(node: &YamlNode, text: &str, problems: &mut Vec<Problem>) -> Option<Arc<YamlNode>> {
    let file = SourceFile { name: node.origin.to_string().into(), text: text.to_owned() };
    tree::parse(&Arc::new(file), problems)
}
