//! Finds the values that only look like secrets: `<redacted>`, and `${NAME}`.

use std::sync::LazyLock;

use regex::Regex;
use serde_json::Value as Json;

use crate::keys::json::{self, Secrets};
use crate::keys::layers::{KeyLevel, Layers};
use crate::keys::place::KeyPlace;
use crate::keys::shared::is_shared;
use crate::syntax::error::{Origin, Problem};
use crate::syntax::url_secrets::REDACTED;
use crate::syntax::value::Value;

/// A variable as shells and Compose write it. Sources and forwards expand only `$G1` and `$MTX_…`.
static VARIABLE: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"\$\{[A-Za-z_]\w*(:?[-?][^}]*)?\}").expect("a valid expression"));

/// Makes every `<redacted>` a problem.
pub(super) fn refuse(layers: &mut Layers) {
    let keys = layers.settings().map(|(_, key, setting)| (key, setting));
    let all = keys.chain(layers.sections.iter().map(|(key, setting)| (key.as_str(), setting)));
    let problem = |key: &str, origin: &Origin| {
        let remedy = "write the real secret, which `weft config export --secrets` prints";
        Problem::new(origin, format!("`{key}` has the placeholder {REDACTED}: {remedy}"))
    };
    let found = all.filter(|(_, setting)| contains(&setting.value, REDACTED));
    let problems: Vec<_> = found.map(|(key, setting)| problem(key, &setting.origin)).collect();
    layers.problems.extend(problems);
}

/// Replaces each `<redacted>` by the `present` secret. Returns whether there was any.
pub(super) fn resolve(layers: &mut Layers, present: impl Fn(&KeyPlace) -> Option<Json>) -> bool {
    let found = layers.settings().filter(|(_, _, setting)| contains(&setting.value, REDACTED));
    let found: Vec<_> = found.map(|(level, key, setting)| (KeyPlace::new(level, key), setting.clone())).collect();
    for (place, setting) in &found {
        let Some((level, key)) = place.key().and_then(|(level, key)| Some((level, level.table().find(key)?))) else {
            continue;
        };
        let written = Secrets::Shown.show(&key.kind, &json::of(&setting.value));
        match json::with_secrets(&key.kind, &written, present(place).as_ref()) {
            Some(value) => layers.apply_json(level, key.name, &setting.origin, &value),
            // A node key is not imported.
            None if matches!(level, KeyLevel::Global) && !is_shared(key) => {}
            None => layers.problem(
                &setting.origin,
                format!(
                    "`{place}` has the placeholder {REDACTED}, but no present secret belongs there: write the real one"
                ),
            ),
        }
    }
    !found.is_empty()
}

/// Warns of each secret that looks like a variable, because Weft takes it as it is.
pub(super) fn warn_of_variables(layers: &mut Layers) {
    let mut warnings = Vec::new();
    // Commands do get variables.
    let suspects = layers.settings().filter(|(_, key, it)| !key.starts_with("runOn") && contains(&it.value, "${"));
    for (level, name, setting) in suspects {
        let Some(key) = level.table().find(name) else { continue };
        let value = json::of(&setting.value);
        let variables = |value: &Json| VARIABLE.find_iter(&value.to_string()).count();
        if variables(&value) > variables(&json::shown(&key.kind, &value)) {
            let message = format!(
                "a password or key in `{name}` looks like a variable, but Weft does not expand `${{NAME}}`: set it with \
                 a `WEFT_…` variable instead"
            );
            warnings.push(Problem::new(&setting.origin, message));
        }
    }
    layers.warnings.extend(warnings);
}

fn contains(value: &Value, needle: &str) -> bool {
    match value {
        Value::Text(text) => text.contains(needle),
        Value::List(items) => items.iter().any(|item| contains(item, needle)),
        Value::Records(records) => records.iter().any(|record| record.to_string().contains(needle)),
        Value::Users(users) => users.iter().any(|user| user.to_string().contains(needle)),
        _ => false,
    }
}
