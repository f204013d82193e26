//! Controls the pods of a StatefulSet through `kubectl`. They are reached by `port-forward`, which only carries TCP.

use std::collections::BTreeMap;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serde_json::Value;

use super::ports::PortBlock;
use super::{Interruption, Node, START_TIMEOUT, Target, execute, retry};
use crate::access::AccessArgs;
use crate::experiment::Result;
use crate::experiment::guardian::{Guardian, Held, Undo};
use crate::experiment::schema::Protocol;
use crate::sys::process;

/// Time to wait for `kubectl port-forward` to start listening.
const FORWARD_TIMEOUT: Duration = Duration::from_secs(5);
/// Upper bound on the number of ports of a node.
const PORTS_MAX: u16 = 32;

pub(super) struct Pods {
    namespace: String,
    /// Keyed by node name.
    pods: Mutex<BTreeMap<String, Pod>>,
    access: AccessArgs,
    guardian: Guardian,
}

struct Pod {
    name: String,
    uid: Value,
    node: Arc<Node>,
    forwarder: Forwarder,
    ports: Arc<PortBlock>,
}

/// A `kubectl port-forward` process. Each pod's last one is left running for the guardian to undo faults through.
struct Forwarder(Child, Held);

impl Pods {
    pub(super) fn find(namespace: &str, selector: &str, access: &AccessArgs, guardian: &Guardian) -> Result<Self> {
        let this = Self {
            namespace: namespace.into(),
            pods: Mutex::default(),
            access: access.clone(),
            guardian: guardian.clone(),
        };
        let list = this.get(&format!("--selector={selector}"))?;
        let pods = list["items"].as_array().filter(|pods| !pods.is_empty());
        for pod in pods.ok_or_else(|| format!("no pod in the namespace {namespace:?} has the labels {selector}"))? {
            this.adopt(pod, &Arc::new(PortBlock::reserve()?))?;
        }
        Ok(this)
    }

    fn kubectl(&self, words: &[&str]) -> Result<String> {
        execute(&[&["kubectl", "--namespace", &self.namespace], words].concat())
    }

    fn get(&self, which: &str) -> Result<Value> {
        let text = self.kubectl(&["get", "pods", "--output=json", which])?;
        serde_json::from_str(&text).map_err(|error| format!("kubectl get pods: {error}"))
    }

    fn adopt(&self, pod: &Value, ports: &Arc<PortBlock>) -> Result<()> {
        let name = pod["metadata"]["name"].as_str().unwrap_or_default().to_owned();
        let containers = pod["spec"]["containers"].as_array().into_iter().flatten();
        let declared = containers.filter_map(|container| container["ports"].as_array()).flatten();
        let number = |port: &Value| u16::try_from(port["containerPort"].as_u64()?).ok();
        let tcp = declared.clone().filter(|port| port["protocol"] != "UDP").filter_map(number);
        let forwarded: BTreeMap<u16, u16> = tcp.zip((0..PORTS_MAX).map(|index| ports.port(index))).collect();
        let api = declared.filter(|port| port["name"] == "api").find_map(|port| forwarded.get(&number(port)?));
        let api = api.ok_or_else(|| format!("pod {name} has no port named api"))?;

        let forwarder = self.forward(&name, &forwarded)?;
        let url = format!("{}://127.0.0.1:{api}", self.access.scheme());
        let mut node =
            match retry(FORWARD_TIMEOUT, || Node::discover(&url, &self.access, |port| forwarded.get(&port).copied())) {
                Ok(node) => node.labelled(&pod["metadata"]["labels"]),
                Err(error) => {
                    forwarder.stop();
                    return Err(format!("pod {name}, through kubectl port-forward: {error}"));
                }
            };
        node.namespace = Some(self.namespace.clone());
        node.urls.retain(|protocol, _| !matches!(protocol, Protocol::RtspUdp | Protocol::Webrtc | Protocol::Srt));
        let pod =
            Pod { name, uid: pod["metadata"]["uid"].clone(), node: Arc::new(node), forwarder, ports: ports.clone() };
        if let Some(before) = self.pods.lock().insert(pod.node.name.clone(), pod) {
            before.forwarder.stop();
        }
        Ok(())
    }

    fn forward(&self, pod: &str, ports: &BTreeMap<u16, u16>) -> Result<Forwarder> {
        let mut command = Command::new("kubectl");
        command.args(["--namespace", &self.namespace, "port-forward", "--address=127.0.0.1", &format!("pod/{pod}")]);
        command.args(ports.iter().map(|(own, local)| format!("{local}:{own}")));
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        let child = process::spawn_detached(&mut command).map_err(|error| format!("cannot run kubectl: {error}"))?;
        let held = self.guardian.hold(Undo::Kill(child.id()))?;
        Ok(Forwarder(child, held))
    }
}

impl Forwarder {
    fn stop(mut self) {
        let _ = self.0.kill();
        self.1.release();
        let _ = self.0.wait();
    }
}

impl Target for Pods {
    fn nodes(&self) -> Vec<Arc<Node>> {
        self.pods.lock().values().map(|pod| pod.node.clone()).collect()
    }

    /// Deletes the pod. Kubernetes recreates it as soon as it can, regardless of the fault's duration.
    fn interrupt(&self, node: &str, how: Interruption) -> Result<Option<Held>> {
        let name = self.pods.lock()[node].name.clone();
        let force: &[&str] = if how == Interruption::Kill { &["--grace-period=0", "--force"] } else { &[] };
        self.kubectl(&[&["delete", "pod", &name, "--wait=false"], force].concat()).map(|_| None)
    }

    fn restore(&self, node: &str, _: Interruption) -> Result<()> {
        let (name, uid, ports, forwarder) = {
            let pod = &self.pods.lock()[node];
            (pod.name.clone(), pod.uid.clone(), pod.ports.clone(), pod.forwarder.0.id())
        };
        retry(START_TIMEOUT, || {
            let pod = self.get(&name)?;
            if pod["metadata"]["uid"] == uid || pod["status"]["phase"] != "Running" {
                return Err(format!("pod {name} has not come back"));
            }
            // The new forwarder listens on the same ports.
            process::signal(forwarder, process::Signal::Kill);
            self.adopt(&pod, &ports)
        })
    }
}
