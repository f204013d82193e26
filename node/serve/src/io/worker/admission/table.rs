//! Counts the connections of each port, and decides which are admitted and which make way. Does no I/O.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::net::IpAddr;

use tokio::task::AbortHandle;

use super::budget::DescriptorBudget;
use super::port::{AdmissionLimit, ClientPort, PortAudience};
use super::queues::{DropCandidate, LoginStage, StageQueues};
use crate::limits::{AUTH_WAITING_ADDRESS_MAX, AUTH_WAITING_NODE_MAX, CONNECTIONS_MAX};

/// The connections of a node.
#[derive(Debug, Default)]
pub(super) struct ConnectionTable {
    pub(super) budget: DescriptorBudget,
    /// The last limit that closed a connection of each port.
    pub(super) refusals: BTreeMap<ClientPort, AdmissionLimit>,
    next_id: u64,
    ports: BTreeMap<ClientPort, PortConnections>,
    half_open: HashMap<u64, HalfOpenConnection>,
    /// Dropped connections that their worker has not closed yet. They count for no port.
    closing: HashSet<u64>,
    /// Clients waiting for the authenticator. Each raises the half-open limits by one.
    waiting: AddressCounts,
}

#[derive(Debug, Default)]
struct PortConnections {
    /// Half-open and established connections.
    open: u64,
    half_open: StageQueues,
    by_address: HashMap<IpAddr, StageQueues>,
}

#[derive(Debug)]
struct HalfOpenConnection {
    port: ClientPort,
    address: IpAddr,
    stage: LoginStage,
    /// `None` until its task is spawned.
    task: Option<AbortHandle>,
}

#[derive(Debug, Default)]
struct AddressCounts {
    total: u32,
    by_address: HashMap<IpAddr, u32>,
}

impl ConnectionTable {
    /// Adds a connection and returns its id. At a limit it drops older half-open ones, or fails if none may go.
    pub(super) fn admit(
        &mut self,
        port: ClientPort,
        address: IpAddr,
        stage: LoginStage,
    ) -> Result<u64, AdmissionLimit> {
        let id = self.next_id;
        self.next_id += 1;
        // The newcomer counts from the start, so that a flood's own queue is the longest.
        self.ports.entry(port).or_default().open += 1;
        self.enqueue(id, HalfOpenConnection { port, address, stage, task: None });
        while let Some(limit) = self.exceeded_limit(port, address) {
            let Some(candidate) = self.candidate(port, limit) else {
                self.release(id, port);
                self.refusals.insert(port, limit);
                return Err(limit);
            };
            self.drop_connection(candidate.id, limit);
        }
        Ok(id)
    }

    /// Stores the means to drop a connection.
    pub(super) fn set_task(&mut self, id: u64, task: AbortHandle) {
        match self.half_open.get_mut(&id) {
            Some(connection) => connection.task = Some(task),
            // Another worker dropped it before it had a task.
            None if self.closing.contains(&id) => task.abort(),
            None => {}
        }
    }

    pub(super) fn set_stage(&mut self, id: u64, stage: LoginStage) {
        if let Some(connection) = self.dequeue(id) {
            self.enqueue(id, HalfOpenConnection { stage, ..connection });
        }
    }

    pub(super) fn establish(&mut self, id: u64) {
        self.dequeue(id);
    }

    /// Removes a connection that has ended.
    pub(super) fn release(&mut self, id: u64, port: ClientPort) {
        if !self.closing.remove(&id) {
            self.dequeue(id);
            self.ports.entry(port).or_default().open -= 1;
        }
    }

    /// Whether a port must wait for dropped connections to close, because they hold their share of the reserve.
    pub(super) fn must_pause(&self, port: ClientPort) -> bool {
        let open = self.ports.get(&port).map_or(0, |connections| connections.open);
        self.closing.len() as u64 >= self.budget.share() && self.beyond_reserve(port, open + 1) > 0
    }

    /// The descriptors that all connections hold.
    pub(super) fn descriptors(&self) -> u64 {
        let with_sockets = self.ports.iter().filter(|(port, _)| port.audience != PortAudience::Datagram);
        with_sockets.map(|(_, connections)| connections.open).sum::<u64>() + self.closing.len() as u64
    }

    /// Adds a client that waits for the authenticator, if the bounds allow it.
    pub(super) fn start_waiting(&mut self, address: IpAddr) -> bool {
        if self.waiting.total >= AUTH_WAITING_NODE_MAX || self.waiting.of(address) >= AUTH_WAITING_ADDRESS_MAX {
            return false;
        }
        // Each may open a connection to the endpoint. The first come out of the reserve, or nobody could log in to the
        // last places or to the API.
        let is_beyond_reserve = u64::from(self.waiting.total) >= self.budget.share();
        if is_beyond_reserve && self.budgeted_descriptors() >= self.budget.for_clients() {
            return false;
        }
        self.waiting.add(address);
        true
    }

    pub(super) fn stop_waiting(&mut self, address: IpAddr) {
        self.waiting.remove(address);
    }

    pub(super) const fn waiting(&self) -> u32 {
        self.waiting.total
    }

    /// The narrowest limit that the newest connection of `port` exceeds.
    fn exceeded_limit(&self, port: ClientPort, address: IpAddr) -> Option<AdmissionLimit> {
        let connections = self.ports.get(&port)?;
        let of_address = connections.by_address.get(&address).map_or(0, StageQueues::len);
        if of_address > (port.address_max() + self.waiting.of(address)) as usize {
            return Some(AdmissionLimit::Address(address));
        }
        if connections.half_open.len() > (port.half_open_max() + self.waiting.total) as usize {
            return Some(AdmissionLimit::HalfOpen);
        }
        if self.beyond_reserve(port, connections.open) == 0 {
            return None;
        }
        if port.audience != PortAudience::Datagram && self.budgeted_descriptors() > self.budget.for_clients() {
            return Some(AdmissionLimit::OpenFiles(self.budget.limit));
        }
        let all: u64 = self.budgeted_ports().map(|(_, count)| count).sum();
        (all > u64::from(CONNECTIONS_MAX)).then_some(AdmissionLimit::Connections)
    }

    /// The connection to drop for a newcomer at `port`.
    fn candidate(&self, port: ClientPort, limit: AdmissionLimit) -> Option<DropCandidate> {
        match limit {
            AdmissionLimit::Address(address) => self.ports[&port].by_address.get(&address)?.candidate(),
            AdmissionLimit::HalfOpen => self.ports[&port].half_open.candidate(),
            // All ports share these limits, so the flooded one pays, wherever the newcomer arrives.
            AdmissionLimit::OpenFiles(_) | AdmissionLimit::Connections => {
                self.budgeted_ports().filter_map(|(port, _)| self.ports[&port].half_open.candidate()).max()
            }
        }
    }

    /// The ports that have connections outside the reserve, and the number of those.
    fn budgeted_ports(&self) -> impl Iterator<Item = (ClientPort, u64)> {
        let counts = self.ports.iter().map(|(&port, connections)| (port, self.beyond_reserve(port, connections.open)));
        counts.filter(|&(_, count)| count > 0)
    }

    /// The descriptors that count against [`DescriptorBudget::for_clients`].
    fn budgeted_descriptors(&self) -> u64 {
        let with_sockets = self.budgeted_ports().filter(|(port, _)| port.audience != PortAudience::Datagram);
        let waiting = u64::from(self.waiting.total).saturating_sub(self.budget.share());
        with_sockets.map(|(_, count)| count).sum::<u64>() + waiting
    }

    /// How many of a port's `open` connections do not come out of the reserve.
    fn beyond_reserve(&self, port: ClientPort, open: u64) -> u64 {
        match port.audience {
            PortAudience::Operator => open.saturating_sub(self.budget.share()),
            PortAudience::Public | PortAudience::Datagram => open,
        }
    }

    fn drop_connection(&mut self, id: u64, limit: AdmissionLimit) {
        let connection = self.dequeue(id).expect("the queues hold only half-open connections");
        self.ports.entry(connection.port).or_default().open -= 1;
        self.closing.insert(id);
        self.refusals.insert(connection.port, limit);
        if let Some(task) = connection.task {
            // This only schedules the task. Its guard is dropped later, when the table is no longer locked.
            task.abort();
        }
    }

    fn enqueue(&mut self, id: u64, connection: HalfOpenConnection) {
        let connections = self.ports.entry(connection.port).or_default();
        connections.half_open.insert(id, connection.stage);
        connections.by_address.entry(connection.address).or_default().insert(id, connection.stage);
        self.half_open.insert(id, connection);
    }

    /// Returns `None` if the connection is established or dropped.
    fn dequeue(&mut self, id: u64) -> Option<HalfOpenConnection> {
        let connection = self.half_open.remove(&id)?;
        let connections = self.ports.entry(connection.port).or_default();
        connections.half_open.remove(id, connection.stage);
        let of_address = connections.by_address.entry(connection.address).or_default();
        of_address.remove(id, connection.stage);
        if of_address.len() == 0 {
            connections.by_address.remove(&connection.address);
        }
        Some(connection)
    }
}

impl AddressCounts {
    fn of(&self, address: IpAddr) -> u32 {
        self.by_address.get(&address).copied().unwrap_or(0)
    }

    fn add(&mut self, address: IpAddr) {
        self.total += 1;
        *self.by_address.entry(address).or_default() += 1;
    }

    fn remove(&mut self, address: IpAddr) {
        self.total -= 1;
        match self.of(address) {
            ..=1 => self.by_address.remove(&address),
            count => self.by_address.insert(address, count - 1),
        };
    }
}

#[cfg(test)]
mod tests;
