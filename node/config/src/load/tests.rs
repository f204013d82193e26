//! Tests that load whole files.

use std::time::Duration;

use weft_proto::id::PathName;

use crate::*;

struct Case {
    _folder: tempfile::TempDir,
    source: LoadSource,
}

fn case(text: &str) -> Case {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("weft.yml");
    std::fs::write(&file, text).unwrap();
    Case { source: LoadSource::file(file), _folder: folder }
}

impl Case {
    fn env(mut self, variables: &[(&str, &str)]) -> Self {
        self.source.environment = variables.iter().map(|(a, b)| ((*a).to_owned(), (*b).to_owned())).collect();
        self
    }

    fn set(mut self, key: &str, value: &str) -> Self {
        let change = OverrideValue::Set(key.to_owned(), value.to_owned());
        self.source.overrides.push(Override { flag: "--set".to_owned(), change });
        self
    }

    fn load(&self) -> LoadedConfig {
        Config::load(&self.source).unwrap_or_else(|errors| panic!("{errors}"))
    }

    /// The errors, with the temporary folder stripped from file names.
    fn errors(&self) -> String {
        let folder = format!("{}/", self._folder.path().display());
        Config::load(&self.source).expect_err("errors").to_string().replace(&folder, "")
    }

    fn warnings(&self) -> Vec<String> {
        let folder = format!("{}/", self._folder.path().display());
        self.load().warnings.iter().map(|warning| warning.to_string().replace(&folder, "")).collect()
    }
}

fn found<'a>(config: &'a Config, name: &str) -> Option<&'a str> {
    config.path(&PathName::new(name).unwrap()).map(|(name, _)| name)
}

#[test]
fn defaults_allow_every_path() {
    let loaded = Config::load(&LoadSource::default()).unwrap();
    assert_eq!((loaded.file, loaded.warnings), (None, vec![]));
    let config = loaded.config;
    assert_eq!(found(&config, "any/thing"), Some("all_others"));
    assert_eq!(config.read_timeout, Duration::from_secs(10));
    assert_eq!(config.stream.group_max_bytes, 32 << 20);
    assert_eq!(config.stream.log_budget, value::Budget::Percent(25));
    assert_eq!(transports(&config.protocol_keys), ["udp", "multicast", "tcp"]);
}

#[test]
fn file_sets_keys_and_paths_inherit() {
    let text = "
logLevel: debug
rtspTransports: [tcp]
rtspEncryption: no
readTimeout: 1m30s
pathDefaults:
  maxReaders: 5
  readerHold: 2s
paths:
  cam: &cam
    overridePublisher: no
  other:
    <<: *cam
    maxReaders: 0
  empty:
";
    let config = case(text).load().config;
    assert_eq!(config.log.level, LogLevel::Debug);
    assert_eq!(transports(&config.protocol_keys), ["tcp"]);
    assert_eq!(config.protocol_keys.encryption("rtspEncryption"), Encryption::No);
    assert_eq!(config.read_timeout, Duration::from_secs(90));
    let path = |name: &str| config.path(&PathName::new(name).unwrap()).unwrap().1.clone();
    assert_eq!((path("cam").max_readers, path("cam").override_publisher), (Some(5), false));
    assert_eq!((path("other").max_readers, path("other").override_publisher), (None, false));
    assert_eq!((path("empty").max_readers, path("empty").reader_hold), (Some(5), Duration::from_secs(2)));
    assert_eq!(found(&config, "unknown"), None);
}

#[test]
fn lookup_tries_name_regex_then_catch_all() {
    let text = "paths:\n  all_others:\n  ~^b:\n  ~^a[0-9]+$:\n  ~^a:\n  a1:\n";
    let config = case(text).load().config;
    for (name, expected) in
        [("a1", "a1"), ("a2", "~^a"), ("ax", "~^a"), ("b", "~^b"), ("c", "all_others"), ("other", "all_others")]
    {
        assert_eq!(found(&config, name), Some(expected), "{name}");
    }
    let config = case("paths:\n  ~^z:\n  ~^.*$:\n").load().config;
    assert_eq!(found(&config, "z"), Some("~^.*$"), "as in MediaMTX, by name");
    let config = case("paths:\n  ~^a[0-9]+$:\n").load().config;
    assert_eq!((found(&config, "a7"), found(&config, "b")), (Some("~^a[0-9]+$"), None));
}

#[test]
fn later_layers_win() {
    let variables =
        [("MTX_LOGLEVEL", "warn"), ("WEFT_LOGLEVEL", "error"), ("MTX_RTSPTRANSPORTS", "udp, tcp"), ("HOME", "x")];
    let case = case("logLevel: debug\nreadTimeout: 1s\nwriteTimeout: 1s\n").env(&variables);
    let config = case.load().config;
    assert_eq!((config.log.level, config.read_timeout), (LogLevel::Error, Duration::from_secs(1)));
    assert_eq!(transports(&config.protocol_keys), ["udp", "tcp"]);
    let case = case.set("logLevel", "info").set("rtspTransports", "[tcp]").set("paths.a.b.maxReaders", "3");
    let config = case.load().config;
    assert_eq!(config.log.level, LogLevel::Info);
    assert_eq!(transports(&config.protocol_keys), ["tcp"]);
    assert_eq!((found(&config, "a.b"), found(&config, "x")), (Some("a.b"), Some("all_others")));
}

#[test]
fn all_errors_are_reported_with_location() {
    let text = "
logLevel: verbose
rtspAdress: :8554
rtsp: yes
rtsp: no
readTimeout: 10
rtspTransports: off
maxReaders: 3
paths:
  cam/:
    maxReader: 1
    overridePublisher: nope
";
    assert_eq!(
        case(text).errors(),
        "\
weft.yml:2:11: `logLevel` expects one of error, warn, info, debug, found `verbose`
  2 | logLevel: verbose
    |           ^^^^^^^
weft.yml:3:1: unknown key `rtspAdress`; did you mean `rtspAddress`?
  3 | rtspAdress: :8554
    | ^^^^^^^^^^
weft.yml:5:1: duplicate key `rtsp`; it is already set on line 4
  5 | rtsp: no
    | ^^^^
weft.yml:6:14: `readTimeout` expects a duration like `10s`, `1h30m` or `2d`, found `10`
  6 | readTimeout: 10
    |              ^^
weft.yml:7:17: `rtspTransports` expects a list of udp, multicast, tcp, found `off`; an empty list is `[]`
  7 | rtspTransports: off
    |                 ^^^
weft.yml:8:1: unknown key `maxReaders`; it belongs to a path or to `pathDefaults`
  8 | maxReaders: 3
    | ^^^^^^^^^^
weft.yml:10:3: `cam/` cannot be a path: path name must not begin or end with '/'
  10 |   cam/:
     |   ^^^^
weft.yml:11:5: unknown key `maxReader`; did you mean `maxReaders`?
  11 |     maxReader: 1
     |     ^^^^^^^^^
weft.yml:12:24: `overridePublisher` expects yes or no, found `nope`
  12 |     overridePublisher: nope
     |                        ^^^^"
    );
}

#[test]
fn rules_between_keys() {
    for (text, error) in [
        ("rtpAddress: :9001\n", "weft.yml:1:1: `rtpAddress` has port 9001, but RTP needs an even port"),
        (
            "rtcpAddress: :9001\n",
            "weft.yml:1:1: `rtcpAddress` has port 9001, but must have 8001, the port after `rtpAddress`",
        ),
        (
            "rtpAddress: :9000\n",
            "weft.yml:1:1: `rtcpAddress` has port 8001, but must have 9001, the port after `rtpAddress`",
        ),
        ("multicastRTPPort: 8005\n", "weft.yml:1:1: `multicastRTPPort` has port 8005, but RTP needs an even port"),
        (
            "apiAddress: 127.0.0.1:8554\n",
            "weft.yml:1:1: `apiAddress` and `rtspAddress` both use TCP port 8554: give one of them another port, or \
             switch its server off",
        ),
        (
            "paths:\n  cam: {source: 'rtsp://joe:a#b@h/x'}\n",
            "weft.yml:2:9: the password in `source` contains `#`, which must be percent-encoded: write `%23` instead",
        ),
        ("paths:\n  all:\n  all_others:\n", "weft.yml:3:3: `all` and `all_others` mean the same; keep one"),
        ("paths:\n  ~a(:\n", "weft.yml:2:3: `~a(` is not a regular expression: error: unclosed group"),
        ("logDestinations:\n", "weft.yml:1:16: `logDestinations` may not be empty; for none write `[]`"),
        ("- a\n", "weft.yml:1:1: expected keys and values, as in `logLevel: debug`"),
        (
            "paths:\n  ~^x: {source: 'rtsp://h/x'}\n",
            "weft.yml:2:9: `~^x` matches many paths: with a `source` it needs `sourceOnDemand: yes`",
        ),
        (
            "paths:\n  cam: {source: 'rtsps://h/x', sourceFingerprint: abc}\n",
            "weft.yml:2:32: `sourceFingerprint` expects the 64 hexadecimal digits of a SHA-256",
        ),
        (
            "paths:\n  cam: {source: 'rtsp://h/x', rtspRangeType: npt}\n",
            "weft.yml:2:31: `rtspRangeStart` expects a duration like `30s`",
        ),
        (
            "paths:\n  cam: {source: 'rtsp://h/x', rtspUDPSourcePortRange: [9, 8]}\n",
            "weft.yml:2:31: `rtspUDPSourcePortRange` expects the first and the last port of a range",
        ),
    ] {
        assert_eq!(case(text).errors().lines().next(), Some(error), "{text}");
    }
    case("rtpAddress: :9001\nrtspTransports: [tcp]\n").load();
    case("rtpAddress: :0\nrtcpAddress: :0\n").load();
}

#[test]
fn errors_do_not_reveal_secrets() {
    let errors =
        case("paths:\n  cam: {srtReadPassphrase: [hunter2]}\n  b: {source: 'foo://user:hunter2@host'}\n").errors();
    assert!(!errors.contains("hunter2"), "{errors}");
    assert_eq!(errors.lines().count(), 2, "{errors}");
    let errors = case("webrtcICEServers: turn:joe:hunter2:host:1, stun:host:2\n").errors();
    assert!(errors.contains("expects a list of strings") && !errors.contains("hunter2"), "{errors}");
}

#[test]
fn ineffective_keys_cause_warnings() {
    let text = "
dumpPackets: yes
rtmp: yes
multicastSRTPPort: 8006
protocols: [tcp]
rtspDisable: yes
cluster: {node: a, bootstrap: {expect: 3, peers: [\"a:8700\"]}}
paths:
  a: {}
  b: {publishUser: joe, publishPass: x}
";
    let case = case(text).env(&[("MTX_LOGLEVLE", "x")]);
    assert_eq!(
        case.warnings(),
        [
            "weft.yml:2:1: `dumpPackets` is accepted, but this version does not support it yet: it has no effect",
            "weft.yml:5:1: `protocols` is deprecated; write `rtspTransports`",
            "weft.yml:6:1: `rtspDisable` is deprecated; write `rtsp` with the opposite value",
            "weft.yml:10:7: `publishUser` is deprecated; write `authInternalUsers`",
            "weft.yml:10:25: `publishPass` is deprecated; write `authInternalUsers`",
            "environment variable MTX_LOGLEVLE: this variable matches no configuration key; it has no effect; did \
             you mean `logLevel`?",
        ]
    );
    let config = case.load().config;
    assert!(!config.protocol_keys.bool("rtsp"));
    assert_eq!(transports(&config.protocol_keys), ["tcp"]);
}

#[test]
fn questionable_recording_keys_only_warn() {
    let text = "
playback: yes
recordFormat: mpegts
pathDefaults: {record: yes, runOnRecordSegmentCreate: a}
paths:
  cam:
  odd: {recordPath: r/%s}
  brief: {recordDeleteAfter: 1m}
";
    let warnings = case(text).warnings();
    let expected = [
        "weft.yml:3:1: `recordFormat` is deprecated",
        "weft.yml:7:9: `recordPath` cannot be used, so nothing is recorded there: it must contain %path",
        "weft.yml:8:11: `recordDeleteAfter` is shorter than `recordSegmentDuration`",
    ];
    assert_eq!(warnings.len(), expected.len(), "{warnings:?}");
    assert!(warnings.iter().zip(expected).all(|(warning, start)| warning.starts_with(start)), "{warnings:?}");
    let config = case(text).load().config;
    let recorded = config.paths.iter().filter(|(_, path)| path.record.needs_recorder(false));
    assert!(recorded.map(|(name, _)| name).eq(["brief", "cam"]));
    assert!(config.paths.iter().all(|(_, path)| path.record.options.format.extension() == "ts"));
    assert!(config.listeners().iter().any(|listener| listener.key == "playbackAddress"));
}

#[test]
fn invalid_unused_keys_only_warn() {
    let text = "
hlsSegmentCount: 2
rtmp: no
rtmpAddress:
  ''
paths:
  yard: {rpiCameraDenoise: auto, rpiCameraWidth: 0}
";
    let case = case(text);
    assert_eq!(
        case.warnings(),
        [
            "weft.yml:2:1: `hlsSegmentCount` is 2, but 7 is used: that is the minimum for `hlsVariant: lowLatency`",
            "weft.yml:5:3: `rtmpAddress` expects an address like `:8554` or `127.0.0.1:8554`, found nothing; `:1935` \
             is used instead, and `rtmp` is off",
            "weft.yml:7:28: `rpiCameraDenoise` expects one of off, cdn_off, cdn_fast, cdn_hq, found `auto`; `off` is \
             used instead, and only `source: rpiCamera` would use it",
            "weft.yml:7:50: `rpiCameraWidth` expects a whole number from 1 to 16384, found `0`; `1920` is used \
             instead, and only `source: rpiCamera` would use it",
        ]
    );
    let errors = |text: &str| self::case(text).errors();
    assert!(errors("rtmpAddress: ''\n").contains("found nothing"));
    assert!(
        errors("pathDefaults: {rpiCameraDenoise: auto}\npaths: {a: {source: rpiCamera}}\n").contains("cdn_hq, found")
    );
    assert!(errors("paths: {a: {source: rpiCamera, rpiCameraDenoise: auto}}\n").contains("cdn_hq, found"));
}

#[test]
fn variables_and_deprecated_keys_add_list_entries() {
    let text = "
webrtcICEServers: ['stun:a:1', 'turn:joe:x:b:2']
webrtcICEServers2: [{url: 'stun:c:3'}]
authInternalUsers: [{user: joe, pass: x}]
";
    let case = case(text).env(&[
        ("MTX_WEBRTCICESERVERS2_0_CLIENTONLY", "yes"),
        ("MTX_WEBRTCICESERVERS2_1_URL", "turn:d:4"),
        ("MTX_WEBRTCICESERVERS2_1_USERNAME", "ann"),
        ("MTX_WEBRTCICESERVERS2_10_URL", "stun:e:5"),
        ("MTX_AUTHINTERNALUSERS_0_IPS", "10.0.0.0/8, ::1"),
        ("MTX_AUTHINTERNALUSERS_0_PERMISSIONS_0_ACTION", "read"),
        ("MTX_RTSPTRANSPORTS_1", "tcp"),
        ("MTX_PATHS_CAM_RTSPUDPSOURCEPORTRANGE_0", "40000"),
        ("MTX_PATHS_CAM_RTSPUDPSOURCEPORTRANGE_1", "50000"),
        ("MTX_PATHS_CAM_SOURCE", "rtsp://h/x"),
    ]);
    let loaded = case.load();
    let config = &loaded.config;
    let servers: Vec<_> =
        config.protocol_keys.records("webrtcICEServers2").iter().map(protocols::webrtc::IceServer::of).collect();
    let servers: Vec<_> = servers.iter().map(|one| (&*one.url, &*one.username, one.client_only)).collect();
    assert_eq!(
        servers,
        [("stun:c:3", "", true), ("turn:d:4", "ann", false), ("stun:a:1", "", false), ("turn:b:2", "joe", false)]
    );
    assert_eq!(transports(&config.protocol_keys), ["udp", "tcp"]);
    let PathSource::Pulled(cam) = &config.path(&PathName::new("cam").unwrap()).unwrap().1.source else { panic!() };
    assert_eq!(cam.protocol_keys.numbers("rtspUDPSourcePortRange"), [40000.0, 50000.0]);
    let users = keys::json::of(&loaded.layers.global["authInternalUsers"].value);
    let expected = serde_json::json!([{
        "user": "joe", "pass": "x", "ips": ["10.0.0.0/8", "::1"], "permissions": [{"action": "read"}]
    }]);
    assert_eq!(users, expected);
    let gap = "environment variable MTX_WEBRTCICESERVERS2_10_URL: `webrtcICEServers2` has no entry 2 before it: this has no effect";
    assert!(case.warnings().iter().any(|warning| warning == gap), "{:?}", case.warnings());
}

#[test]
fn stock_users_match_the_default() {
    let stock = "
authInternalUsers:
  - user: any
    pass:
    ips: []
    permissions:
      - action: publish
        path:
      - action: read
      - action: playback
  - {user: any, ips: ['127.0.0.1', '::1'], permissions: [{action: api}, {action: metrics}, {action: pprof}]}
apiAllowOrigins: ['*']
webrtcAllowOrigins: ['*']
";
    assert_eq!(case(stock).warnings(), [""; 0]);
    let with_old_keys = case(&format!("{stock}pathDefaults: {{readUser: a, readPass: b}}")).load().config.auth;
    assert!(with_old_keys.is_open_on_all_paths(auth::Action::Publish) && !with_old_keys.is_open(auth::Action::Read));
    assert_eq!(case(stock).load().config.api.allow_origins, ["*"]);
}

#[test]
fn search_uses_first_file_and_named_file_must_exist() {
    let folder = tempfile::tempdir().unwrap();
    let second = folder.path().join("mediamtx.yml");
    std::fs::write(&second, "logLevel: error\n").unwrap();
    let search = vec![folder.path().join("weft.yml"), second.clone()];
    let loaded = Config::load(&LoadSource { search, ..LoadSource::default() }).unwrap();
    assert_eq!((loaded.file, loaded.config.log.level), (Some(second), LogLevel::Error));
    let missing = Config::load(&LoadSource::file("/nonexistent/weft.yml")).unwrap_err().to_string();
    assert!(missing.starts_with("cannot read configuration file /nonexistent/weft.yml: "), "{missing}");
}

#[test]
fn unset_cluster_timings_follow_round_trips() {
    let follow = |section: &str| {
        let timings = case(&format!("cluster: {{node: a{section}}}")).load().config.cluster.timings;
        (timings.elections_follow, timings.liveness_follows)
    };
    assert_eq!(follow(""), (true, true));
    // Setting a key counts even if the value equals the default.
    assert_eq!(follow(", heartbeat: 40ms"), (false, true));
    assert_eq!(follow(", electionTimeout: 1s"), (false, true));
    assert_eq!(follow(", downAfter: 2s, claimTimeout: 2s"), (true, false));
}

#[test]
fn alias_expansion_is_limited() {
    let chain: String = (1..=100).map(|n| format!(", &a{n} [*a{}]", n - 1)).collect();
    let deep = case(&format!("x: [&a0 [a]{chain}]\n")).errors();
    assert!(deep.contains("aliases expand beyond the size limit"), "{deep}");
    let long = "a".repeat(100_000);
    let paths: String = (0..400).map(|n| format!("  p{n}: *p\n")).collect();
    let wide = case(&format!("paths:\n  p: &p {{source: 'rtsp://{long}'}}\n{paths}")).errors();
    assert!(wide.contains("aliases expand beyond the size limit"), "{}", &wide[..wide.len().min(300)]);
}

#[test]
fn every_served_list_of_proxies_is_checked() {
    let lists = keys::GLOBAL.keys().filter(|key| key.name.ends_with("TrustedProxies") && key.is_served);
    let lists: Vec<_> = lists.map(|key| key.name).collect();
    assert!(lists.contains(&"webrtcTrustedProxies"));
    for key in lists {
        assert!(
            case(&format!("{key}: [nonsense]\n")).errors().contains(&format!("`{key}` expects addresses")),
            "{key}"
        );
    }
}

#[test]
fn every_served_address_is_a_declared_listener() {
    let optional =
        "rtspEncryption: optional\nrtmpEncryption: optional\nwebrtcLocalTCPAddress: :8189\nonvifEventAddress: :8891\n";
    let config = case(&format!("{optional}metrics: yes\nplayback: yes\nmoq: yes\nacme: yes\nacmeDomains: [a.test]\n"))
        .load()
        .config;
    let declared: Vec<_> = config.listeners().iter().map(|listener| listener.key).collect();
    for key in keys::GLOBAL.keys().filter(|key| key.is_served) {
        let is_address =
            matches!(key.kind, keys::Kind::Address | keys::Kind::OptionalAddress | keys::Kind::AddressOrSocket);
        assert_eq!(declared.contains(&key.name), is_address, "{}", key.name);
    }
}

fn transports(keys: &KeySet) -> Vec<&'static str> {
    ["udp", "multicast", "tcp"].into_iter().filter(|transport| keys.lists("rtspTransports", transport)).collect()
}

#[test]
fn unusable_sources_only_warn() {
    let warnings =
        case("paths: {a: {rpiCameraSecondary: yes, source: rpiCamera}, b: {source: 'udp+rtp://:5004'}, c: {source: 'udp://'}}\n").warnings();
    assert!(
        warnings[1].contains("no secondary stream") && warnings[2].contains("needs its description in `rtpSDP`"),
        "{warnings:?}"
    );
}

#[test]
fn path_ports_are_checked() {
    for (entries, message) in [
        ("{path: a}", "needs an `address`"),
        ("{address: ':9001'}", "needs a valid `path`"),
        ("{address: ':9001', path: a, action: both}", "needs an `action`"),
        ("{address: ':9001', path: a}, {address: ':9001', path: b}", "lists port 9001 twice"),
        ("{address: ':8000', path: a}", "both use UDP port 8000"),
    ] {
        let errors = case(&format!("srtPathPorts: [{entries}]\n")).errors();
        assert!(errors.contains(message), "{errors}");
    }
}

#[test]
fn settings_from_before_srt_still_load() {
    let text = "webrtcLocalUDPAddress: :8890\npaths:\n  a: {srtReadPassphrase: short}\n  b: {source: 'srt://:9000'}\n";
    let warning = "weft.yml:3:7: path `a`: clients cannot use `srtReadPassphrase` unless it has 10 to 79 characters";
    assert_eq!(case(text).warnings(), [warning]);
}
