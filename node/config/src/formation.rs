//! The rules for a file that meets other files: when a cluster forms, when a node joins, and when a backup is restored.

use serde::{Deserialize, Serialize};

use crate::auth::{Action, AuthConfig, LINKS};
use crate::effective::EffectiveConfig;
use crate::paths::ALL_OTHERS;
use crate::shared::{KeyValues, SharedConfig};

/// Whether a top-level key decides who has access.
pub fn is_access_key(key: &str) -> bool {
    key.starts_with("auth") && key != LINKS
}

/// The actions that everybody may perform by default, but not with these settings.
pub(crate) fn restricted_actions(auth: &AuthConfig) -> Vec<Action> {
    let mut actions = vec![Action::Publish, Action::Read, Action::Playback];
    actions.retain(|action| !auth.is_open_on_all_paths(*action));
    actions
}

/// A node's file, as a candidate for a new cluster's configuration.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct FileSummary {
    /// The node's label.
    pub node: String,
    restricts_access: bool,
    access_keys: KeyValues,
    has_paths: bool,
    has_other_keys: bool,
}

impl FileSummary {
    /// Summarizes the settings of a node whose cluster has no configuration yet.
    pub fn of(node: &str, config: &EffectiveConfig) -> Self {
        let shared = &config.shared;
        let (access_keys, others): (KeyValues, KeyValues) =
            shared.global.clone().into_iter().partition(|(key, _)| is_access_key(key));
        Self {
            node: node.to_owned(),
            restricts_access: !restricted_actions(&config.config.auth).is_empty(),
            access_keys,
            has_paths: shared.has_paths(),
            has_other_keys: !others.is_empty() || !shared.path_defaults.is_empty(),
        }
    }

    /// The file with the lowest rank supplies the access keys.
    pub fn access_rank(&self) -> impl Ord {
        (!self.restricts_access, self.access_keys.is_empty(), &self.node)
    }

    /// The file with the lowest rank supplies all other settings.
    pub fn settings_rank(&self) -> impl Ord {
        (!self.has_paths, !self.has_other_keys, &self.node)
    }

    /// Replaces the access keys of `settings` with those of this file.
    pub fn apply_access(&self, settings: &mut SharedConfig) {
        // A file that restricts access in its paths alone has nothing to replace them with.
        if !self.access_keys.is_empty() {
            settings.global.retain(|key, _| !is_access_key(key));
            settings.global.extend(self.access_keys.clone());
        }
    }
}

impl SharedConfig {
    /// Whether it sets nothing.
    pub fn is_default(&self) -> bool {
        self.global.is_empty() && self.path_defaults.is_empty() && !self.has_paths()
    }

    /// Adds the keys and paths of an `earlier` file that this one lacks.
    pub fn completed_from(&self, mut earlier: Self) -> Self {
        earlier.global.extend(self.global.clone());
        earlier.path_defaults.extend(self.path_defaults.clone());
        if self.has_paths() {
            for (name, keys) in &self.paths {
                earlier.paths.insert_mut(name.clone(), keys.clone());
            }
        }
        earlier
    }

    /// Whether it has other paths than a file without `paths` has.
    fn has_paths(&self) -> bool {
        self.paths.iter().any(|(name, keys)| name != ALL_OTHERS || !keys.values().is_empty())
    }
}

impl EffectiveConfig {
    /// Refuses anonymous clients the actions that this node's file restricts, and its cluster opens to everybody.
    pub fn uphold_restrictions(&mut self) {
        let auth = &mut self.config.auth;
        for action in &self.local.restricted {
            if auth.is_open_on_all_paths(*action) {
                auth.anonymous.iter_mut().for_each(|rule| rule.revoke(*action));
                self.withheld.push(*action);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::{Document, LocalConfig, load};

    const BARE: &str = "logLevel: info\n";
    const USERS: &str = "authInternalUsers: [{user: ann, pass: x, permissions: [{action: publish}]}]\n";
    const OPEN: &str =
        "authInternalUsers: [{user: any, permissions: [{action: publish}, {action: read}, {action: playback}]}]\n";
    const CAMERAS: &str = "paths: {door: {source: 'rtsp://a/b'}}\n";

    fn effective(text: &str, document: Document) -> EffectiveConfig {
        EffectiveConfig::of(Arc::new(LocalConfig::of(&load::text("weft.yml", text).unwrap())), 1, document)
    }

    fn shared(text: &str) -> SharedConfig {
        effective(text, Document::default()).shared
    }

    /// Names the nodes that supply the access keys and the other settings.
    fn winners(texts: [&str; 3]) -> String {
        let summary = |(node, text)| FileSummary::of(node, &effective(text, Document::default()));
        let files: Vec<_> = ["a", "b", "c"].into_iter().zip(texts).map(summary).rev().collect();
        let access = files.iter().min_by_key(|file| file.access_rank()).unwrap();
        let settings = files.iter().min_by_key(|file| file.settings_rank()).unwrap();
        format!("{}{}", access.node, settings.node)
    }

    #[test]
    fn restrictions_and_paths_win() {
        assert_eq!(winners([BARE, BARE, BARE]), "aa");
        assert_eq!(winners([OPEN, CAMERAS, USERS]), "cb");
        assert_eq!(winners([BARE, USERS, USERS]), "ba");
        assert_eq!(winners([BARE, "pathDefaults: {record: yes}", OPEN]), "cb");
    }

    #[test]
    fn access_keys_are_replaced_together() {
        let mut settings = shared(&format!("{OPEN}authMethod: internal\n{CAMERAS}"));
        FileSummary::of("a", &effective(USERS, Document::default())).apply_access(&mut settings);
        assert_eq!(settings, shared(&format!("{USERS}{CAMERAS}")));
    }

    #[test]
    fn only_lost_restrictions_are_upheld() {
        for (file, cluster, is_lost) in [(USERS, BARE, true), (USERS, USERS, false), (BARE, OPEN, false)] {
            let mut config = effective(file, Document { whole: Some(shared(cluster)), ..Document::default() });
            config.uphold_restrictions();
            config.uphold_restrictions();
            assert_eq!(config.withheld.len(), if is_lost { 3 } else { 0 });
            assert_eq!(config.config.auth.is_open(Action::Publish), file == BARE);
        }
    }
}
