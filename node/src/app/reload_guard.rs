//! Keeps a configuration file that is missing, empty or half written from opening the node.

use std::time::Duration;

use weft_config::EffectiveConfig;
use weft_config::auth::{AuthConfig, AuthMethod};
use weft_serve::auth::Action;

/// How long a file that relaxes access must stay unchanged. Generators that pause while writing finish well within it.
pub(super) const CONFIRM_AFTER: Duration = Duration::from_secs(5);

/// Why a valid configuration is not applied at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum ReloadRisk {
    #[error("the configuration file is gone")]
    Missing,
    #[error("the configuration file is empty")]
    Empty,
    #[error("the configuration file removes all users")]
    RemovesUsers,
    #[error("the configuration file admits more clients without credentials")]
    Opens,
}

impl ReloadRisk {
    /// The risk of replacing `current` by `next`, if there is one.
    pub(super) fn of(current: &EffectiveConfig, next: &EffectiveConfig) -> Option<Self> {
        let (before, after) = (&current.config.auth, &next.config.auth);
        let openness =
            |auth: &AuthConfig, action| (auth.is_open_by_default_or_wider(action), auth.is_open_on_all_paths(action));
        let opens = |action| openness(before, action) < openness(after, action);
        if current.local.file_has_keys() && !next.local.file_has_keys() {
            Some(if next.local.file.is_some() { Self::Empty } else { Self::Missing })
        } else if has_users(before) && !has_users(after) {
            Some(Self::RemovesUsers)
        } else {
            [Action::Publish, Action::Read, Action::Playback, Action::Api, Action::Ptz, Action::Talk, Action::Data]
                .into_iter()
                .any(opens)
                .then_some(Self::Opens)
        }
    }

    /// Whether the change is applied once the file has stayed the same for [`CONFIRM_AFTER`].
    pub(super) const fn can_be_intended(self) -> bool {
        matches!(self, Self::RemovesUsers | Self::Opens)
    }
}

fn has_users(auth: &AuthConfig) -> bool {
    !matches!(&auth.method, AuthMethod::Internal(users) if users.is_empty())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use weft_config::{Config, Document, LoadSource, LocalConfig};

    fn effective(text: Option<&str>) -> EffectiveConfig {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("weft.yml");
        text.into_iter().for_each(|text| std::fs::write(&file, text).unwrap());
        let loaded = Config::load(&LoadSource { search: vec![file], ..LoadSource::default() }).unwrap();
        EffectiveConfig::of(Arc::new(LocalConfig::of(&loaded)), 0, Document::default())
    }

    #[test]
    fn risky_reloads_are_recognised() {
        let users = Some("authInternalUsers: [{user: a, pass: b, permissions: [{action: read}]}]");
        let (network, open) = (Some("authInternalUsers: [{user: any, ips: [10.0.0.0/8]}]"), Some("logLevel: info"));
        for (before, after, expected) in [
            (users, None, Some(ReloadRisk::Missing)),
            (users, Some(""), Some(ReloadRisk::Empty)),
            (open, Some("# generated\n---\n"), Some(ReloadRisk::Empty)),
            (users, Some("{}"), Some(ReloadRisk::Empty)),
            (users, open, Some(ReloadRisk::RemovesUsers)),
            (Some("authMethod: http\nauthHTTPAddress: http://localhost/"), open, Some(ReloadRisk::RemovesUsers)),
            (network, open, Some(ReloadRisk::Opens)),
            (open, Some("compatibility: mediamtx"), Some(ReloadRisk::Opens)),
            (open, users, None),
            (Some(""), Some(""), None),
            (None, None, None),
        ] {
            assert_eq!(ReloadRisk::of(&effective(before), &effective(after)), expected, "{before:?} to {after:?}");
        }
    }
}
