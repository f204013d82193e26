//! The first lines of the log: the version and the configuration file.

use std::path::absolute;

use tracing::{info, warn};
use weft_base::sys::machine;
use weft_config::LoadedConfig;

/// Logs these lines and the configuration's warnings, before anything can fail.
pub fn greet(loaded: &LoadedConfig) {
    let version = env!("CARGO_PKG_VERSION");
    match &loaded.file {
        Some(file) => {
            let file = absolute(file).unwrap_or_else(|_| file.clone());
            info!("weft {version}, configured by {}", file.display());
        }
        None => {
            info!("weft {version}, without a configuration file: using defaults, flags and environment variables");
        }
    }
    if let Some(limitations) = machine::LIMITATIONS {
        info!("{limitations}");
    }
    if loaded.file.is_some() && !loaded.file_has_paths() {
        info!("the configuration has no `paths`: any path name is allowed");
    }
    loaded.warnings.iter().for_each(|warning| warn!("{warning}"));
}
