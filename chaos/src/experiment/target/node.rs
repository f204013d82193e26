//! A node's identity and endpoints, discovered from its own configuration.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::Value;

use super::ApiClient;
use crate::access::AccessArgs;
use crate::experiment::Result;
use crate::experiment::schema::Protocol;
use crate::probe::protocol::Url;

/// Time to wait for a node to start. It is generous because a pod may have to be scheduled first.
pub(super) const START_TIMEOUT: Duration = Duration::from_secs(90);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::experiment) enum Interruption {
    Kill,
    Terminate,
    Pause,
}

#[derive(Debug)]
pub(crate) struct Node {
    pub(crate) name: String,
    pub(crate) zone: String,
    pub(crate) labels: BTreeMap<String, String>,
    /// Only set on Kubernetes.
    pub(crate) namespace: Option<String>,
    pub(crate) api: ApiClient,
    pub(crate) metrics: Option<ApiClient>,
    pub(crate) playback: Option<ApiClient>,
    pub(crate) allows_faults: bool,
    /// The base URL of each enabled protocol, with a placeholder path.
    pub(crate) urls: BTreeMap<Protocol, Url>,
}

impl Node {
    /// Queries a node's identity and ports. `forwarded` maps each of its ports to the port on the API's host.
    pub(super) fn discover(api: &str, access: &AccessArgs, forwarded: impl Fn(u16) -> Option<u16>) -> Result<Self> {
        let api = ApiClient::new(api, access)?;
        let (status, config) = (api.status()?, api.get::<Value>("/v3/config/global/get")?);
        let host = api.url.authority.rsplit_once(':').map_or("", |(host, _)| host);
        let base = |server: &str, scheme: &str| {
            let encryption = &config[format!("{server}Encryption")];
            let key = if encryption == "strict" { format!("{server}sAddress") } else { format!("{server}Address") };
            let port = forwarded(config[key].as_str()?.rsplit_once(':')?.1.parse().ok()?)?;
            let secure = if encryption == "strict" || encryption == true { "s" } else { "" };
            (config[server] == true).then(|| format!("{scheme}{secure}://{host}:{port}"))
        };
        let has_udp = config["rtspTransports"].as_array().is_some_and(|all| all.contains(&"udp".into()));
        let bases = [
            (Protocol::Rtsp, base("rtsp", "rtsp")),
            (Protocol::RtspUdp, base("rtsp", "rtspu").filter(|_| has_udp)),
            (Protocol::Rtmp, base("rtmp", "rtmp")),
            (Protocol::Hls, base("hls", "http").filter(|_| config["hlsVariant"] == "lowLatency")),
            (Protocol::Webrtc, base("webrtc", "whep")),
            (Protocol::Srt, base("srt", "srt")),
        ];
        let url = |(protocol, base): (_, Option<String>)| Some((protocol, format!("{}/-", base?).parse().ok()?));
        let mut urls: BTreeMap<Protocol, Url> = bases.into_iter().filter_map(url).collect();
        access.apply(urls.values_mut())?;
        let member = status.nodes.into_iter().find(|member| member.name == status.node);
        Ok(Self {
            zone: member.ok_or_else(|| format!("node {} is not a member yet", status.node))?.zone,
            name: status.node,
            // Default labels, so that selectors written for the Helm chart work on every target.
            labels: ["app", "app.kubernetes.io/name"].map(|key| (key.into(), "weft".into())).into(),
            namespace: None,
            metrics: base("metrics", "http").map(|base| ApiClient::new(&base, access)).transpose()?,
            playback: base("playback", "http").map(|base| ApiClient::new(&base, access)).transpose()?,
            allows_faults: api.text("/cluster/faults").is_ok(),
            api,
            urls,
        })
    }

    /// Adds the labels of a container or pod.
    pub(super) fn labelled(mut self, labels: &Value) -> Self {
        let pairs = labels.as_object().into_iter().flatten();
        self.labels.extend(pairs.filter_map(|(key, value)| Some((key.clone(), value.as_str()?.to_owned()))));
        self
    }

    pub(crate) fn url(&self, protocol: Protocol, path: &str) -> Result<Url> {
        self.api.check_address()?;
        let url = self
            .urls
            .get(&protocol)
            .ok_or_else(|| format!("{} is disabled or unreachable on node {}", protocol.title(), self.name))?;
        Ok(Url { path: path.into(), ..url.clone() })
    }
}
