//! Checks the architecture: which crates and modules may use each other, and what each must not contain.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::Command;

use serde_json::Value;
use weft_tests::imports::modules_in_circles;
use weft_tests::rust_files::{RustFile, crates_in, production, production_in, root};

/// The crates in layers, lowest first. A crate may use only those of lower layers.
const LAYERS: &[&str] = &[
    "proto",
    "cluster",
    "base",
    "config problems",
    "media",
    "serve",
    "web onvif",
    "rtsp rtmp hls webrtc srt moq socket-source rpi-camera recording",
    "admin",
    "node",
    "chaos",
    "tests",
    "test-runner",
];

/// The top-level folders that hold crates.
const PARTS: [&str; 5] = ["proto", "cluster", "node", "chaos", "tests"];

/// The only file that imports the protocols.
const SERVERS: &str = "node/src/app/servers.rs";

/// Limits on non-test lines: for every file, and for the 90th percentile.
const LINES_MAX: usize = 800;
const LINES_P90_MAX: usize = 400;

fn cargo(arguments: &[&str]) -> String {
    let cargo = std::env::var("CARGO").unwrap_or_else(|_| "cargo".into());
    let output = Command::new(cargo).args(arguments).current_dir(root()).output().expect("run cargo");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

fn metadata() -> Value {
    serde_json::from_str(&cargo(&["metadata", "--format-version", "1", "--no-deps", "--offline"])).expect("JSON")
}

/// Maps each of Weft's crates to its direct dependencies, excluding dev-dependencies.
fn dependencies() -> BTreeMap<String, BTreeSet<String>> {
    let metadata = metadata();
    let name = |item: &Value| item["name"].as_str().expect("a name").to_owned();
    let used_by = |package: &Value| {
        let all = package["dependencies"].as_array().expect("dependencies").iter();
        all.filter(|one| one["kind"] != "dev").map(name).collect()
    };
    let packages = metadata["packages"].as_array().expect("packages").iter();
    packages.map(|package| (name(package), used_by(package))).filter(|(name, _)| name.starts_with("weft-")).collect()
}

/// Fails and lists every line of code for which `is_bad` returns a complaint.
fn assert_nowhere(files: &[RustFile], is_bad: impl Fn(&RustFile, &str) -> Option<String>) {
    assert!(!files.is_empty(), "no source found");
    let found: Vec<String> = files
        .iter()
        .flat_map(|file| file.code.iter().map(move |(number, line)| (file, number, line)))
        .filter_map(|(file, number, line)| Some(format!("{}:{number}: {}", file.path.display(), is_bad(file, line)?)))
        .collect();
    assert!(found.is_empty(), "{}", found.join("\n"));
}

fn names(line: &str, words: &[&str]) -> Option<String> {
    words.iter().find(|word| line.contains(**word)).map(|word| format!("`{word}` in `{}`", line.trim()))
}

/// Returns the names of the protocols in [`SERVERS`].
fn protocols() -> Vec<String> {
    let list = std::fs::read_to_string(root().join(SERVERS)).expect("the list of protocols");
    let found: Vec<String> =
        list.split("Protocol::of::<weft_").skip(1).map(|rest| first_word(rest).to_owned()).collect();
    assert!(found.iter().any(|protocol| protocol == "rtsp"), "{SERVERS} is no longer understood");
    found
}

fn first_word(text: &str) -> &str {
    text.split(|c: char| !c.is_alphanumeric() && c != '_').next().unwrap_or_default()
}

/// Asserts that every module is in one of `layers`, listed lowest first, and imports only from lower layers.
fn assert_layers(folder: &str, layers: &[&str]) {
    let modules: Vec<(usize, &str)> =
        layers.iter().enumerate().flat_map(|(layer, names)| names.split(' ').map(move |name| (layer, name))).collect();
    let module_of = |path: &str| {
        let starts_with = |name| path.strip_prefix(name).is_some_and(|rest| first_word(rest).is_empty());
        modules.iter().copied().find(|(_, name)| starts_with(*name))
    };
    assert_nowhere(&production(folder), |file, line| {
        let path = file.module_path();
        let name = path.join("::");
        let Some((own_layer, own)) = module_of(&name) else {
            let is_parent = modules.iter().any(|(_, module)| module.starts_with(&format!("{name}::")));
            assert!(is_parent || ["lib", "main"].contains(&name.as_str()), "{folder}: `{name}` is in no layer");
            return None;
        };
        // Rewrite relative paths that leave the module as absolute ones.
        let mut line = line.replace(&"super::".repeat(path.len()), "crate::");
        if own.contains("::") {
            line = line.replace(&"super::".repeat(path.len() - 1), &format!("crate::{}::", path[0]));
        }
        let mut imports = line.split("crate::").skip(1).flat_map(|rest| match rest.split_once('{') {
            Some((parent, list)) if parent.is_empty() || parent.ends_with("::") => {
                list.split(", ").map(|item| format!("{parent}{item}")).collect()
            }
            _ => vec![rest.to_owned()],
        });
        // Items re-exported at the root are in no layer: importing them would hide where they come from.
        let is_allowed = |import: &str| module_of(import).is_some_and(|(layer, name)| name == own || layer < own_layer);
        imports.find(|import| !is_allowed(import)).map(|import| format!("`{own}` imports `{import}`"))
    });
}

#[test]
fn crates_depend_in_one_direction() {
    let layer = |name: &str| {
        let short = name.strip_prefix("weft-")?;
        let found = LAYERS.iter().position(|layer| layer.split(' ').any(|member| member == short));
        Some(found.unwrap_or_else(|| panic!("{name} is in no layer")))
    };
    for (name, used) in dependencies() {
        let forbidden: Vec<&String> = used.iter().filter(|used| layer(used) >= layer(&name)).collect();
        assert!(forbidden.is_empty(), "{name} uses {forbidden:?}");
    }
}

#[test]
fn proto_dependencies_are_sans_io() {
    let allowed: BTreeSet<&str> = [
        "base64",
        "bincode",
        "bytes",
        "cea608-types",
        "crc32fast",
        "hmac",
        "md-5",
        "memchr",
        "quick-xml",
        "sdp-types",
        "sha1",
        "sha2",
        "smallvec",
        "subtle",
        "thiserror",
    ]
    .into();
    let others: Vec<String> =
        dependencies()["weft-proto"].iter().filter(|used| !allowed.contains(used.as_str())).cloned().collect();
    assert!(others.is_empty(), "allow {others:?} here if it uses no I/O, clock or randomness");
    let tree = cargo(&["tree", "-p", "weft-proto", "-e", "normal", "--prefix", "none", "--offline"]);
    for banned in ["tokio", "mio", "socket2", "rand", "getrandom", "async-std", "chrono", "time", "actix"] {
        let is_there = tree.lines().any(|line| line.split(' ').next() == Some(banned));
        assert!(!is_there, "weft-proto brings in {banned}");
    }
}

#[test]
fn proto_uses_no_io_or_clock() {
    let words = &[
        "std::net::Tcp",
        "std::net::Udp",
        "TcpStream",
        "TcpListener",
        "UdpSocket",
        "std::fs",
        "std::io",
        "std::env",
        "std::process",
        "std::thread",
        "Instant",
        "SystemTime",
        "RandomState",
        "HashMap::new",
        "unsafe ",
    ];
    assert_nowhere(&production("proto/src"), |_, line| names(line, words));
}

#[test]
fn cluster_names_no_protocol() {
    let words = ["rtsp", "rtmp", "webrtc", "whip", "whep", "hls", "srt", "moq", "http", "sdp", "rtcp"];
    assert_nowhere(&production("cluster/src"), |_, line| {
        let lower = line.to_ascii_lowercase();
        let mut spoken = lower.split(|c: char| !c.is_ascii_alphanumeric());
        spoken.find(|word| words.contains(word)).map(|word| format!("`{word}` in `{}`", line.trim()))
    });
}

/// Cargo enforces the layers between the crates of `node`. These are the layers within them.
#[test]
fn node_modules_use_only_lower_layers() {
    assert_layers("node/base/src", &["clock exit query rate text", "sys", "unreadable", "json", "state"]);
    assert_layers("node/config/src", &["limits", "syntax", "keys", "settings", "records", "load", "change", "testing"]);
    assert_layers(
        "node/media/src",
        &["limits process", "convert transcode", "egress filler ingress inspect rendition snapshot srtp"],
    );
    let serve = [
        "limits logins retry uplink",
        "io::client",
        "io::telemetry io::worker",
        "auth usage",
        "hooks camera data",
        "audit",
        "http",
        "replay",
        "session",
        "pull view",
        "forward",
        "ptz server",
    ];
    assert_layers("node/serve/src", &serve);
    assert_layers(
        "node/recording/src",
        &[
            "limits amount intervals peers",
            "problems holder",
            "metrics files",
            "local",
            "remote",
            "bucket",
            "write",
            "archive",
            "retention",
            "backup evacuation status",
            "service playback",
        ],
    );
    assert_layers("node/admin/src", &["limits", "problems", "acme api metrics"]);
    assert_layers("node/src", &["limits", "app", "cli"]);
}

/// Protocols get renditions and register their viewers through `weft_serve::view`.
#[test]
fn protocols_use_the_viewer_layer() {
    for protocol in protocols().into_iter().chain(["web".to_owned()]) {
        let files = production(&format!("node/{}/src", protocol.replace('_', "-")));
        assert_nowhere(&files, |_, line| {
            names(line, &["load().renditions(", "config.renditions(", "ReaderRole::Viewer", "register_viewer("])
        });
    }
}

#[test]
fn cluster_modules_use_only_lower_layers() {
    let layers = [
        "state_files",
        "backoff clock congestion failpoints limits log_throttle message_log metrics sys task trace",
        "epochs",
        "identity ownership stream topology",
        "fitness liveness mesh message_merge path placement track_watch",
        "publication raft subscription",
        "query relay storage",
        "membership::events membership::exit membership::transport",
        "membership::config",
        "membership::edge membership::fleet membership::health membership::pool",
        "membership::paths",
        "membership::leader membership::mover",
        "membership::apply_notifier membership::status",
        "membership::role membership::spare_voters",
        "membership::member",
        "membership::in_role",
        "membership::tasks",
        "membership::bootstrap",
        "membership::handle",
        "membership::thread",
        // What its `mod.rs` exports.
        "membership",
        "fabric",
        "simulation",
    ];
    assert_layers("cluster/src", &layers);
}

#[test]
fn proto_modules_use_only_lower_layers() {
    let layers = [
        "limits bits hex id3 query time websocket",
        "id credentials forwarded misb onvif",
        "media",
        "bitstream",
        "rtp",
        "sdp",
        "opaque",
        "ts",
        "mp4",
        "rtsp rtmp hls srt webrtc",
        "flv recording",
        "challenge wire",
    ];
    assert_layers("proto/src", &layers);
}

#[test]
fn untangled_folders_have_no_circles() {
    let of_cluster = ["cluster/src/membership", "cluster/src/mesh", "cluster/src/ownership"];
    for folder in of_cluster.into_iter().chain(["chaos/src/experiment", "chaos/src/probe"]) {
        let modules = modules_in_circles(&production(folder));
        assert!(modules.is_empty(), "move the shared items to a file below their users: {modules:#?}");
    }
}

#[test]
fn shared_code_names_no_protocol() {
    let protocols = protocols();
    // The configuration has the keys of all protocols, and `egress` knows the client libraries of each. HTTP streams
    // use the containers of RTMP and HLS.
    let own_crates = protocols.iter().map(|name| format!("node/{}", name.replace('_', "-")));
    let allowed: Vec<String> = own_crates
        .chain(
            ["node/config/src/keys/protocols", "node/media/src/egress", "node/web/src/stream", SERVERS]
                .map(String::from),
        )
        .collect();
    let mut others = production_in("node");
    others.retain(|file| !allowed.iter().any(|path| file.path.starts_with(path)));
    assert_nowhere(&others, |_, line| {
        // Skip string literals, which hold keys, flags and messages.
        let outside = |text: &str, quote| text.split(quote).step_by(2).collect::<String>();
        let code = outside(&outside(line, '"'), '`').to_ascii_lowercase();
        // SRTP is a cipher that several protocols share.
        let code = code.replace("srtp", "");
        protocols
            .iter()
            .find(|protocol| code.contains(*protocol))
            .map(|protocol| format!("`{protocol}` in `{}`", line.trim()))
    });
}

#[test]
fn os_specific_code_is_in_sys() {
    let words = [
        "os::unix",
        "os::fd",
        "os::linux",
        "os::windows",
        "signal::windows",
        "windows_sys",
        "windows_service",
        "cfg(windows",
        "cfg!(windows",
        "signal::unix",
        "libc::",
        "\"/proc",
        "\"/sys/",
        "set_reuse_port",
        "cfg(unix",
        "target_os",
    ];
    let files = PARTS.into_iter().flat_map(production_in);
    let others: Vec<RustFile> = files.filter(|file| !file.module_path().contains(&"sys".to_owned())).collect();
    assert_nowhere(&others, |_, line| names(line, &words));
}

#[test]
fn files_stay_small() {
    let mut sizes: Vec<(usize, String)> = PARTS
        .into_iter()
        .flat_map(production_in)
        .map(|file| (file.production_lines, file.path.display().to_string()))
        .collect();
    sizes.sort_unstable();
    let too_long: Vec<_> = sizes.iter().filter(|(lines, _)| *lines > LINES_MAX).collect();
    assert!(too_long.is_empty(), "more than {LINES_MAX} lines: {too_long:?}");
    let (p90, path) = &sizes[sizes.len() * 9 / 10];
    assert!(
        *p90 <= LINES_P90_MAX,
        "one file in ten has more than {LINES_P90_MAX} lines; the shortest of them is {path}"
    );
}

#[test]
fn no_ring_or_openssl() {
    for banned in ["ring", "openssl", "openssl-sys", "native-tls"] {
        // When nothing depends on it, cargo prints nothing to stdout.
        let users = cargo(&["tree", "--workspace", "-i", banned, "--target", "x86_64-unknown-linux-gnu", "--offline"]);
        assert!(users.is_empty(), "{banned} is a dependency of:\n{users}");
    }
}

#[test]
fn every_crate_follows_the_workspace_lints() {
    for part in PARTS.into_iter().flat_map(crates_in) {
        let manifest = root().join(&part).join("Cargo.toml");
        let text = std::fs::read_to_string(&manifest).unwrap_or_else(|error| panic!("{part}: {error}"));
        assert!(text.contains("[lints]\nworkspace = true"), "{part} does not use the workspace lints");
    }
}

#[test]
fn fuzzed_decoders_are_the_linked_ones() {
    let read = |file: &str| std::fs::read_to_string(root().join(file)).expect("a file of cargo");
    let locked = |file: &str, name: &str| {
        read(file)
            .split("[[package]]\n")
            .find(|entry| entry.starts_with(&format!("name = \"{name}\"\n")))
            .and_then(|entry| entry.lines().nth(1).map(str::to_owned))
    };
    let decoders = "nanomp3-core opuscule oxideav-adpcm rusty_aac rusty_h264-decoder rusty_h265 zune-jpeg";
    for name in decoders.split(' ') {
        let linked = locked("Cargo.lock", name).unwrap_or_else(|| panic!("{name} is no longer linked"));
        assert_eq!(locked("node/media/fuzz/Cargo.lock", name), Some(linked), "{name}");
    }
}

/// The gate builds with the feature `testing`, so it would not notice code that compiles only with it.
#[test]
fn product_needs_no_test_support() {
    assert_nowhere(&production_in("node"), |_, line| names(line, &["testing::"]));
    for folder in crates_in("node") {
        let manifest = std::fs::read_to_string(root().join(&folder).join("Cargo.toml")).expect("a manifest");
        let adds_dependency = manifest.lines().any(|line| line.starts_with("testing =") && line.contains("dep:"));
        assert!(!adds_dependency, "{folder}: `testing` must not enable an optional dependency");
    }
}

/// Cargo builds nothing if any member of the workspace lacks a library or a program that it declares.
#[test]
fn image_context_has_every_crate() {
    let ignored = std::fs::read_to_string(root().join(".dockerignore")).unwrap();
    let copied: Vec<_> = ignored.lines().filter_map(|line| Some(root().join(line.strip_prefix("!/")?))).collect();
    let metadata = metadata();
    let targets = metadata["packages"].as_array().unwrap().iter().flat_map(|it| it["targets"].as_array().unwrap());
    for target in targets.filter(|target| target["kind"][0] != "test") {
        let source = Path::new(target["src_path"].as_str().unwrap());
        assert!(copied.iter().any(|folder| source.starts_with(folder)), ".dockerignore omits {}", source.display());
    }
}

/// No command runs doctests, because that compiles every crate once more.
#[test]
fn no_doctests() {
    for file in PARTS.into_iter().flat_map(production_in) {
        let text = std::fs::read_to_string(root().join(&file.path)).expect("a source file");
        let fence = |line| {
            let comment = ["///", "//!"].iter().find_map(|marker| str::trim_start(line).strip_prefix(marker))?;
            comment.trim().strip_prefix("```")
        };
        let is_text = text.lines().filter_map(fence).step_by(2).all(|language| language == "text");
        assert!(is_text, "{}: mark the block as `text`, or make it a test or an example", file.path.display());
    }
}

/// Otherwise `tests/run unit` would compile dependencies again, with other features.
#[test]
fn runner_selects_all_features() {
    let features = |selection: &str| -> BTreeSet<String> {
        let tree = cargo(&["tree", selection, "--offline", "--prefix=none", "--format={p} [{f}]"]);
        tree.lines().map(|line| line.trim_end_matches(" (*)").to_owned()).collect()
    };
    let selected = features("--package=weft-test-runner");
    let names: BTreeSet<&str> = selected.iter().filter_map(|line| line.split(" [").next()).collect();
    assert!(names.len() > 100, "cargo tree is no longer understood");
    let mut missing = features("--workspace");
    missing.retain(|line| line.split(" [").next().is_some_and(|name| names.contains(name)) && !selected.contains(line));
    assert!(missing.is_empty(), "add dev-dependencies to tests/runner/Cargo.toml that enable: {missing:#?}");
}

/// The crates of a top-level folder count as one.
#[test]
fn type_names_are_unique_per_crate() {
    // Exceptions: role names that sibling modules, such as the protocols, each define.
    let roles = |name| match name {
        "proto" => "Action ClientEvent ClientMachine Outcome PendingRequest ReceivedUnit ServerMachine Sps State Vui",
        "cluster" => "Command Event Inner Job Shared State",
        "node" => {
            "Activity Client Details HttpError HttpResponse LocalServer Player Publisher RequestHead Route Session Settings State"
        }
        "chaos" => "State",
        _ => "Connection Player Shared State",
    };
    for name in PARTS {
        let mut files = production_in(name);
        // The code for other systems mirrors the types of the Linux code.
        files.retain(|file| !["sys/windows", "sys/fallback"].iter().any(|it| file.path.to_string_lossy().contains(it)));
        let all: Vec<&str> =
            files.iter().flat_map(|file| &file.code).filter_map(|(_, line)| defined_type(line)).collect();
        assert_nowhere(&files, |_, line| {
            let defined = defined_type(line).filter(|defined| !roles(name).split(' ').any(|role| role == *defined))?;
            (all.iter().filter(|other| **other == defined).count() > 1).then(|| format!("there is another `{defined}`"))
        });
    }
}

/// The type or trait that a line defines at the top level of its file.
fn defined_type(line: &str) -> Option<&str> {
    let item = match line.strip_prefix("pub(") {
        Some(rest) => rest.split_once(") ")?.1,
        None => line.strip_prefix("pub ").unwrap_or(line),
    };
    ["struct ", "enum ", "trait ", "type "].iter().find_map(|keyword| item.strip_prefix(keyword)).map(first_word)
}
