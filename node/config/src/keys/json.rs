//! Converts values to and from the API's JSON.
//!
//! Durations, sizes and addresses are strings, as in MediaMTX. Incoming JSON is converted to a [`YamlNode`], so it goes
//! through the same validation as the file.

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Map, Value as Json};

use super::Kind;
use crate::syntax::error::Origin;
use crate::syntax::tree::{Quoting, YamlEntry, YamlNode, YamlValue};
use crate::syntax::url_secrets::{self, REDACTED};
use crate::syntax::value::{Budget, Value};

/// The fields of a request, by key name. `null` unsets a key.
pub type EditFields = Map<String, Json>;

/// Converts a validated value to JSON, including secrets.
pub(crate) fn of(value: &Value) -> Json {
    match value {
        Value::Bool(value) => (*value).into(),
        Value::Int(value) => (*value).into(),
        Value::Float(value) => float(*value),
        Value::Text(value) => value.clone().into(),
        Value::Duration(value) => duration(*value).into(),
        Value::Size(bytes) | Value::Budget(Budget::Bytes(bytes)) => size(*bytes).into(),
        Value::Budget(Budget::Percent(share)) => format!("{share}%").into(),
        Value::Address(address) => address.to_string().into(),
        Value::List(items) => Json::Array(items.iter().map(of).collect()),
        Value::Records(records) => records.to_vec().into(),
        Value::Users(users) => users.to_json().into(),
        Value::Present => Json::Null,
    }
}

/// Prepares a value for display: redacts secrets and fills in missing record fields.
pub(crate) fn shown(kind: &Kind, value: &Json) -> Json {
    match (kind, value) {
        (Kind::Secret, Json::String(text)) if !text.is_empty() => REDACTED.into(),
        (Kind::Records(fields), Json::Array(records)) => {
            let whole = |record: &Json| {
                let field = |name: &&str| ((*name).to_owned(), field(name, &record[*name]));
                Json::Object(fields.iter().map(field).collect())
            };
            Json::Array(records.iter().map(whole).collect())
        }
        (_, Json::String(text)) => url_secrets::redacted(text).into(),
        (_, value) => value.clone(),
    }
}

/// Whether the API shows secrets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Secrets {
    /// They are replaced by a placeholder.
    Redacted,
    /// They are shown, so that a client can copy a path.
    Shown,
}

impl Secrets {
    /// Like [`shown`], with or without the secrets.
    pub(crate) fn show(self, kind: &Kind, value: &Json) -> Json {
        match self {
            Self::Redacted => shown(kind, value),
            Self::Shown => unredacted(shown(kind, value), value),
        }
    }
}

/// Replaces the texts of a displayed value by the stored ones.
fn unredacted(shown: Json, stored: &Json) -> Json {
    match shown {
        Json::Array(items) => items.into_iter().enumerate().map(|(at, item)| unredacted(item, &stored[at])).collect(),
        Json::Object(fields) => {
            fields.into_iter().map(|(name, field)| (name.clone(), unredacted(field, &stored[&name]))).collect()
        }
        Json::String(_) if !stored.is_null() => stored.clone(),
        other => other,
    }
}

/// Prepares a record field for display. A missing field gets its default.
fn field(name: &str, value: &Json) -> Json {
    match (name, value) {
        ("pass" | "password" | "secret" | "whipBearerToken", Json::String(text)) if !text.is_empty() => REDACTED.into(),
        ("dest", Json::String(url)) => crate::syntax::forward_url::redacted(url).shown.into(),
        ("dest" | "whipBearerToken", Json::Array(_) | Json::Object(_)) => REDACTED.into(),
        ("permissions", Json::Array(permissions)) => {
            let permission = |one: &Json| serde_json::json!({"action": one["action"].as_str().unwrap_or_default(), "path": one["path"].as_str().unwrap_or_default()});
            Json::Array(permissions.iter().map(permission).collect())
        }
        ("ips" | "permissions" | "events", Json::Null) => Json::Array(Vec::new()),
        ("sampleRate" | "channelCount" | "track" | "profile", Json::Null) => 0.into(),
        ("muLaw" | "clientOnly" | "disabled", Json::Null) => false.into(),
        (_, Json::Null) => "".into(),
        (_, Json::String(text)) => url_secrets::redacted(text).into(),
        (_, value) => value.clone(),
    }
}

/// Restores the secrets in a value that a client wrote back with placeholders, using the old value.
/// `None` if a placeholder cannot be resolved.
pub(crate) fn with_secrets(kind: &Kind, written: &Json, old: Option<&Json>) -> Option<Json> {
    if !holds_redacted(written) {
        return Some(written.clone());
    }
    let old = old?;
    if shown(kind, old) == *written {
        return Some(old.clone());
    }
    // In a partly changed list, each record takes its secret from the old record that looks the same when redacted.
    let (Kind::Records(_), Json::Array(records), Json::Array(before)) = (kind, written, old) else { return None };
    let known = |(index, record): (usize, &Json)| {
        let looks = |old: &&Json| shown(kind, &Json::Array(vec![(*old).clone()]))[0] == *record;
        if !holds_redacted(record) {
            return Some(record.clone());
        }
        if record.get("dest").is_some() {
            return with_secrets_of_destination(records, index, before);
        }
        if record.get("url").is_some() {
            // Servers that differ only in a secret are told apart by their order, so none may be missing.
            let similar: Vec<_> = before.iter().filter(looks).collect();
            let [earlier, all] =
                [&records[..index], records].map(|it| it.iter().filter(|other| *other == record).count());
            return if similar.len() == all { similar.get(earlier).copied().cloned() } else { None };
        }
        before.iter().find(looks).cloned().or_else(|| with_password_of_user(record, before))
    };
    records.iter().enumerate().map(known).collect::<Option<_>>().map(Json::Array)
}

/// Destinations that differ only in their stream key are told apart by their order, so none may be missing. They may be
/// switched off or get another audio track.
fn with_secrets_of_destination(records: &[Json], index: usize, before: &[Json]) -> Option<Json> {
    let identity =
        |record: &Json| ["dest", "destFingerprint", "whipBearerToken"].map(|name| field(name, &record[name]));
    let similar =
        |all: &[Json]| all.iter().filter(|other| identity(other) == identity(&records[index])).cloned().collect();
    let [old, new, earlier]: [Vec<Json>; 3] = [before, records, &records[..index]].map(similar);
    let mut record = old.get(earlier.len()).filter(|_| old.len() == new.len())?.as_object()?.clone();
    for name in ["audioTrack", "rendition", "fillerFor", "disabled"] {
        // Defaults are left out, so that equal entries have one stored form.
        match &records[index][name] {
            value if field(name, value) == field(name, &Json::Null) => record.remove(name),
            value => record.insert(name.to_owned(), value.clone()),
        };
    }
    Some(Json::Object(record))
}

/// A user whose other fields have changed keeps the password, if the name had only one.
fn with_password_of_user(record: &Json, before: &[Json]) -> Option<Json> {
    let name = record.get("user").filter(|_| record["pass"] == REDACTED)?;
    let mut passwords = before.iter().filter(|old| old["user"] == *name).map(|old| &old["pass"]);
    let password = passwords.next().filter(|first| first.is_string() && passwords.all(|other| other == *first))?;
    let mut record = record.clone();
    record["pass"] = password.clone();
    (!holds_redacted(&record)).then_some(record)
}

pub(crate) fn holds_redacted(value: &Json) -> bool {
    match value {
        Json::String(text) => text.contains(REDACTED),
        Json::Array(items) => items.iter().any(holds_redacted),
        Json::Object(fields) => fields.values().any(holds_redacted),
        _ => false,
    }
}

/// Converts JSON to a YAML node, as if it came from a file.
pub(crate) fn node(value: &Json, origin: &Origin) -> YamlNode {
    let body = match value {
        Json::Null => YamlValue::Scalar("null".into(), Quoting::Plain),
        Json::Bool(value) => YamlValue::Scalar(value.to_string(), Quoting::Bare),
        Json::Number(number) => YamlValue::Scalar(number.to_string(), Quoting::Bare),
        Json::String(text) => YamlValue::Scalar(text.clone(), Quoting::Quoted),
        Json::Array(items) => YamlValue::List(items.iter().map(|item| Arc::new(node(item, origin))).collect()),
        Json::Object(fields) => YamlValue::Map(fields.iter().map(|(key, value)| entry(key, value, origin)).collect()),
    };
    YamlNode { origin: origin.clone(), body }
}

fn entry(key: &str, value: &Json, origin: &Origin) -> YamlEntry {
    YamlEntry { key: key.to_owned(), origin: origin.clone(), value: Arc::new(node(value, origin)) }
}

/// Converts a YAML node to JSON, for values that are stored as written. Empty fields are omitted.
pub(crate) fn of_node(node: &YamlNode) -> Json {
    match &node.body {
        YamlValue::Scalar(text, _) => text.clone().into(),
        YamlValue::List(items) => Json::Array(items.iter().map(|item| of_node(item)).collect()),
        YamlValue::Map(entries) => {
            let field = |entry: &YamlEntry| (entry.key.clone(), typed(&entry.key, of_node(&entry.value)));
            let mut fields: Vec<_> = entries.iter().filter(|entry| !entry.value.is_empty()).map(field).collect();
            // The API shows these defaults, and clients write them back. Storing them would count as a change.
            fields.retain(|(name, value)| match name.as_str() {
                "disabled" => *value != false,
                "audioTrack" | "rendition" | "fillerFor" | "name" => *value != "",
                "track" | "profile" => *value != 0,
                _ => true,
            });
            if fields.iter().any(|(name, _)| name == "track" || name == "profile") {
                fields.retain(|(name, value)| name != "path" || *value != "");
            }
            fields.sort_by(|(a, _), (b, _)| a.cmp(b));
            Json::Object(Map::from_iter(fields))
        }
    }
}

/// Parses the few record fields that are not stored as written.
fn typed(field: &str, value: Json) -> Json {
    let Json::String(text) = &value else { return value };
    match field {
        "sampleRate" | "channelCount" | "track" | "profile" => text.parse::<i64>().map_or(value, Json::from),
        "muLaw" | "clientOnly" | "disabled" => crate::syntax::value::parse_bool(text).map_or(value, Json::from),
        "dest" => url_secrets::with_lowercase_scheme(text).into(),
        _ => value,
    }
}

fn float(number: f64) -> Json {
    // Port ranges and most camera settings are whole numbers.
    if number.fract() == 0.0 && number.abs() < 1e15 { (number as i64).into() } else { number.into() }
}

/// Formats a duration like Go does, with a prefix for days: `1d`, `1h0m0s`, `1.5s`, `200ms`.
pub(crate) fn duration(duration: Duration) -> String {
    const DAY: u64 = 86_400;
    let days = duration.as_secs() / DAY;
    let rest = duration - Duration::from_secs(days * DAY);
    match (days, rest.is_zero()) {
        (0, _) => clock(rest),
        (days, true) => format!("{days}d"),
        (days, false) => format!("{days}d{}", clock(rest)),
    }
}

fn clock(duration: Duration) -> String {
    let nanoseconds = duration.as_nanos();
    let (unit, name) = match nanoseconds {
        0 => return "0s".into(),
        1..1_000 => (1, "ns"),
        1_000..1_000_000 => (1_000, "µs"),
        1_000_000..1_000_000_000 => (1_000_000, "ms"),
        _ => (1_000_000_000, "s"),
    };
    let seconds = duration.as_secs();
    let ahead = match (seconds / 3600, seconds / 60 % 60) {
        (0, 0) => String::new(),
        (0, minutes) => format!("{minutes}m"),
        (hours, minutes) => format!("{hours}h{minutes}m"),
    };
    let left = if ahead.is_empty() { nanoseconds } else { nanoseconds % 60_000_000_000 };
    let fraction = format!("{:0width$}", left % unit, width = unit.ilog10() as usize);
    let fraction = fraction.trim_end_matches('0');
    let point = if fraction.is_empty() || unit == 1 { String::new() } else { format!(".{fraction}") };
    format!("{ahead}{}{point}{name}", left / unit)
}

/// Formats a size in the largest unit that divides it evenly.
fn size(bytes: u64) -> String {
    let units = [(40, "T"), (30, "G"), (20, "M"), (10, "K")];
    let fits = units.iter().find(|(power, _)| bytes != 0 && bytes.is_multiple_of(1 << power));
    fits.map_or_else(|| format!("{bytes}B"), |(power, name)| format!("{}{name}", bytes >> power))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::keys;
    use crate::keys::check::check;
    use crate::keys::key_set::default_value;
    use crate::syntax::value::parse_duration;

    #[test]
    fn defaults_round_trip_through_json() {
        for table in [&keys::GLOBAL, &keys::PATH] {
            for key in table.keys().filter(|key| !matches!(key.kind, Kind::Section(_) | Kind::PathKeys | Kind::Paths)) {
                let value = default_value(table, key.name).expect(key.name);
                let mut problems = Vec::new();
                let back = check(&node(&of(&value), &Origin::Default), key.name, &key.kind, &mut problems);
                assert_eq!((back.as_ref(), problems), (Some(&value), vec![]), "{}", key.name);
            }
        }
    }

    #[test]
    fn durations_use_go_format() {
        for text in ["0s", "10s", "200ms", "1.5s", "1m0s", "1h0m0s", "1h30m0.25s", "1d", "2d12h0m0s", "3µs", "7ns"] {
            assert_eq!(duration(parse_duration(text).unwrap()), text);
        }
        assert_eq!(["0B", "50M", "1536K", "1G"], [0, 50 << 20, 3 << 19, 1 << 30].map(size));
    }

    #[test]
    fn redacted_secrets_survive_write_back() {
        let users = Kind::Records(&["user", "pass", "ips", "permissions"]);
        let kept = json!([{"user": "a", "pass": "x"}, {"user": "b", "pass": "y"}]);
        let seen = shown(&users, &kept);
        assert_eq!(seen[0], json!({"user": "a", "pass": REDACTED, "ips": [], "permissions": []}));
        assert_eq!(with_secrets(&users, &seen, Some(&kept)), Some(kept.clone()));
        let fewer = json!([seen[1], {"user": "c", "pass": "z"}]);
        let expected = json!([{"user": "b", "pass": "y"}, {"user": "c", "pass": "z"}]);
        assert_eq!(with_secrets(&users, &fewer, Some(&kept)), Some(expected));
        let moved = |user, pass| json!([{"user": user, "pass": pass, "ips": ["::1"]}]);
        assert_eq!(with_secrets(&users, &moved("b", REDACTED), Some(&kept)), Some(moved("b", "y")));
        assert_eq!(with_secrets(&users, &moved("c", REDACTED), Some(&kept)), None);
        let url = json!("rtsp://me:secret@cam/one?a=b@c");
        let hidden = shown(&Kind::Text, &url);
        assert_eq!(hidden, "rtsp://me:<redacted>@cam/one?a=b@c");
        assert_eq!(with_secrets(&Kind::Text, &hidden, Some(&url)), Some(url.clone()));
        assert_eq!(with_secrets(&Kind::Text, &json!("rtsp://me:<redacted>@elsewhere"), Some(&url)), None);
        assert_eq!(shown(&Kind::Text, &json!("rtsp://cam/one")), "rtsp://cam/one");
    }

    #[test]
    fn secret_url_options_are_redacted() {
        let url = json!("srt://h:1?streamid=read:a:joe:pw&latency=200&passphrase=0123456789");
        let hidden = shown(&Kind::Text, &url);
        assert_eq!(hidden, "srt://h:1?streamid=<redacted>&latency=200&passphrase=<redacted>");
        assert_eq!(with_secrets(&Kind::Text, &hidden, Some(&url)), Some(url));
        assert_eq!(shown(&Kind::Text, &json!("srt://h:1?streamid=read:a")), "srt://h:1?streamid=read:a");
    }

    #[test]
    fn similar_destinations_keep_their_own_keys() {
        let kind = Kind::Records(&["dest"]);
        let [one, two, new] = ["rtmp://h/live#one", "rtmp://h/live#two", "srt://h:1"].map(|url| json!({"dest": url}));
        let kept = json!([one, two]);
        let seen = shown(&kind, &kept);
        assert_eq!(seen[0], seen[1]);
        let added = with_secrets(&kind, &json!([new, seen[0], seen[1]]), Some(&kept));
        assert_eq!(added, Some(json!([new, one, two])));
        assert_eq!(with_secrets(&kind, &json!([seen[1]]), Some(&kept)), None, "either could have been removed");
    }

    #[test]
    fn similar_webhooks_keep_their_own_keys() {
        let kind = Kind::Records(&["url"]);
        let [one, two, new] = ["http://h/?key=1", "http://h/?key=2", "http://other/"].map(|url| json!({"url": url}));
        let kept = json!([one, two]);
        let seen = shown(&kind, &kept);
        assert_eq!(with_secrets(&kind, &json!([seen[0], new, seen[1]]), Some(&kept)), Some(json!([one, new, two])));
        assert_eq!(with_secrets(&kind, &json!([seen[1]]), Some(&kept)), None);
    }

    #[test]
    fn destination_is_switched_off_without_its_key() {
        let kind = Kind::Records(&["dest", "audioTrack", "disabled"]);
        let old = json!([{"dest": "rtmp://h/live#one", "disabled": true}, {"dest": "rtmp://h/live#two"}]);
        let mut written = shown(&kind, &old);
        written[0]["disabled"] = false.into();
        written[1]["disabled"] = true.into();
        let expected = json!([{"dest": "rtmp://h/live#one"}, {"dest": "rtmp://h/live#two", "disabled": true}]);
        assert_eq!(with_secrets(&kind, &written, Some(&old)), Some(expected));
    }

    #[test]
    fn key_of_an_rtmp_source_is_redacted() {
        let shown = |url: &str| shown(&Kind::Text, &url.into());
        assert_eq!(shown("rtmp://h/live?token=a#b"), "rtmp://h/live?token=<redacted>#<redacted>");
        assert_eq!(shown("rtmp://h/live/cam"), "rtmp://h/live/cam");
    }
}
