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

/// From libsodium's `crypto_secretbox_easy`, with the key [`KEY`].
const ENCRYPTED: &str =
    "BwgJCgsMDQ4PEBESExQVFhcYGRobHB0ek1Q989LSfnvRvw7NlcZCLS5BRfjcO+DiCKreLI5pqUQrnerbZOykicVv2W6tdJY=";
const KEY: &str = "testing123testin";

#[test]
fn encrypted_file_is_read() {
    let wrapped = format!("{}\r\n{}\n", &ENCRYPTED[..76], &ENCRYPTED[76..]);
    for (file, variable) in [(ENCRYPTED, "MTX_CONFKEY"), (&wrapped, "RTSP_CONFKEY")] {
        let loaded = load(file, &[(variable, KEY)]).unwrap();
        assert_eq!((loaded.config.log.level, loaded.warnings.len()), (LogLevel::Warn, 0));
    }
    let with_long_key = "BwgJCgsMDQ4PEBESExQVFhcYGRobHB0eXrya3IBE9dCTZIcXc57QF3CU0MCYythebQ/mkmqPRJU=";
    let variables = [("MTX_CONFKEY", "a key that has more than thirty-two bytes"), ("RTSP_CONFKEY", KEY)];
    assert_eq!(load(with_long_key, &variables).unwrap().config.log.level, LogLevel::Error);
    assert_eq!(load("logLevel: warn", &variables).unwrap().config.log.level, LogLevel::Warn);
}

#[test]
fn failed_decryption_is_explained() {
    let error = |file: &str, key| load(file, &[("MTX_CONFKEY", key)]).unwrap_err();
    assert!(load(ENCRYPTED, &[]).unwrap_err().contains("put its key into MTX_CONFKEY"));
    assert!(error(ENCRYPTED, "other").contains("MTX_CONFKEY is not its key"));
    assert!(error(&ENCRYPTED[..80], KEY).contains("the file is damaged"));
    assert!(error(&ENCRYPTED[..81], KEY).contains("cut short"));
}
