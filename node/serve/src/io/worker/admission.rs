//! Admission control: limits on unauthenticated connections and on the total.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicUsize, Ordering};

use parking_lot::Mutex;
use weft_proto::time::Now;

use crate::limits::{
    AUTH_WAITING_ADDRESS_MAX, AUTH_WAITING_NODE_MAX, CONNECTIONS_MAX, HALF_OPEN_ADDRESS_MAX, HALF_OPEN_NODE_MAX,
    PARTIAL_UNIT_BYTES, PARTIAL_UNIT_SHARED_BYTES_MAX, PARTIAL_UNIT_TIMEOUT,
};

/// Counts the connections of a node.
#[derive(Debug, Default)]
pub struct Admission {
    /// Replaces [`HALF_OPEN_ADDRESS_MAX`].
    address_max: Option<u32>,
    half_open: Mutex<AddressCounts>,
    /// Clients waiting for the authenticator. Each raises the half-open limit by one. Locked after `half_open`.
    waiting: Mutex<AddressCounts>,
    all: AtomicU32,
    /// Bytes of incomplete frames that publishers hold beyond their individual allowances.
    incomplete: AtomicUsize,
}

#[derive(Debug, Default)]
struct AddressCounts {
    total: u32,
    by_address: HashMap<IpAddr, u32>,
}

/// An admitted connection; counts until dropped.
#[derive(Debug)]
pub struct AdmissionGuard {
    admission: Arc<Admission>,
    /// The client's address, while the connection is half open.
    half_open: Option<IpAddr>,
    /// This connection's share of [`Admission::incomplete`], and when it first needed one.
    incomplete: (usize, Option<Now>),
}

/// A slot for a client that is waiting for the authenticator; released on drop.
#[derive(Debug)]
pub struct WaitGuard {
    admission: Arc<Admission>,
    address: IpAddr,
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

impl Admission {
    /// Allows another number of half-open connections per address.
    pub fn with_address_max(address_max: u32) -> Self {
        Self { address_max: Some(address_max), ..Self::default() }
    }

    /// Admits a new, unauthenticated connection if the limits allow it.
    pub fn admit(self: &Arc<Self>, address: IpAddr) -> Option<AdmissionGuard> {
        let mut half_open = self.half_open.lock();
        let waiting = self.waiting.lock();
        let full = half_open.total >= HALF_OPEN_NODE_MAX + waiting.total
            || half_open.of(address) >= self.address_max.unwrap_or(HALF_OPEN_ADDRESS_MAX) + waiting.of(address)
            || self.all.load(Ordering::Relaxed) >= CONNECTIONS_MAX;
        if full {
            return None;
        }
        half_open.add(address);
        self.all.fetch_add(1, Ordering::Relaxed);
        Some(AdmissionGuard { admission: self.clone(), half_open: Some(address), incomplete: (0, None) })
    }

    /// Lets a client wait for a slow decision, if the bounds allow it.
    pub fn wait(self: &Arc<Self>, address: IpAddr) -> Option<WaitGuard> {
        let mut waiting = self.waiting.lock();
        if waiting.total >= AUTH_WAITING_NODE_MAX || waiting.of(address) >= AUTH_WAITING_ADDRESS_MAX {
            return None;
        }
        waiting.add(address);
        Some(WaitGuard { admission: self.clone(), address })
    }

    /// Number of waiting clients.
    pub fn waiting(&self) -> u32 {
        self.waiting.lock().total
    }
}

impl Drop for WaitGuard {
    fn drop(&mut self) {
        self.admission.waiting.lock().remove(self.address);
    }
}

impl AdmissionGuard {
    /// The connection got past handshake and authentication: it no longer counts against its address.
    pub fn establish(&mut self) {
        if let Some(address) = self.half_open.take() {
            self.admission.half_open.lock().remove(address);
        }
    }

    /// Accounts for the bytes of incomplete frames that this connection buffers. Returns whether it may keep reading.
    /// This stops clients from exhausting memory with frames that they never complete.
    pub fn hold(&mut self, bytes: usize, now: impl FnOnce() -> Now) -> bool {
        let (held, since) = &mut self.incomplete;
        let wanted = bytes.saturating_sub(PARTIAL_UNIT_BYTES);
        if wanted <= *held {
            // All workers share the counter, so avoid writing to it for readers, which hold nothing.
            if wanted < *held {
                self.admission.incomplete.fetch_sub(*held - wanted, Ordering::Relaxed);
            }
            *held = wanted;
            *since = since.filter(|_| wanted > 0);
            return true;
        }
        since.get_or_insert_with(now);
        let more = wanted - *held;
        if self.admission.incomplete.fetch_add(more, Ordering::Relaxed) + more > PARTIAL_UNIT_SHARED_BYTES_MAX {
            self.admission.incomplete.fetch_sub(more, Ordering::Relaxed);
            return false;
        }
        *held = wanted;
        true
    }

    /// Whether a large frame has been incomplete for too long.
    pub(crate) fn is_overdue(&self, now: Now) -> bool {
        self.incomplete.1.is_some_and(|since| now.since(since) > PARTIAL_UNIT_TIMEOUT)
    }
}

impl Drop for AdmissionGuard {
    fn drop(&mut self) {
        self.establish();
        self.admission.incomplete.fetch_sub(self.incomplete.0, Ordering::Relaxed);
        self.admission.all.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn incomplete_frames_are_bounded() {
        let admission = Arc::new(Admission::default());
        let admit = || admission.admit("10.0.0.1".parse().unwrap()).unwrap();
        let (mut greedy, mut modest) = (admit(), admit());
        let at = |seconds: u64| Now::from_micros(seconds * 1_000_000);
        assert!(greedy.hold(PARTIAL_UNIT_SHARED_BYTES_MAX, || at(1)));
        assert!(modest.hold(PARTIAL_UNIT_BYTES, || at(1)), "each has its own allowance");
        assert!(!modest.hold(PARTIAL_UNIT_BYTES + (1 << 20), || at(2)), "the rest is shared");
        assert!(!greedy.is_overdue(at(2)));
        assert!(greedy.is_overdue(at(30)));
        drop(greedy);
        assert!(modest.hold(PARTIAL_UNIT_BYTES + (1 << 20), || at(3)));
        assert!(modest.hold(0, || at(4)) && !modest.is_overdue(at(90)), "the frame was completed");
        assert_eq!(admission.incomplete.load(Ordering::Relaxed), 0);
    }

    #[test]
    fn waiting_clients_have_separate_limits() {
        let admission = Arc::new(Admission::default());
        let host = |number: u32| IpAddr::from(number.to_be_bytes());
        let wait = |address| admission.admit(address).zip(admission.wait(address));
        let mut held: Vec<_> = std::iter::from_fn(|| wait(host(0))).collect();
        assert_eq!(admission.waiting(), AUTH_WAITING_ADDRESS_MAX);
        held.extend((1..).map_while(|number| wait(host(number))));
        assert_eq!(admission.waiting(), AUTH_WAITING_NODE_MAX);
        let others: Vec<_> = std::iter::from_fn(|| admission.admit(host(0))).collect();
        assert_eq!(others.len() as u32, HALF_OPEN_ADDRESS_MAX);
        drop(held);
        assert!(admission.waiting.lock().by_address.is_empty());
    }

    #[test]
    fn one_address_cannot_starve_others() {
        let admission = Arc::new(Admission::default());
        let (greedy, other) = ("10.0.0.1".parse().unwrap(), "10.0.0.2".parse().unwrap());
        let mut held: Vec<AdmissionGuard> =
            (0..HALF_OPEN_ADDRESS_MAX).filter_map(|_| admission.admit(greedy)).collect();
        assert_eq!(held.len() as u32, HALF_OPEN_ADDRESS_MAX);
        assert!(admission.admit(greedy).is_none());
        assert!(admission.admit(other).is_some());
        held[0].establish();
        held.push(admission.admit(greedy).unwrap());
        drop(held);
        assert_eq!(admission.half_open.lock().total, 0);
        assert_eq!(admission.all.load(Ordering::Relaxed), 0);
    }
}
