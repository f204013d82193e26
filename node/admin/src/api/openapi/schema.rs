//! JSON Schemas of request and response bodies, built only when the document is requested.

use serde_json::{Map, Value, json};
use utoipa::ToSchema;
use utoipa::openapi::{RefOr, schema};
use weft_serve::session::registry::{CollectionKind, FieldType};

use super::KeyLevelSchema;

type NamedSchemas = Vec<(String, RefOr<schema::Schema>)>;

/// The schema of a body.
#[derive(Clone)]
pub(in crate::api) enum Schema {
    /// A Rust type. The function lists the types that it contains, followed by the type itself.
    Type(fn(&mut NamedSchemas)),
    /// An item of a server's list.
    Row(CollectionKind),
    /// Keys of the configuration.
    Keys(KeyLevelSchema),
    /// An array.
    List(Box<Self>),
    /// One item, or an array.
    OneOrList(Box<Self>),
    /// A page of a list.
    Page(Box<Self>),
    /// Bytes that are not JSON.
    Binary,
    /// A JPEG image.
    Jpeg,
    /// An MP4 file, or an HLS playlist.
    Footage,
    /// Server-sent events whose data has this schema.
    Events(Box<Self>),
}

impl Schema {
    pub(in crate::api) fn of<T: ToSchema>() -> Self {
        Self::Type(|all| {
            T::schemas(all);
            all.push((T::name().into_owned(), T::schema()));
        })
    }

    pub(in crate::api) fn list_of<T: ToSchema>() -> Self {
        Self::List(Box::new(Self::of::<T>()))
    }

    /// Returns the `content` object, keyed by media type.
    pub(super) fn content(&self, components: &mut Map<String, Value>) -> Value {
        let media_type = match self {
            Self::Binary => "application/octet-stream",
            Self::Jpeg => "image/jpeg",
            Self::Footage => {
                let playlist = json!({"schema": scalar("string")});
                return json!({"video/mp4": {"schema": self.render(components)}, "application/vnd.apple.mpegurl": playlist});
            }
            Self::Events(_) => "text/event-stream",
            _ => "application/json",
        };
        json!({media_type: {"schema": self.render(components)}})
    }

    /// Renders the schema and adds the schemas that it references to `components`.
    pub(super) fn render(&self, components: &mut Map<String, Value>) -> Value {
        let mut named = |name: String, schema: Value| {
            let reference = json!({"$ref": format!("#/components/schemas/{name}")});
            components.insert(name, schema);
            reference
        };
        match self {
            Self::Type(list) => {
                let mut all = Vec::new();
                list(&mut all);
                all.into_iter().fold(Value::Null, |_, (name, schema)| named(name, without_empty_dates(json!(schema))))
            }
            Self::Row(kind) => named(kind.name.trim_end_matches('s').to_owned(), row(kind)),
            Self::Keys(level) => named(format!("{level:?}"), level.schema()),
            Self::List(item) => json!({"type": "array", "items": item.render(components)}),
            Self::OneOrList(item) => {
                json!({"oneOf": [item.render(components), Self::List(item.clone()).render(components)]})
            }
            Self::Page(item) => json!({
                "type": "object",
                "required": ["itemCount", "pageCount", "items"],
                "properties": {
                    "itemCount": scalar("integer"),
                    "pageCount": scalar("integer"),
                    "items": {"type": "array", "items": item.render(components)},
                    "missingNodes": {"type": "array", "items": scalar("string")},
                },
            }),
            Self::Binary | Self::Jpeg | Self::Footage => scalar("binary"),
            Self::Events(data) => data.render(components),
        }
    }
}

/// A JSON type, or a string of this format.
pub(super) fn scalar(kind: &str) -> Value {
    match kind {
        "integer" => json!({"type": kind, "format": "int64", "minimum": 0}),
        "string" | "boolean" | "number" => json!({"type": kind}),
        format => json!({"type": "string", "format": format}),
    }
}

/// A type with `#[serde(default)]` gives its dates the default `""`, which is no date. Generators then skip the type.
fn without_empty_dates(mut schema: Value) -> Value {
    let properties = schema.get_mut("properties").and_then(Value::as_object_mut).into_iter().flat_map(Map::values_mut);
    for property in properties.filter(|it| it["format"] == "date-time").filter_map(Value::as_object_mut) {
        property.shift_remove("default");
    }
    schema
}

fn row(kind: &CollectionKind) -> Value {
    let mut properties = Map::new();
    for (field_type, names) in kind.fields.iter().chain(&[(FieldType::Text, "node")]) {
        let schema = match field_type {
            FieldType::Text => scalar("string"),
            FieldType::OptionalText => json!({"type": ["string", "null"]}),
            FieldType::Texts => json!({"type": "array", "items": scalar("string")}),
            FieldType::Time => scalar("date-time"),
            FieldType::Count => scalar("integer"),
            FieldType::Number => scalar("number"),
            FieldType::Flag => scalar("boolean"),
        };
        properties.extend(names.split_whitespace().map(|name| (name.to_owned(), schema.clone())));
    }
    json!({"type": "object", "required": properties.keys().collect::<Vec<_>>(), "properties": properties})
}
