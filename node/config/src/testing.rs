//! Configurations from text, for the tests of this crate and of those above it.

use crate::settings::auth::AuthConfig;
use crate::{Config, load};

/// Loads a configuration from YAML text. Panics if it has errors.
pub fn config(yaml: &str) -> Config {
    load::text("weft.yml", yaml).unwrap_or_else(|errors| panic!("{errors}")).config
}

/// The shared settings of YAML text.
#[cfg(test)]
pub(crate) fn shared(yaml: &str) -> crate::SharedConfig {
    crate::SharedConfig::of(&load::text("weft.yml", yaml).unwrap_or_else(|errors| panic!("{errors}")).layers)
}

impl AuthConfig {
    /// Loads the authentication settings from YAML text.
    pub fn from_yaml(yaml: &str) -> Self {
        config(yaml).auth
    }
}
