//! The rules for the key `data`.

use weft_proto::id::PathName;
use weft_proto::media::message::is_message_name;

use super::auth::Action;
use super::model::Config;
use super::rules::report;
use crate::keys::layers::Layers;
use crate::keys::section::Violation;

const NAMES_MAX: usize = 32;

impl Config {
    /// The names of the messages that readers of a path get. A transcoded output has those of its original.
    pub fn data_names(&self, path: &PathName) -> &[String] {
        let original = path.split_transcoded().map(|(original, _)| original);
        self.path(original.as_ref().unwrap_or(path)).map_or(&[], |(_, path)| &path.data_names)
    }

    /// Whether they include this one.
    pub fn carries_data(&self, path: &PathName, name: &str) -> bool {
        self.data_names(path).iter().any(|listed| listed == name)
    }

    /// Whether a path or a permission concerns timed data, which nodes of 0.5.0 do not know.
    pub fn uses_data(&self) -> bool {
        let mut rules = self.auth.users().iter().map(|user| &user.rule).chain(&self.auth.anonymous);
        self.paths.iter().any(|(_, path)| !path.data_names.is_empty())
            || rules.any(|rule| rule.permissions.iter().any(|permission| permission.action == Action::Data))
    }
}

pub(crate) fn check(layers: &mut Layers, config: &Config) {
    for (name, path) in config.paths.iter() {
        let mistake = match path.data_names.iter().find(|name| !is_message_name(name)) {
            Some(bad) => format!("{bad:?} in `data` must have 1 to 32 letters, digits, `-`, `_` or `.`"),
            None if path.data_names.len() > NAMES_MAX => format!("`data` may have at most {NAMES_MAX} names"),
            None => continue,
        };
        report(layers, Some(name), Violation::error(&["data"], format!("path `{name}`: {mistake}")));
    }
}
