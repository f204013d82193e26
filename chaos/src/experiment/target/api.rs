//! An HTTP client for one node's API or metrics endpoint.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::access::AccessArgs;
use crate::experiment::Result;
use crate::probe::http::{self, HttpResponse};
use crate::probe::protocol::Url;
use crate::probe::stream::Stream;

/// A node that takes longer than this to answer a read counts as unresponsive.
const READ_TIMEOUT: Duration = Duration::from_secs(2);
/// Writes need longer because they wait for a quorum.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(10);
/// The metrics of 10,000 paths are 40 MB.
const RESPONSE_MAX: usize = 64 << 20;

#[derive(Debug)]
pub(crate) struct ApiClient {
    /// The base URL as given, without a trailing slash.
    pub(crate) base: String,
    pub(crate) url: Url,
    /// Idle connections. Only GET requests reuse them, since those are safe to retry if the connection was closed.
    idle: Mutex<Vec<Stream>>,
    is_retired: AtomicBool,
}

/// The response of `/cluster/status`.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct ClusterStatus {
    pub(crate) node: String,
    pub(crate) leader: Option<String>,
    pub(crate) quorum: bool,
    pub(crate) term: u64,
    /// The indexes of the node's last log entry and last applied entry.
    #[serde(default)]
    pub(crate) log: [Option<u64>; 2],
    pub(crate) nodes: Vec<MemberStatus>,
    #[serde(default)]
    pub(crate) detours: Vec<Value>,
}

#[derive(Clone, Debug, Deserialize)]
pub(crate) struct MemberStatus {
    pub(crate) name: String,
    pub(crate) zone: String,
    pub(crate) state: String,
    pub(crate) address: String,
}

/// The response of `/cluster/why/PATH`.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct PathStatus {
    pub(crate) node: Option<String>,
    epoch: Option<String>,
    pub(crate) standbys: Vec<String>,
    pub(crate) relays: Vec<Value>,
}

impl PathStatus {
    /// The owner and its epoch.
    pub(crate) fn ownership(&self) -> Option<(String, u64)> {
        Some((self.node.clone()?, self.epoch.as_ref()?.parse().ok()?))
    }
}

impl ApiClient {
    pub(crate) fn new(base: &str, access: &AccessArgs) -> Result<Self> {
        let base = base.trim_end_matches('/').to_owned();
        let url = format!("{base}/-").parse::<Url>().ok().filter(|url| base.starts_with("http") && url.path == "-");
        let mut url = url.ok_or("the API URL must be http://HOST:PORT or https://HOST:PORT")?;
        access.apply(std::iter::once(&mut url))?;
        Ok(Self { base, url, idle: Mutex::default(), is_retired: AtomicBool::new(false) })
    }

    /// Marks the address as no longer valid, since it may be reassigned to another node.
    pub(super) fn retire(&self) {
        self.is_retired.store(true, Ordering::Relaxed);
    }

    pub(super) fn check_address(&self) -> Result<()> {
        if self.is_retired.load(Ordering::Relaxed) { Err("the node is stopped".into()) } else { Ok(()) }
    }

    pub(crate) fn status(&self) -> Result<ClusterStatus> {
        self.get("/cluster/status")
    }

    /// Returns this node's local view of a path, without its relays.
    pub(crate) fn path(&self, path: &str) -> Result<PathStatus> {
        self.get(&format!("/cluster/why/{path}?local=1"))
    }

    /// Ends the faults with this seed and returns how many packets, connections or writes they affected.
    pub(crate) fn lift(&self, seed: u64) -> Result<u64> {
        let mut faults: Vec<Value> = self.get("/cluster/faults")?;
        faults.retain(|fault| fault["seed"].as_str() == Some(&seed.to_string()));
        for fault in &faults {
            self.request("DELETE", &format!("/cluster/faults/{}", fault["id"]), &Value::Null, READ_TIMEOUT)?;
        }
        Ok(faults.iter().filter_map(|fault| fault["affected"].as_u64()).sum())
    }

    /// Configures a path.
    pub(crate) fn add_path(&self, name: &str, keys: &Value) -> Result<()> {
        self.send("POST", &path_route("add", name), keys).map(drop)
    }

    /// Whether this node has applied the configuration of a path.
    pub(crate) fn knows_path(&self, name: &str) -> Result<()> {
        self.text(&path_route("get", name)).map(drop)
    }

    /// Removes a path. Returns false if a quorum confirmed that it was not configured.
    pub(crate) fn remove_path(&self, name: &str) -> Result<bool> {
        let route = path_route("delete", name);
        match self.request("DELETE", &route, &Value::Null, CHANGE_TIMEOUT)? {
            HttpResponse { status: 404, .. } => Ok(false),
            response => self.body(&route, &response).map(|_| true),
        }
    }

    pub(crate) fn remove_paths(&self, prefix: &str) -> Result<()> {
        let list: Value = self.get("/v3/config/paths/list?itemsPerPage=100000")?;
        let names = list["items"].as_array().into_iter().flatten().filter_map(|item| item["name"].as_str());
        names.filter(|name| name.contains(prefix)).try_for_each(|name| self.remove_path(name).map(drop))
    }

    pub(crate) fn get<T: DeserializeOwned>(&self, route: &str) -> Result<T> {
        serde_json::from_str(&self.text(route)?).map_err(|error| format!("{}{route}: {error}", self.url.authority))
    }

    /// Like [`Self::get`], for a route that may take longer.
    pub(crate) fn get_within(&self, route: &str, timeout: Duration) -> Result<Value> {
        let response = self.request("GET", route, &Value::Null, timeout)?;
        serde_json::from_str(&self.body(route, &response)?).map_err(|error| format!("{route}: {error}"))
    }

    pub(crate) fn text(&self, route: &str) -> Result<String> {
        let idle = self.idle.lock().pop();
        let response = match idle.and_then(|stream| self.exchange(stream, "GET", route, &Value::Null).ok()) {
            Some(response) => response,
            None => self.request("GET", route, &Value::Null, READ_TIMEOUT)?,
        };
        self.body(route, &response)
    }

    /// Sends a mutating request, without retries.
    pub(crate) fn send(&self, method: &str, route: &str, body: &Value) -> Result<Value> {
        let response = self.request(method, route, body, CHANGE_TIMEOUT)?;
        Ok(serde_json::from_str(&self.body(route, &response)?).unwrap_or_default())
    }

    /// Sends one request on a new connection and returns the response regardless of its status.
    pub(crate) fn request(&self, method: &str, route: &str, body: &Value, timeout: Duration) -> Result<HttpResponse> {
        self.check_address()?;
        let (stream, _) = Stream::connect(&self.url, timeout).map_err(|error| error.to_string())?;
        self.exchange(stream, method, route, body)
    }

    fn exchange(&self, mut stream: Stream, method: &str, route: &str, body: &Value) -> Result<HttpResponse> {
        let body = if body.is_null() { String::new() } else { body.to_string() };
        let (headers, length) = (self.url.http_headers(), body.len());
        let request = format!("{method} {route} HTTP/1.1\r\n{headers}Content-Length: {length}\r\n\r\n{body}");
        let response = http::exchange(&mut stream, &request, RESPONSE_MAX);
        if response.is_ok() && method == "GET" && stream.socket().set_read_timeout(Some(READ_TIMEOUT)).is_ok() {
            self.idle.lock().push(stream);
        }
        response.map_err(|error| format!("{}{route}: {error}", self.url.authority))
    }

    fn body(&self, route: &str, HttpResponse { status, body, .. }: &HttpResponse) -> Result<String> {
        let (text, authority) = (String::from_utf8_lossy(body), &self.url.authority);
        match status {
            200..300 => Ok(text.into_owned()),
            401 => Err(format!("{authority}{route}: unauthorized; pass credentials with --user or --token")),
            _ => Err(format!("{authority}{route}: {status} {:.200}", text.trim())),
        }
    }
}

fn path_route(verb: &str, name: &str) -> String {
    format!("/v3/config/paths/{verb}/{}", utf8_percent_encode(name, NON_ALPHANUMERIC))
}
