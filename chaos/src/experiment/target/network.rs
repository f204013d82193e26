//! The network of local nodes that run in namespaces.
//!
//! ```text
//! node a ── line ── internet ── line ── router with NAT ── 192.168.1.0/24: node d, cameras
//! ```
//!
//! The tool has a namespace too, with a management link to each node that no fault touches. A node has no route over
//! that link except to the tool. Nothing is connected to the machine's own network.

use std::collections::BTreeMap;
use std::net::TcpListener;
use std::sync::Arc;

use parking_lot::Mutex;
use serde_json::{Value, json};

use super::line::Line;
use super::programs::{run_here, run_in};
use crate::experiment::Result;
use crate::experiment::schema::{ClusterSpec, SiteSpec};
use crate::sys::namespace::Namespace;

const TOOL_ADDRESS: &str = "10.78.0.1";
const MESH_PORT: u16 = 8700;
/// The last byte of the address of each site's first camera.
const FIRST_CAMERA: usize = 64;

const ROUTER: &str = "ip link add lan up type bridge
    ip address add 192.168.1.1/24 dev lan
    nft add table ip router
    nft add chain ip router outward { type nat hook postrouting priority 100 ; }
    nft add rule ip router outward oifname wan masquerade
    nft add chain ip router inward { type filter hook prerouting priority 0 ; }
    nft add rule ip router inward iifname wan ct state new drop";

pub(crate) struct Network {
    internet: Arc<Namespace>,
    /// Keyed by node name.
    hosts: BTreeMap<String, Host>,
    /// The line and the number of cameras, keyed by site name.
    sites: BTreeMap<String, (Arc<Line>, Mutex<usize>)>,
}

/// The machine of one node.
struct Host {
    namespace: Arc<Namespace>,
    line: Arc<Line>,
    /// Its address on the management link.
    address: String,
}

/// Runs `work` in a new namespace for the tool.
pub(super) fn isolated(work: impl FnOnce() -> Result<()> + Send) -> Result<()> {
    let own = Namespace::create()
        .map_err(|error| format!("--namespaces needs root: cannot create a network namespace: {error}"))?;
    run_in(&own, "ip link set lo up")?;
    own.inside(work).map_err(|error| error.to_string())?
}

impl Network {
    /// Builds the network. Must be called within [`isolated`], because it adds links to the caller's namespace.
    pub(super) fn build(spec: &ClusterSpec) -> Result<Self> {
        let failed = |error: std::io::Error| format!("cannot set up a network namespace: {error}");
        let internet = Arc::new(Namespace::create().map_err(failed)?);
        internet.enable_forwarding().map_err(failed)?;
        let (mut hosts, mut sites) = (BTreeMap::new(), BTreeMap::new());
        for (index, (name, site)) in spec.sites.iter().enumerate() {
            let line = Arc::new(Line::connect(101 + index, &internet, site)?);
            line.gateway.enable_forwarding().map_err(failed)?;
            run_in(&line.gateway, &format!("ip link set lo up\n{ROUTER}"))?;
            sites.insert(name.clone(), (line, Mutex::new(0)));
        }
        for (index, name) in spec.names().into_iter().enumerate() {
            let number = 11 + index;
            let (namespace, line) = match spec.site_of(&name) {
                Some((site, _)) => {
                    let (namespace, line) = (Namespace::create().map_err(failed)?, sites[site].0.clone());
                    join_lan(&namespace, &line.gateway, number)?;
                    (Arc::new(namespace), line)
                }
                None => {
                    let line = Arc::new(Line::connect(number, &internet, &SiteSpec::default())?);
                    (line.gateway.clone(), line)
                }
            };
            let address = add_management_link(&namespace, number)?;
            hosts.insert(name, Host { namespace, line, address });
        }
        Ok(Self { internet, hosts, sites })
    }

    pub(super) fn namespace(&self, node: &str) -> &Namespace {
        &self.hosts[node].namespace
    }

    /// Returns the address at which the tool reaches a node.
    pub(super) fn management_address(&self, node: &str) -> &str {
        &self.hosts[node].address
    }

    /// Returns a node's line, which it shares with the other nodes of its site.
    pub(crate) fn line(&self, node: &str) -> &Line {
        &self.hosts[node].line
    }

    /// Adapts the configuration of a local node. A node at a site still needs a join token.
    pub(super) fn configure(&self, node: &str, spec: &ClusterSpec, config: &mut Value) {
        let permissions = ["publish", "read", "playback", "api", "metrics"].map(|action| json!({"action": action}));
        config["authInternalUsers"] = json!([{"user": "any", "ips": [TOOL_ADDRESS], "permissions": permissions}]);
        if let Some((name, site)) = spec.site_of(node) {
            config["mode"] = json!(if site.edge { "edge" } else { "cluster" });
            config["cluster"] = json!({"node": node, "zone": name});
            return;
        }
        let public = |node: &str| format!("{}:{MESH_PORT}", self.line(node).address());
        let founders = self.hosts.keys().filter(|name| spec.is_founder(name));
        let peers: Vec<String> = founders.map(|name| public(name)).collect();
        config["cluster"]["address"] = format!(":{MESH_PORT}").into();
        config["cluster"]["advertise"] = public(node).into();
        config["cluster"]["bootstrap"]["expect"] = peers.len().into();
        config["cluster"]["bootstrap"]["peers"] = peers.into();
    }

    /// Listens for RTSP at the next camera address of a site. All sites use the same addresses.
    pub(crate) fn add_camera(&self, site: &str) -> Result<TcpListener> {
        let (line, cameras) = &self.sites[site];
        let mut cameras = cameras.lock();
        let address = format!("192.168.1.{}", FIRST_CAMERA + *cameras);
        *cameras += 1;
        run_in(&line.gateway, &format!("ip address add {address}/24 dev lan"))?;
        let bound = line.gateway.inside(|| TcpListener::bind((address.as_str(), 554)));
        bound.flatten().map_err(|error| format!("{address}: {error}"))
    }

    /// Drops all packets between the line of `node` and those of `peers`, or all other lines if that is `None`.
    pub(crate) fn cut(&self, id: u64, node: &str, peers: Option<&[String]>) -> Result<()> {
        let (table, own) = (cut_table(id, node), self.line(node).device());
        let others: Vec<String> = match peers {
            Some(peers) => peers.iter().map(|peer| self.line(peer).device()).collect(),
            None => self.hosts.values().map(|host| host.line.device()).collect(),
        };
        let others = others.join(",");
        // One transaction, so that both directions fail at the same time.
        let command = format!(
            "nft add table {table} ; add counter {table} dropped ; \
             add chain {table} cut {{ type filter hook forward priority 0 ; }} ; \
             add rule {table} cut iifname {own} oifname {{ {others} }} counter name dropped drop ; \
             add rule {table} cut oifname {own} iifname {{ {others} }} counter name dropped drop"
        );
        run_in(&self.internet, &command).map(drop)
    }

    /// Ends a cut and returns the number of packets that it dropped.
    pub(crate) fn mend(&self, id: u64, node: &str) -> Result<u64> {
        let table = cut_table(id, node);
        let counter = run_in(&self.internet, &format!("nft list counter {table} dropped"));
        run_in(&self.internet, &format!("nft delete table {table}"))?;
        let counter = counter?;
        let packets = counter.split_whitespace().skip_while(|word| *word != "packets").nth(1);
        packets.and_then(|count| count.parse().ok()).ok_or_else(|| format!("nft shows no packet count: {counter}"))
    }
}

fn cut_table(id: u64, node: &str) -> String {
    format!("ip cut_{node}_{id}")
}

/// Connects a host to a router's LAN.
fn join_lan(host: &Namespace, router: &Namespace, number: usize) -> Result<()> {
    let path = host.path();
    run_in(router, &format!("ip link add port{number} up master lan type veth peer name eth0 netns {path}"))?;
    let commands = format!(
        "ip link set eth0 up
         ip address add 192.168.1.{number}/24 dev eth0
         ip route add default via 192.168.1.1"
    );
    run_in(host, &commands).map(drop)
}

/// Connects a host to the caller's namespace, and returns the host's address.
fn add_management_link(host: &Namespace, number: usize) -> Result<String> {
    let (address, path) = (format!("10.78.0.{number}"), host.path());
    run_here(&format!(
        "ip link add node{number} up type veth peer name tool netns {path}
         ip address add {TOOL_ADDRESS} peer {address} dev node{number}"
    ))?;
    let commands = format!(
        "ip link set lo up
         ip link set tool up
         ip address add {address} peer {TOOL_ADDRESS} dev tool"
    );
    run_in(host, &commands).map(|_| address)
}
