//! JSON Schemas for the configuration keys.

use serde_json::{Map, Value, json};
use weft_config::keys::{GLOBAL, Key, Kind, PATH, RECORD_KEYS};
use weft_config::protected::is_protected;

/// A set of keys. The variant's name is also the schema's name.
#[derive(Clone, Copy, Debug)]
pub(in crate::api) enum KeyLevelSchema {
    /// The top-level keys.
    GlobalConf,
    /// The keys of a path and of `pathDefaults`.
    PathConf,
}

impl KeyLevelSchema {
    pub(super) fn schema(self) -> Value {
        match self {
            Self::GlobalConf => object(&mut GLOBAL.keys().chain(RECORD_KEYS.all())),
            Self::PathConf => {
                let mut schema = object(&mut PATH.keys());
                schema["properties"]["name"] = json!({"type": "string", "readOnly": true});
                schema
            }
        }
    }
}

fn object(keys: &mut dyn Iterator<Item = &'static Key>) -> Value {
    let properties: Map<String, Value> = keys.filter_map(|key| Some((key.name.to_owned(), property(key)?))).collect();
    json!({"type": "object", "properties": properties})
}

/// `None` for keys that have routes of their own.
fn property(key: &Key) -> Option<Value> {
    let array = |items: Value| json!({"type": "array", "items": items});
    let mut schema = match key.kind {
        Kind::PathKeys | Kind::Paths => return None,
        Kind::Section(keys) => object(&mut keys.iter()),
        Kind::Bool => json!({"type": "boolean"}),
        Kind::Int(minimum, i64::MAX) => json!({"type": "integer", "format": "int64", "minimum": minimum}),
        Kind::Int(minimum, maximum) => json!({"type": "integer", "minimum": minimum, "maximum": maximum}),
        Kind::PowerOfTwo => json!({"type": "integer", "minimum": 1}),
        Kind::Port => json!({"type": "integer", "minimum": 0, "maximum": u16::MAX}),
        Kind::Float => json!({"type": "number"}),
        Kind::Choice(words) => json!({"type": "string", "enum": words}),
        Kind::Encryption => json!({"type": "string", "enum": ["no", "optional", "strict"]}),
        Kind::Texts => array(json!({"type": "string"})),
        Kind::Choices(words) => array(json!({"type": "string", "enum": words})),
        Kind::Numbers(count) => {
            json!({"type": "array", "items": {"type": "number"}, "minItems": count, "maxItems": count})
        }
        Kind::Records(fields) => {
            let fields: Value = fields.iter().map(|field| (*field, json!({}))).collect();
            array(json!({"type": "object", "properties": fields}))
        }
        Kind::Text
        | Kind::Secret
        | Kind::Duration(..)
        | Kind::Size
        | Kind::Address
        | Kind::AddressOrSocket
        | Kind::OptionalAddress
        | Kind::MulticastRange
        | Kind::Budget => json!({"type": "string"}),
    };
    if !key.kind.is_list() {
        // In a request, `null` unsets the key.
        schema["type"] = json!([schema["type"], "null"]);
        schema.get_mut("enum").and_then(Value::as_array_mut).into_iter().for_each(|words| words.push(Value::Null));
    }
    let unserved = if key.is_served { "" } else { " It has no effect yet." };
    let protected = if is_protected(key.name) { " Changing it needs credentials." } else { "" };
    schema["description"] = format!("{} Takes {}.{unserved}{protected}", key.doc, key.kind.expected()).into();
    Some(schema)
}
