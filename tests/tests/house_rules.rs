//! The walls of the house stand: who may use whom, and what each room must never have.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use serde_json::Value;
use weft_tests::rust_files::{RustFile, production, root};

/// Crates in the order of the one straight line; each may use those before it.
const LINE: &[&str] = &["weft-proto", "weft-cluster", "weft-node"];

/// Crates at the end of the line; nobody uses them.
const ENDS: &[&str] = &["weft-chaos", "weft-tests"];

/// The folders of all crates.
const CRATES: [&str; 5] = ["proto", "cluster", "node", "chaos", "tests"];

/// The one list of protocols.
const SERVERS: &str = "node/src/app/servers.rs";

/// Production lines of one file, and of nine files in ten.
const LINES_MAX: usize = 800;
const LINES_P90_MAX: usize = 400;

fn cargo(arguments: &[&str]) -> String {
    let cargo = std::env::var("CARGO").unwrap_or_else(|_| "cargo".into());
    let output = Command::new(cargo).args(arguments).current_dir(root()).output().expect("run cargo");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// The direct dependencies of a crate, without those of its tests.
fn dependencies(name: &str) -> BTreeSet<String> {
    let metadata: Value =
        serde_json::from_str(&cargo(&["metadata", "--format-version", "1", "--no-deps", "--offline"])).expect("JSON");
    let packages = metadata["packages"].as_array().expect("packages");
    let package = packages.iter().find(|package| package["name"] == name).unwrap_or_else(|| panic!("no crate {name}"));
    let all = package["dependencies"].as_array().expect("dependencies").iter();
    all.filter(|one| one["kind"] != "dev").map(|one| one["name"].as_str().expect("a name").to_owned()).collect()
}

/// Fails with every line of code in which `is_bad` finds something.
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

/// The modules that the list of protocols names.
fn protocols() -> Vec<String> {
    let list = std::fs::read_to_string(root().join(SERVERS)).expect("the list of protocols");
    let found: Vec<String> =
        list.split("Protocol::of::<crate::").skip(1).map(|rest| first_word(rest).to_owned()).collect();
    assert!(found.iter().any(|protocol| protocol == "rtsp"), "{SERVERS} is no longer understood");
    found
}

fn first_word(text: &str) -> &str {
    text.split(|c: char| !c.is_alphanumeric() && c != '_').next().unwrap_or_default()
}

/// `["a", "b"]` for `CRATE/src/a/b.rs` and for `CRATE/src/a/b/mod.rs`.
fn module_path(file: &RustFile) -> Vec<String> {
    let path = file.path.with_extension("");
    path.iter().skip(2).map(|part| part.to_string_lossy().into_owned()).filter(|part| part != "mod").collect()
}

/// Each top-level module stands on one of `floors`, lowest first, and uses only modules of lower ones.
fn assert_floors(folder: &str, floors: &[&str]) {
    let floor = |module: &str| floors.iter().position(|floor| floor.split(' ').any(|name| name == module));
    assert_nowhere(&production(folder), |file, line| {
        let path = module_path(file);
        let own = path[0].as_str();
        if ["lib", "main"].contains(&own) {
            return None;
        }
        let own_floor = floor(own).unwrap_or_else(|| panic!("{folder}/{own} stands on no floor"));
        let line = line.replace(&"super::".repeat(path.len()), "crate::");
        let mut used = line.split("crate::").skip(1).flat_map(|rest| match rest.strip_prefix('{') {
            Some(list) => list.split(", ").map(first_word).collect(),
            None => vec![first_word(rest)],
        });
        // What the root exports stands on no floor: using it would hide where it comes from.
        let above = used.find(|used| *used != own && floor(used).is_none_or(|floor| floor >= own_floor));
        above.map(|used| format!("`{own}` uses `{used}`"))
    });
}

#[test]
fn crates_use_only_those_to_their_left() {
    for (index, name) in LINE.iter().enumerate() {
        let forbidden: Vec<String> = dependencies(name)
            .into_iter()
            .filter(|used| LINE[index..].contains(&used.as_str()) || ENDS.contains(&used.as_str()))
            .collect();
        assert!(forbidden.is_empty(), "{name} uses {forbidden:?}");
    }
}

#[test]
fn proto_depends_on_no_runtime_socket_clock_or_chance() {
    let allowed: BTreeSet<&str> = [
        "base64",
        "bincode",
        "bytes",
        "crc32fast",
        "hmac",
        "md-5",
        "sdp-types",
        "sha1",
        "sha2",
        "smallvec",
        "subtle",
        "thiserror",
    ]
    .into();
    let others: Vec<String> =
        dependencies("weft-proto").into_iter().filter(|used| !allowed.contains(used.as_str())).collect();
    assert!(others.is_empty(), "is {others:?} free of input, output, clocks and chance? Then allow it here");
    let tree = cargo(&["tree", "-p", "weft-proto", "-e", "normal", "--prefix", "none", "--offline"]);
    for banned in ["tokio", "mio", "socket2", "rand", "getrandom", "async-std", "chrono", "time", "actix"] {
        let is_there = tree.lines().any(|line| line.split(' ').next() == Some(banned));
        assert!(!is_there, "weft-proto brings in {banned}");
    }
}

#[test]
fn proto_opens_nothing_and_asks_no_clock() {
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

#[test]
fn modules_of_the_node_use_only_lower_floors() {
    // The API and the protocols share a floor, so none of them uses another.
    let servers = format!("acme api metrics playback {}", protocols().join(" "));
    let floors = [
        "limits clock text exit",
        "sys",
        "config outbound",
        "telemetry worker",
        "auth",
        "egress filler hooks ingress inspect web",
        "record source session",
        "server",
        &servers,
        "app",
        "cli",
    ];
    assert_floors("node/src", &floors);
}

#[test]
fn modules_of_the_cluster_use_only_lower_floors() {
    let floors = [
        "clock failpoints limits metrics sys trace",
        "identity ownership stream",
        "liveness mesh path placement",
        "publication raft subscription",
        "query relay storage",
        "membership",
        "fabric",
        "simulation",
    ];
    assert_floors("cluster/src", &floors);
}

#[test]
fn modules_of_proto_use_only_lower_floors() {
    let floors = [
        "limits bits query time",
        "id credentials forwarded",
        "media",
        "bitstream",
        "rtp",
        "sdp",
        "opaque",
        "ts mp4",
        "rtsp rtmp hls recording webrtc",
        "wire",
    ];
    assert_floors("proto/src", &floors);
}

#[test]
fn only_the_list_of_servers_names_protocols() {
    let protocols = protocols();
    // `egress` packs each protocol's format once for all readers, and `limits` adds up the bounds of all.
    let may_name = |file: &RustFile| {
        let module = &module_path(file)[0];
        protocols.contains(module)
            || ["egress", "limits", "lib"].contains(&module.as_str())
            || file.path.ends_with(SERVERS)
    };
    let others: Vec<RustFile> = production("node/src").into_iter().filter(|file| !may_name(file)).collect();
    assert_nowhere(&others, |_, line| {
        // Keys, flags and messages are texts.
        let outside = |text: &str, quote| text.split(quote).step_by(2).collect::<String>();
        let code = outside(&outside(line, '"'), '`').to_ascii_lowercase();
        protocols
            .iter()
            .find(|protocol| code.contains(*protocol))
            .map(|protocol| format!("`{protocol}` in `{}`", line.trim()))
    });
}

#[test]
fn only_sys_knows_the_operating_system() {
    let words = [
        "os::unix",
        "os::fd",
        "os::linux",
        "signal::unix",
        "libc::",
        "\"/proc",
        "\"/sys/",
        "set_reuse_port",
        "cfg(unix",
        "target_os",
    ];
    let files = CRATES.iter().flat_map(|name| production(&format!("{name}/src")));
    let others: Vec<RustFile> = files.filter(|file| module_path(file)[0] != "sys").collect();
    assert_nowhere(&others, |_, line| names(line, &words));
}

#[test]
fn files_stay_small() {
    let mut sizes: Vec<(usize, String)> = CRATES
        .iter()
        .flat_map(|part| production(&format!("{part}/src")))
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
fn one_cryptography_and_it_is_not_ring_or_openssl() {
    for banned in ["ring", "openssl", "openssl-sys", "native-tls"] {
        // When nothing depends on it, cargo prints nothing to stdout.
        let users = cargo(&["tree", "--workspace", "-i", banned, "--target", "x86_64-unknown-linux-gnu", "--offline"]);
        assert!(users.is_empty(), "{banned} came in:\n{users}");
    }
}

#[test]
fn every_crate_follows_the_workspace_lints() {
    for part in CRATES {
        let manifest = root().join(part).join("Cargo.toml");
        let text =
            std::fs::read_to_string(&manifest).unwrap_or_else(|error| panic!("{}: {error}", Path::new(part).display()));
        assert!(text.contains("[lints]\nworkspace = true"), "{part} has lints of its own");
    }
}

#[test]
fn a_type_name_is_unique_in_its_crate_unless_it_names_a_role() {
    // What sibling modules, such as the protocols, each have one of.
    let roles = |name| match name {
        "proto" => "Action ClientEvent ClientMachine Outcome PendingRequest ReceivedUnit ServerMachine Sps State Vui",
        "cluster" => "Command Event Inner Job Shared State",
        "node" => {
            "Activity Client Details HttpError HttpResponse LocalServer Player Publisher RequestHead Route Session Settings State"
        }
        "chaos" => "State",
        _ => "Connection Player Shared State",
    };
    for name in CRATES {
        let files = production(&format!("{name}/src"));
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
