//! The rules for a file that meets other files: when a cluster forms, when a node joins, and when a backup is restored.

use serde::{Deserialize, Serialize};

use super::effective::EffectiveConfig;
use crate::keys::catch_all::ALL_OTHERS;
use crate::keys::shared::{KeyValues, SharedConfig};
use crate::settings::auth::{AccessRule, Action, AuthConfig, AuthMethod, UserConfig};

const OPEN_BY_DEFAULT: [Action; 3] = [Action::Publish, Action::Read, Action::Playback];

/// Whether a top-level key decides who has access.
pub fn is_access_key(key: &str) -> bool {
    key.starts_with("auth")
}

/// The actions that need no login by default, and that these settings restrict.
pub(crate) fn restricted_actions(auth: &AuthConfig) -> Vec<Action> {
    let mut actions = OPEN_BY_DEFAULT.to_vec();
    actions.retain(|action| !is_unrestricted(auth, *action));
    actions
}

/// A file that lists the private networks has chosen them. One that leaves them to the default has no opinion.
fn is_unrestricted(auth: &AuthConfig, action: Action) -> bool {
    if auth.has_user_list { auth.is_open_on_all_paths(action) } else { auth.is_open_by_default_or_wider(action) }
}

/// A node's file, as a candidate for a new cluster's configuration.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct FileSummary {
    /// The node's label.
    pub node: String,
    /// For publishing, reading and playback: whether it is unrestricted, and whether some anonymous clients may.
    openness: [(bool, bool); 3],
    access_keys: KeyValues,
    has_paths: bool,
    has_other_keys: bool,
}

impl FileSummary {
    /// Summarizes the settings of a node whose cluster has no configuration yet.
    pub fn of(node: &str, config: &EffectiveConfig) -> Self {
        let shared = &config.shared;
        let auth = &config.config.auth;
        let has_rule = |action| auth.anonymous.iter().any(|rule| rule.mentions(action));
        let (access_keys, others): (KeyValues, KeyValues) =
            shared.global.to_values().into_iter().partition(|(key, _)| is_access_key(key));
        Self {
            node: node.to_owned(),
            openness: OPEN_BY_DEFAULT.map(|action| (is_unrestricted(auth, action), has_rule(action))),
            access_keys,
            has_paths: shared.has_paths(),
            has_other_keys: !others.is_empty() || !shared.path_defaults.is_empty(),
        }
    }

    /// The file with the lowest rank supplies the access keys.
    pub fn access_rank(&self) -> impl Ord {
        (self.openness, self.access_keys.is_empty(), &self.node)
    }

    /// The file with the lowest rank supplies all other settings.
    pub fn settings_rank(&self) -> impl Ord {
        (!self.has_paths, !self.has_other_keys, &self.node)
    }

    /// Replaces the access keys of `settings` with those of this file.
    pub fn apply_access(&self, settings: &mut SharedConfig) {
        // A file that restricts access in its paths alone has nothing to replace them with.
        if !self.access_keys.is_empty() {
            settings.global = settings.global.filtered(|key| !is_access_key(key));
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
        earlier.global.extend(self.global.to_values());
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
    /// Whether the API or the cluster has set access keys to something else than this node's file says.
    pub fn has_own_access_rules(&self) -> bool {
        self.shared.global.differing(&self.local.shared.global).any(is_access_key)
    }

    /// Drops the cluster's rules that open all paths to more anonymous clients than this node's file does. A rule for
    /// certain paths stays, because it is no default that has won by accident.
    pub fn uphold_restrictions(&mut self) {
        let auth = &mut self.config.auth;
        let own_rules = &self.local.anonymous;
        for &action in &self.local.restricted {
            let blankets = own_rules.iter().filter(|rule| rule.is_blanket(action));
            let admitted: Vec<_> = blankets.flat_map(|rule| &rule.networks).collect();
            let is_wider = |rule: &AccessRule| {
                rule.is_blanket(action)
                    && (rule.networks.is_empty() || rule.networks.iter().any(|network| !admitted.contains(&network)))
            };
            if !auth.anonymous.iter().any(is_wider) {
                continue;
            }
            let was_open = auth.is_open_by_default_or_wider(action);
            auth.anonymous.iter_mut().filter(|rule| is_wider(rule)).for_each(|rule| rule.revoke(action));
            if was_open {
                auth.anonymous.extend(own_rules.iter().map(|rule| rule.limited_to(action)));
                // The cluster would admit the file's users too, without a login.
                let users =
                    if let AuthMethod::Internal(users) = &mut auth.method { users } else { &mut auth.first_users };
                let own_users = self.local.users.iter().filter(|user| user.rule.mentions(action));
                let own_users = own_users.map(|user| UserConfig { rule: user.rule.limited_to(action), ..user.clone() });
                *users = users.iter().cloned().chain(own_users).collect();
            }
            self.withheld.push(action);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::settings::auth::Access;
    use crate::{Document, LocalConfig, load};

    const BARE: &str = "logLevel: info\n";
    const USERS: &str = "authInternalUsers: [{user: ann, pass: x, permissions: [{action: publish}]}]\n";
    const OPEN: &str =
        "authInternalUsers: [{user: any, permissions: [{action: publish}, {action: read}, {action: playback}]}]\n";
    const NO_PLAYBACK: &str = "authInternalUsers: [{user: any, permissions: [{action: publish}, {action: read}]}]\n";
    const LAN: &str = "authInternalUsers: [{user: any, ips: [10.0.0.0/8], permissions: [{action: publish}]}]\n";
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
        assert_eq!(winners([NO_PLAYBACK, LAN, USERS]), "ca");
        assert_eq!(winners([NO_PLAYBACK, LAN, BARE]), "ba");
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
        for (file, cluster, lost, admitted) in [
            (USERS, BARE, 3, [false, false]),
            (USERS, LAN, 1, [false, false]),
            (USERS, USERS, 0, [false, false]),
            (LAN, BARE, 3, [true, false]),
            (LAN, LAN, 0, [true, false]),
            (BARE, OPEN, 0, [true, true]),
        ] {
            let mut config = effective(file, Document { whole: Some(shared(cluster)), ..Document::default() });
            config.uphold_restrictions();
            config.uphold_restrictions();
            let may_publish = ["10.0.0.1", "192.0.2.1"].map(|address| {
                let access = Access { action: Action::Publish, path: None, address: address.parse().unwrap() };
                config.config.auth.allows_anonymous(&access)
            });
            assert_eq!((config.withheld.len(), may_publish), (lost, admitted), "{file} in {cluster}");
        }
    }
}
