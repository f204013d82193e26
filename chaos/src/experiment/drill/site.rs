//! The state of one run, and the model's settings as Weft's configuration.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use serde_json::{Map, Value, json};

use super::cameras::Cameras;
use super::footage::{FootageLedger, LabelledFrame, Replayed, SHORT_SECONDS};
use super::machines::{Listener, Machines};
use super::model::{CameraEntry, Model, Settings, User};
use super::step::{CORES, EDGE, FOUNDERS, POOL, Right};
use crate::experiment::Result;

/// The folder above all storages.
pub(super) const SHARE: &str = "share";

pub(super) struct DrillOptions {
    pub(super) weft: PathBuf,
    /// The release that nodes run until they are upgraded.
    pub(super) old_weft: Option<PathBuf>,
    /// How long the cluster has to reach a state.
    pub(super) patience: Duration,
}

/// A client's credentials.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Credential {
    None,
    Login(String),
    Link(u16),
    Saved(u16),
}

pub(super) struct DrillSite<'a> {
    pub(super) options: &'a DrillOptions,
    pub(super) machines: Machines,
    pub(super) cameras: Arc<Cameras>,
    pub(super) model: Model,
    pub(super) ledger: FootageLedger,
    pub(super) events: Vec<LabelledFrame>,
    /// The last replay, until it is judged.
    pub(super) replayed: Replayed,
    pub(super) next_audit: Instant,
    /// The number of turns so far. It varies the node that is asked.
    pub(super) turns: usize,
    /// The revision of each item in the model's history.
    pub(super) revisions: Vec<u64>,
    /// The response that made each link and saved login.
    pub(super) links: BTreeMap<u16, Value>,
    /// Logins and links that have ended, with something that they once allowed.
    pub(super) ended: Vec<(Credential, Right, String)>,
    /// The machines whose file has a `bootstrap` section.
    pub(super) founders: BTreeSet<&'static str>,
}

impl<'a> DrillSite<'a> {
    pub(super) fn new(options: &'a DrillOptions) -> Result<Self> {
        Ok(Self {
            options,
            machines: Machines::new()?,
            cameras: Cameras::start(0).map_err(|error| format!("cannot start the cameras: {error}"))?,
            model: Model::new(options.old_weft.is_some()),
            ledger: FootageLedger::default(),
            events: Vec::new(),
            replayed: Replayed::default(),
            next_audit: Instant::now(),
            turns: 0,
            revisions: Vec::new(),
            links: BTreeMap::new(),
            ended: Vec::new(),
            founders: BTreeSet::new(),
        })
    }

    pub(super) fn program(&self, model: &Model, node: &str) -> &'a Path {
        match &self.options.old_weft {
            Some(old) if model.old_nodes.contains(node) => old,
            _ => &self.options.weft,
        }
    }

    pub(super) fn running_cores(&self) -> Vec<String> {
        self.model.cores.iter().filter(|node| self.machines.is_started(node)).cloned().collect()
    }

    /// The node to ask in this turn.
    pub(super) fn contact(&self) -> String {
        self.contact_besides("")
    }

    /// Another node than this one, if there is any.
    pub(super) fn contact_besides(&self, node: &str) -> String {
        let others = self.running_cores().into_iter().filter(|other| other != node);
        others.cycle().nth(self.turns).unwrap_or_else(|| node.to_owned())
    }

    /// The login and the query with which a client asks.
    pub(super) fn present<'c>(&self, client: &'c Credential) -> (Option<&'c str>, String) {
        match client {
            Credential::None => (None, String::new()),
            Credential::Login(login) => (Some(login), String::new()),
            Credential::Link(number) | Credential::Saved(number) => {
                (None, format!("?token={}", text(&self.links[number]["token"])))
            }
        }
    }

    /// Runs the CLI against a node as the administrator.
    pub(super) fn cli(&mut self, node: &str, arguments: &str) -> Result<String> {
        let api = self.machines.address(node, Listener::Api);
        self.machines.run(
            self.program(&self.model, node),
            node,
            &format!("{arguments} --api http://{api} --user-file ../login"),
        )
    }

    pub(super) fn send(&mut self, node: &str, request: &str, body: &Value) -> Result<()> {
        self.machines.send(node, &self.machines.admin(), request, body).map(drop)
    }

    pub(super) fn write_file(&mut self, model: &Model, node: &str) -> Result<()> {
        let mode = match node {
            EDGE => "edge",
            _ if POOL.contains(&node) => "pool",
            _ if model.is_cluster => "cluster",
            _ => "standalone",
        };
        let mut keys = self.machines.node_keys(node, mode);
        if self.founders.contains(node) {
            let peers = FOUNDERS.map(|peer| self.machines.address(peer, Listener::Mesh));
            keys["cluster"]["bootstrap"] = json!({"expect": peers.len(), "peers": peers, "secretFile": "../secret"});
        }
        if node == CORES[0]
            && let Some(settings) = &model.file
        {
            self.add_shared_keys(&mut keys, settings);
        }
        self.machines.write(&format!("{node}/weft.yml"), &keys.to_string())
    }

    pub(super) fn add_shared_keys(&self, keys: &mut Value, settings: &Settings) {
        let permissions = ["api", "read", "playback"].map(|action| json!({"action": action}));
        let admin = json!({"user": "admin", "pass": self.machines.password, "permissions": permissions});
        keys["authInternalUsers"] =
            [admin].into_iter().chain(settings.users.iter().map(|(name, user)| user_keys(name, user))).collect();
        keys["pathDefaults"] = json!({"record": true, "recordSegmentDuration": "5s", "recordPartDuration": "400ms", "rtspTransport": "tcp"});
        keys["paths"] = settings
            .paths
            .iter()
            .map(|(path, entry)| (path.clone(), self.path_keys(entry)))
            .collect::<Map<_, _>>()
            .into();
    }

    /// With a storage, files leave the disk soon, so that the upload matters.
    pub(super) fn path_keys(&self, entry: &CameraEntry) -> Value {
        let retention = if entry.is_short { format!("{SHORT_SECONDS}s") } else { "2d".to_owned() };
        let mut keys = json!({
            "source": self.cameras.url(entry.camera),
            "sourceNodes": Vec::from_iter(entry.is_on_edge.then_some(EDGE)),
            "disabled": entry.is_disabled,
            "recordCopies": entry.copies,
            "recordUploadPath": entry.storage.as_ref().map(|storage| format!("../{SHARE}/{storage}")).unwrap_or_default(),
            "recordDeleteAfter": if entry.storage.is_some() { "10s" } else { &retention },
            "recordUploadDeleteAfter": retention,
        });
        // The last release does not know this key.
        if entry.rewinds {
            keys["readerRewind"] = "30s".into();
        }
        keys
    }
}

pub(super) fn user_keys(name: &str, user: &User) -> Value {
    let permissions: Value = user.rights.iter().map(|(right, path)| json!({"action": right, "path": path})).collect();
    json!({"user": name, "pass": format!("secret-{}", user.password), "permissions": permissions})
}

pub(super) fn login(name: &str, user: &User) -> String {
    format!("{name}:secret-{}", user.password)
}

pub(super) fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

pub(super) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

pub(super) fn require(holds: bool, otherwise: impl FnOnce() -> String) -> Result<()> {
    if holds { Ok(()) } else { Err(otherwise()) }
}
