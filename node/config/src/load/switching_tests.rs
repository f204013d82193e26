//! Tests with the files of people who come from MediaMTX.

use crate::{LogLevel, load};

fn warnings(name: &str, text: &str) -> Vec<String> {
    let loaded = load::text(name, text).unwrap_or_else(|errors| panic!("{text}: {errors}"));
    loaded.warnings.into_iter().map(|warning| warning.message).collect()
}

#[test]
fn samples_of_any_release_cause_no_warning() {
    let text = "
writeQueueSize: 512
moq: yes
pprofAddress: 127.0.0.1:9999
protocols: [udp, multicast, tcp]
encryption: 'no'
rtmpDisable: no
hlsAllowOrigin: '*'
externalAuthenticationURL:
authJWTInHTTPQuery: true
webrtcICEServers: []
webrtcICEInterfaces: []
webrtcIPsFromInterfacesExcludeList: []
recordFormat: fmp4
pathDefaults:
  name: ''
  readUser:
  readIPs: []
  runOnReady:
  runOnReadyRestart: no
  rtspUDPReadBufferSize: 0
  alwaysAvailableRecorded: true
  rpiCameraBitrate: 1000000
  rpiCameraProfile: main
paths:
  a: {name: a, forward: [{dest: 'rtmp://host/live#key', moqTransport: quic}]}
";
    assert_eq!(warnings("weft.yml", text), [""; 0]);
}

#[test]
fn camera_keys_warn_beside_a_camera() {
    let defaults = "pathDefaults: {rpiCameraBitrate: 1000, rpiCameraTextOverlayEnable: yes}";
    let found = warnings("weft.yml", &format!("{defaults}\npaths: {{a: {{source: rpiCamera}}}}"));
    assert!(found.len() == 1 && found[0].starts_with("`rpiCameraTextOverlayEnable` is accepted"), "{found:?}");
}

#[test]
fn later_keys_are_ignored_only_in_its_file() {
    for text in [
        "dashboardTheme: dark",
        "paths: {a: {thumbnailWidth: 3}}",
        "paths: {a: {forward: [{dest: 'rtmp://h/a#b', bandwidthHint: 1}]}}",
    ] {
        let found = warnings("/etc/mediamtx.yml", text);
        assert!(found.len() == 1 && found[0].contains("later release"), "{found:?}");
        assert!(load::text("weft.yml", text).is_err(), "{text}");
    }
}

#[test]
fn mistakes_and_guards_stay_errors() {
    let guarded =
        ["authRealm", "dashboardUser", "xyzPassword", "blockedIPs", "denyOrAllow", "webEncryption", "noRecording"];
    let others = [
        "rtspAdress: ':1'",
        "maxReaders: 1",
        "peers: []",
        "dest: x",
        "paths: {a: {logLevel: info}}",
        "paths: {a: {url: 'rtsp://h/x'}}",
        "yard: {source: publisher}",
        "cluster: {dashboardTheme: dark}",
        "stream: {publish_key: secret}",
        "paths: {a: {ingest: {key: secret}}}",
        "authInternalUsers: [{user: any, expiresAfter: 1d}]",
    ];
    for text in guarded.map(|name| format!("{name}: x")).iter().map(String::as_str).chain(others) {
        assert!(load::text("mediamtx.yml", text).is_err(), "{text}");
    }
}

#[test]
fn invalid_values_are_errors_only_in_use() {
    for (value, unused, used) in [
        ("rtpAddress: ''", "rtspTransports: [tcp]", ""),
        ("rtspsAddress: ''", "", "rtspEncryption: optional"),
        ("hlsPartDuration: 0s", "hlsVariant: mpegts", ""),
        ("pathDefaults: {runOnDemandStartTimeout: ''}", "", "paths: {a: {runOnDemand: x}}"),
    ] {
        let found = warnings("weft.yml", &format!("{value}\n{unused}"));
        assert!(found.len() == 1 && found[0].contains("is used instead"), "{found:?}");
        assert!(load::text("weft.yml", &format!("{value}\n{used}")).is_err(), "{value}");
    }
}

#[test]
fn values_are_read_as_people_type_them() {
    let text =
        "logLevel: DEBUG\nrtspTransports: [TCP]\nrtmp: 'No'\nrtmpEncryption: NO\npaths: {a: {maxReaders: \"2\"}}";
    let config = load::text("weft.yml", text).unwrap().config;
    assert_eq!(config.log.level, LogLevel::Debug);
    assert!(config.protocol_keys.lists("rtspTransports", "tcp") && !config.protocol_keys.bool("rtmp"));
    assert_eq!(config.paths.iter().next().unwrap().1.max_readers, Some(2));
}
