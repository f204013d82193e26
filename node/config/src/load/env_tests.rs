//! Tests of environment variables through the whole loader.

use crate::settings::auth::Action;
use crate::{Config, LoadSource, LoadedConfig, LogLevel};

fn load(file: &str, variables: &[(&str, &str)]) -> Result<LoadedConfig, String> {
    let saved = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&saved, file).unwrap();
    let environment = variables.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
    Config::load(&LoadSource { environment, ..LoadSource::file(saved.path()) }).map_err(|errors| errors.to_string())
}

#[test]
fn old_prefix_sets_credentials() {
    let variables = [("RTSP_PATHS_ALL_PUBLISHUSER", "ann"), ("RTSP_PATHS_ALL_PUBLISHPASS", "s3cret")];
    assert!(!load("paths: {all: }", &variables).unwrap().config.auth.is_open(Action::Publish));
}

#[test]
fn newer_prefixes_win() {
    let variables = [("RTSP_LOGLEVEL", "error"), ("MTX_LOGLEVEL", "warn"), ("WEFT_LOGLEVEL", "debug")];
    let level = |count| load("api: yes", &variables[..count]).unwrap().config.log.level;
    assert_eq!([1, 2, 3].map(level), [LogLevel::Error, LogLevel::Warn, LogLevel::Debug]);
}

#[test]
fn ignored_credentials_fail_closed() {
    for name in ["MTX_AUTHINTERNALUSERS_0_USERNAME", "MTX_AUTHINTERNALUSERS_5_USER", "RTSP_PATHS_ALL_PUBLISH_PASS"] {
        let error = load("api: yes", &[(name, "ann")]).unwrap_err();
        assert!(error.contains(name) && error.contains("could publish and read without a login"), "{error}");
        assert_eq!(load("authInternalUsers: []", &[(name, "ann")]).unwrap().warnings.len(), 1, "{name}");
    }
    assert!(load("api: yes", &[("MTX_PATHS_A_READPASS", "p\u{fffd}ss")]).unwrap_err().contains("not valid UTF-8"));
}

#[test]
fn variable_without_a_key_adds_a_path() {
    let loaded = load("paths: {}", &[("MTX_PATHS_CAM", ""), ("MTX_PATHS_1", "x")]).unwrap();
    assert_eq!(Vec::from_iter(loaded.config.paths.iter().map(|(name, _)| name)), ["1", "cam"]);
}

#[test]
fn encrypted_file_is_explained() {
    assert!(load("c2VjcmV0Ym94", &[("MTX_CONFKEY", "key")]).unwrap_err().contains("decrypted file"));
    assert!(load("api: yes", &[("MTX_CONFKEY", "key")]).unwrap().warnings[0].message.contains("not supported"));
}
