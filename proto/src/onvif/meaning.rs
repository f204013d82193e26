//! Reads what a notification means, in the words of any manufacturer.

use super::events::Notification;

/// Each kind of event, with the words in a topic or an item's name that identify it. The first match counts.
const KINDS: [(&str, &[&str]); 10] = [
    ("other", &["countaggregation", "counter", "monitoring/", "configuration", "xinternal_data"]),
    ("doorbell", &["visitor", "doorbell", "bellbutton"]),
    ("person", &["people", "person", "human", "facedetect"]),
    ("vehicle", &["vehicle"]),
    ("animal", &["dogcat", "ispet", "animal"]),
    ("tamper", &["tamper", "globalscenechange"]),
    ("sound", &["sound", "audioanalytics", "audiosource/trigger"]),
    ("motion", &["motion", "/vmd"]),
    ("input", &["digitalinput", "alarmin", "io/port", "sensor/pir"]),
    ("rule", &["ruleengine/", "videoanalytics/", "useralarm/", "cameraapplicationplatform/"]),
];

/// The classes of objects that have none of those words.
const CLASSES: [(&str, &[&str]); 3] = [
    ("person", &["face", "pedestrian"]),
    ("vehicle", &["car", "bus", "truck", "bike", "bicycle", "motorcycle", "licenseplate", "vehical"]),
    ("animal", &["dog", "cat", "pet"]),
];

/// One thing that a notification says.
pub(super) struct EventStatement {
    /// Tells it from the others of its topic.
    pub(super) item: String,
    pub(super) kind: &'static str,
    /// Whether the event is on; `None` if it has no duration.
    pub(super) state: Option<bool>,
}

/// Returns at most one statement of each kind.
pub(super) fn statements(notification: &Notification) -> Vec<EventStatement> {
    let mut found: Vec<EventStatement> = Vec::new();
    for (name, value) in &notification.data {
        let Some(state) = state_of(name, value) else { continue };
        let kind = kind_of(notification, name);
        // A further state counts only if it names a kind of its own, as `IsPeople` does beside `IsMotion`.
        if found.is_empty() || kind_in(name) == Some(kind) && found.iter().all(|known| known.kind != kind) {
            found.push(EventStatement { item: name.clone(), kind, state: Some(state) });
        }
    }
    if !found.is_empty() {
        return found;
    }
    let kind = kind_of(notification, "");
    match notification.data.iter().find(|(name, _)| name.eq_ignore_ascii_case("ClassTypes")) {
        Some((_, classes)) if kind != "other" && kind != "motion" => {
            of_classes(classes, notification.operation.is_some())
        }
        _ => vec![EventStatement { item: String::new(), kind, state: None }],
    }
}

/// Reads the list of the objects that are in view. For a property, those that it omits have gone.
fn of_classes(classes: &str, is_property: bool) -> Vec<EventStatement> {
    let classes = classes.split([' ', ',']).filter(|class| !class.is_empty());
    let present: Vec<&str> = classes.map(|class| kind_of_class(class).unwrap_or("rule")).collect();
    let statement = |kind: &'static str| EventStatement {
        item: kind.to_owned(),
        kind,
        state: is_property.then(|| present.contains(&kind)),
    };
    KINDS.iter().map(|(kind, _)| *kind).filter(|kind| is_property || present.contains(kind)).map(statement).collect()
}

/// Reads an item that is a state. A number may also be the id of an object.
fn state_of(name: &str, value: &str) -> Option<bool> {
    let name = name.to_ascii_lowercase();
    let is_state =
        name.starts_with("is") || name.ends_with("state") || ["active", "triggered", "motion"].contains(&&*name);
    match value.to_ascii_lowercase().as_str() {
        "true" | "active" => Some(true),
        "false" | "inactive" => Some(false),
        "0" | "1" if is_state => Some(value == "1"),
        _ => None,
    }
}

fn kind_of(notification: &Notification, item: &str) -> &'static str {
    let named = kind_in(&format!("{} {item}", notification.topic));
    if let Some(kind) = named.filter(|kind| *kind != "rule") {
        return kind;
    }
    // A general topic may have the kind as a value, as a Mobotix bell does. Names are whatever a user has typed.
    let mut values = notification.data.iter().filter(|(name, _)| !name.contains("Name") && !name.contains("Rule"));
    let is_alarm = named.is_some() || notification.topic.contains("Alarm");
    let valued = if is_alarm { values.find_map(|(_, value)| kind_of_class(value)) } else { None };
    valued.or(named).unwrap_or("other")
}

fn kind_of_class(class: &str) -> Option<&'static str> {
    let listed = CLASSES.iter().find(|(_, names)| names.iter().any(|name| name.eq_ignore_ascii_case(class)));
    listed.map(|(kind, _)| *kind).or_else(|| kind_in(class).filter(|kind| *kind != "other"))
}

fn kind_in(text: &str) -> Option<&'static str> {
    let text = text.to_ascii_lowercase();
    KINDS.iter().find(|(_, words)| words.iter().any(|word| text.contains(word))).map(|(kind, _)| *kind)
}
