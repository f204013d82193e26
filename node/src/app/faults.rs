//! Translates between the API's faults and the fault injectors.

use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use weft_admin::api::{
    Direction, FaultBandwidth, FaultBursts, FaultError, FaultKind, FaultRequest, FaultSource, FaultView, Plane,
};
use weft_cluster::membership::Cluster;
use weft_cluster::mesh::faults::{
    Bandwidth, BurstLoss, Fault, FaultDirection, FaultLease, FaultRefused, FaultTarget, Faults,
};
use weft_cluster::ownership::{NodeId, State};
use weft_cluster::{Clock, DiskFault, DiskFaultLease, DiskFaults};

/// The faults of this node.
pub(super) struct NodeFaults {
    /// Faults between nodes.
    faults: Faults,
    /// Faults between this node and its WebRTC clients.
    clients: Faults,
    disk: DiskFaults,
    cluster: Cluster,
    clock: Clock,
}

impl NodeFaults {
    pub(super) const fn new(faults: Faults, clients: Faults, disk: DiskFaults, cluster: Cluster, clock: Clock) -> Self {
        Self { faults, clients, disk, cluster, clock }
    }

    fn view(&self, plane: Plane, id: u64, lease: &FaultLease) -> FaultView {
        FaultView {
            id: id + first(plane),
            peer: match lease.target {
                FaultTarget::Everyone => "*".to_owned(),
                FaultTarget::Node(node) => node.to_string(),
                FaultTarget::Host(host) => host.to_string(),
                FaultTarget::Socket(address) => address.to_string(),
            },
            direction: match lease.direction {
                Some(FaultDirection::In) => Direction::In,
                Some(FaultDirection::Out) => Direction::Out,
                None => Direction::Both,
            },
            plane,
            kind: kind(&lease.fault),
            seed: lease.seed.to_string(),
            remaining_seconds: lease.until.since(self.clock.now()).as_secs_f64(),
            affected: lease.affected,
        }
    }

    fn put(&self, (target, fault, request): &(FaultTarget, Fault, FaultRequest)) -> Result<u64, FaultError> {
        let direction = match request.direction {
            Direction::In => Some(FaultDirection::In),
            Direction::Out => Some(FaultDirection::Out),
            Direction::Both => None,
        };
        let lasts = time("durationSeconds", request.duration_seconds)?;
        let seed = request.seed.unwrap_or_else(|| uuid::Uuid::new_v4().as_u64_pair().1);
        let on_disk =
            DiskFault { delay: fault.delay, full: request.kind.disk_full, sync_fails: request.kind.sync_fails };
        check_plane(request)?;
        let added = match request.plane {
            Plane::Control => self.faults.add(*target, direction, fault.clone(), seed, lasts),
            Plane::Clients => self.clients.add(*target, direction, fault.clone(), seed, lasts),
            Plane::Disk => self.disk.add(on_disk, seed, lasts),
        };
        Ok(added.map_err(refused)? + first(request.plane))
    }
}

impl FaultSource for NodeFaults {
    fn list(&self) -> Vec<FaultView> {
        let of = |plane, table: &Faults| table.list().into_iter().map(move |(id, lease)| self.view(plane, id, &lease));
        let on_disk = self.disk.list().into_iter().map(|(id, lease)| disk_view(id, &lease));
        of(Plane::Control, &self.faults).chain(of(Plane::Clients, &self.clients)).chain(on_disk).collect()
    }

    fn add(&self, requests: Vec<FaultRequest>) -> Result<Vec<FaultView>, FaultError> {
        let requests: Vec<_> = {
            let state = self.cluster.state().read();
            let known = |request: FaultRequest| Ok((target(&state, &request.peer)?, fault(&request.kind)?, request));
            requests.into_iter().map(known).collect::<Result<_, FaultError>>()?
        };
        let mut added = Vec::new();
        for request in &requests {
            match self.put(request) {
                Ok(id) => added.push(id),
                Err(error) => {
                    // Roll back the others. Removal fails only if a fault has already expired, which is fine.
                    for id in added {
                        let _ = self.remove(id);
                    }
                    return Err(error);
                }
            }
        }
        Ok(self.list().into_iter().filter(|fault| added.contains(&fault.id)).collect())
    }

    fn remove(&self, id: u64) -> Result<(), FaultError> {
        let removed = match (id.checked_sub(first(Plane::Disk)), id.checked_sub(first(Plane::Clients))) {
            (Some(number), _) => self.disk.remove(number),
            (None, Some(number)) => self.clients.remove(number),
            (None, None) => self.faults.remove(id),
        };
        removed.map_err(refused)
    }

    fn clear(&self) {
        self.faults.clear();
        self.clients.clear();
        self.disk.clear();
    }
}

/// Refuses a fault that would have no effect on its plane, so that the caller does not assume it was injected.
fn check_plane(FaultRequest { peer, plane, kind, .. }: &FaultRequest) -> Result<(), FaultError> {
    let others = FaultKind { delay_ms: 0.0, disk_full: false, sync_fails: false, ..*kind };
    let problem = match plane {
        Plane::Disk if peer != "*" || others != FaultKind::default() => {
            "the disk plane takes only delayMs, diskFull and syncFails, with the peer *"
        }
        Plane::Control | Plane::Clients if kind.disk_full || kind.sync_fails => {
            "diskFull and syncFails need the disk plane"
        }
        Plane::Clients if kind.reset => "reset needs the control plane",
        _ => return Ok(()),
    };
    Err(FaultError::BadRequest(problem.into()))
}

fn disk_view(id: u64, lease: &DiskFaultLease) -> FaultView {
    let DiskFault { delay, full, sync_fails } = lease.fault;
    FaultView {
        id: id + first(Plane::Disk),
        peer: "*".into(),
        direction: Direction::Both,
        plane: Plane::Disk,
        kind: FaultKind { delay_ms: delay.as_secs_f64() * 1e3, disk_full: full, sync_fails, ..FaultKind::default() },
        seed: lease.tag.to_string(),
        remaining_seconds: lease.until.saturating_duration_since(Instant::now()).as_secs_f64(),
        affected: lease.affected,
    }
}

/// The offset added to a plane's fault ids, which makes them unique across planes.
const fn first(plane: Plane) -> u64 {
    match plane {
        Plane::Control => 0,
        Plane::Clients => 1 << 32,
        Plane::Disk => 2 << 32,
    }
}

fn refused(error: FaultRefused) -> FaultError {
    let message = error.to_string();
    match error {
        FaultRefused::TooMany => FaultError::Conflict(message),
        FaultRefused::Unknown => FaultError::NotFound(message),
        _ => FaultError::BadRequest(message),
    }
}

fn target(state: &State, peer: &str) -> Result<FaultTarget, FaultError> {
    if peer == "*" {
        return Ok(FaultTarget::Everyone);
    }
    let known = state.members().iter();
    let named: Vec<NodeId> = known
        .filter(|(node, member)| node.to_string() == peer || member.facts.name == peer)
        .map(|(node, _)| node)
        .collect();
    match named.as_slice() {
        [node] => Ok(FaultTarget::Node(*node)),
        [] => {
            let address = peer.parse::<SocketAddr>().map(FaultTarget::Socket);
            let target = address.or_else(|_| peer.parse::<IpAddr>().map(FaultTarget::Host));
            target.map_err(|_| FaultError::NotFound(format!("{peer:?} is neither a node nor an address")))
        }
        _ => Err(FaultError::Conflict(format!("several nodes are called {peer}; name one by its id"))),
    }
}

fn time(name: &str, seconds: f64) -> Result<Duration, FaultError> {
    Duration::try_from_secs_f64(seconds).map_err(|error| FaultError::BadRequest(format!("{name}: {error}")))
}

fn fault(kind: &FaultKind) -> Result<Fault, FaultError> {
    let millis = |name, value: f64| time(name, value / 1e3);
    let FaultKind { partition, jitter_correlation, loss, loss_correlation, duplicate, reorder, corrupt, .. } = *kind;
    Ok(Fault {
        partition,
        reset: kind.reset,
        delay: millis("delayMs", kind.delay_ms)?,
        jitter: millis("jitterMs", kind.jitter_ms)?,
        jitter_correlation,
        loss,
        loss_correlation,
        bursts: kind.bursts.map(|FaultBursts { begin, end, loss }| BurstLoss { begin, end, loss }),
        duplicate,
        reorder,
        reorder_by: millis("reorderByMs", kind.reorder_by_ms)?,
        corrupt,
        bandwidth: kind
            .bandwidth
            .map(|FaultBandwidth { bits_per_second, queue_bytes }| Bandwidth { bits_per_second, queue_bytes }),
    })
}

fn kind(fault: &Fault) -> FaultKind {
    let millis = |time: Duration| time.as_secs_f64() * 1e3;
    let Fault { partition, jitter_correlation, loss, loss_correlation, duplicate, reorder, corrupt, .. } = *fault;
    FaultKind {
        partition,
        reset: fault.reset,
        disk_full: false,
        sync_fails: false,
        delay_ms: millis(fault.delay),
        jitter_ms: millis(fault.jitter),
        jitter_correlation,
        loss,
        loss_correlation,
        bursts: fault.bursts.map(|BurstLoss { begin, end, loss }| FaultBursts { begin, end, loss }),
        duplicate,
        reorder,
        reorder_by_ms: millis(fault.reorder_by),
        corrupt,
        bandwidth: fault
            .bandwidth
            .map(|Bandwidth { bits_per_second, queue_bytes }| FaultBandwidth { bits_per_second, queue_bytes }),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use weft_cluster::mesh::faults::{Bandwidth, BurstLoss, Fault};

    use super::{fault, kind};
    use weft_admin::api::{FaultError, FaultKind};

    #[test]
    fn fault_conversion_round_trips() {
        let all = Fault {
            partition: true,
            reset: true,
            delay: Duration::from_millis(20),
            jitter: Duration::from_micros(1500),
            jitter_correlation: 0.25,
            loss: 0.1,
            loss_correlation: 0.2,
            bursts: Some(BurstLoss { begin: 0.01, end: 0.2, loss: 1.0 }),
            duplicate: 0.3,
            reorder: 0.4,
            reorder_by: Duration::from_millis(7),
            corrupt: 0.5,
            bandwidth: Some(Bandwidth { bits_per_second: 1_000_000, queue_bytes: 64_000 }),
        };
        assert_eq!(fault(&kind(&all)), Ok(all));
        assert_eq!(fault(&FaultKind::default()), Ok(Fault::default()));
    }

    #[test]
    fn invalid_durations_are_rejected() {
        for delay_ms in [-1.0, f64::NAN, f64::INFINITY] {
            let refused = fault(&FaultKind { delay_ms, ..FaultKind::default() });
            assert!(matches!(refused, Err(FaultError::BadRequest(error)) if error.starts_with("delayMs")));
        }
    }
}
