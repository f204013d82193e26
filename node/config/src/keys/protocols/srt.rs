//! The keys of the SRT server, and their rules.

use weft_proto::id::PathName;
use weft_proto::srt::{SrtStreamId, SrtUrlOptions};

use crate::keys::Kind::{self, Bool, Choice, Int, Records, Secret};
use crate::keys::key_set::KeySet;
use crate::keys::listener::Listener;
use crate::keys::section::{Declaration, ProtocolSection, SourceKind, ViewerUrl, Violation, no_rules};
use crate::keys::{DAY, Key, key};
use crate::syntax::value::Address;

/// SRT.
pub static SECTION: ProtocolSection = ProtocolSection {
    title: "SRT",
    keys: KEYS,
    path_keys: PATH_KEYS,
    declare,
    check,
    source: Some(SourceKind { name: "srtSource", schemes: &["srt"], has_cuts: false, check: no_rules }),
    forward_schemes: &["srt"],
    destination_mistake,
    viewer_urls: &[ViewerUrl { name: "srt", key: ADDRESS, scheme: "srt", target: "?streamid=read:{path}" }],
};

/// The key of the main listener.
pub const ADDRESS: &str = "srtAddress";

/// The key of the listeners that serve one path each.
pub const PATH_PORTS: &str = "srtPathPorts";

/// The key that decides what a caller does whose stream id is only a path.
pub const DEFAULT_ACTION: &str = "srtDefaultAction";

static KEYS: &[Key] = &[
    key("srt", Bool, "yes", "The SRT server.").served(),
    key(ADDRESS, Kind::Address, ":8890", "SRT over UDP. If the default port is taken, the node runs without it.")
        .served(),
    key(
        PATH_PORTS,
        Records(&["address", "path", "action", "query"]),
        "[]",
        "Ports that each serve one path, for devices that send no stream id. `action` is `publish` (default) or `read`.",
    )
    .served(),
    key(DEFAULT_ACTION, Choice(&["read", "publish"]), "read", "What a caller does whose stream id is only a path.")
        .served(),
];

static PATH_KEYS: &[Key] = &[
    key("srtPublishPassphrase", Secret, "", "Passphrase for SRT publishers; 10 to 79 characters.").shared().served(),
    key("srtReadPassphrase", Secret, "", "Passphrase for SRT readers; 10 to 79 characters.").shared().served(),
    key("srtLatency", Kind::Duration(0, 65_535), "120ms", "Minimum time for repairing loss. A peer may ask for more.")
        .shared()
        .served(),
    key("srtOverhead", Int(5, 1_000), "25", "Percentage by which an SRT sender may exceed the stream's rate.")
        .shared()
        .served(),
    key("srtIdleTimeout", Kind::Duration(0, DAY), "0s", "How long an SRT peer may be silent; 0 uses `readTimeout`.")
        .shared()
        .served(),
];

/// An entry of `srtPathPorts`.
pub struct PathPort {
    /// The address to listen on.
    pub address: Address,
    /// Takes the place of the caller's stream id.
    pub stream_id: SrtStreamId,
}

/// The valid entries of `srtPathPorts`.
pub fn path_ports(keys: &KeySet) -> Vec<PathPort> {
    keys.records(PATH_PORTS).iter().filter_map(|record| PathPort::of(record).ok()).collect()
}

impl PathPort {
    /// The error says what the entry needs.
    fn of(record: &serde_json::Value) -> Result<Self, &'static str> {
        let text = |field: &str| match &record[field] {
            serde_json::Value::Null => String::new(),
            value => value.as_str().map_or_else(|| value.to_string(), str::to_owned),
        };
        let address = Address::parse(&text("address")).filter(|address| address.port != 0);
        let address = address.ok_or("an `address` like `:9000`")?;
        let path = PathName::new(&text("path")).map_err(|_| "a valid `path`")?.to_string();
        let is_publisher = match text("action").as_str() {
            "" | "publish" => true,
            "read" => false,
            _ => return Err("an `action` of `publish` or `read`"),
        };
        Ok(Self { address, stream_id: SrtStreamId { is_publisher, path, query: text("query"), credentials: None } })
    }
}

/// Why the `srt://` URL of a forward cannot work. Options with variables are checked only when the forward starts.
fn destination_mistake(template: &str) -> Option<String> {
    let (address, query) = template.split_once('?').unwrap_or((template, ""));
    let address = if address.contains('$') { "srt://host:1" } else { address };
    let options: Vec<&str> = query.split('&').filter(|pair| !pair.contains('$')).collect();
    match SrtUrlOptions::parse(&format!("{address}?{}", options.join("&"))) {
        Ok(url) => url.is_listener.then(|| format!("a forward cannot listen: remove `mode`, or use `{PATH_PORTS}`")),
        Err(error) => Some(error.to_string()),
    }
}

fn declare(keys: &KeySet) -> Declaration {
    let Some(main) = Listener::udp(keys, ADDRESS, "SRT") else { return Declaration::default() };
    let own = |port: PathPort| Listener { key: PATH_PORTS, address: port.address, ..main.clone() };
    let mut listeners: Vec<_> = path_ports(keys).into_iter().map(own).collect();
    listeners.insert(0, main.optional_by_default(keys));
    Declaration { listeners, ..Declaration::default() }
}

fn check(keys: &KeySet) -> Vec<Violation> {
    let mut ports = Vec::new();
    let mistake = |record| match PathPort::of(record) {
        Err(need) => Some(format!("each entry of `{PATH_PORTS}` needs {need}")),
        Ok(PathPort { address, .. }) if ports.contains(&address.port) => {
            Some(format!("`{PATH_PORTS}` lists port {} twice", address.port))
        }
        Ok(PathPort { address, .. }) => {
            ports.push(address.port);
            None
        }
    };
    let records = keys.records(PATH_PORTS);
    records.iter().filter_map(mistake).map(|message| Violation::error(&[PATH_PORTS], message)).collect()
}
