//! Books one session's traffic to its path, and sums the session up for its closing events.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;
use weft_proto::id::PathName;

use super::{PathAccount, SessionCounters, TrafficKind, UsageLedger};

/// The meter of one session. Dropping it books the rest.
#[derive(Debug)]
pub(crate) struct SessionMeter {
    ledger: Arc<UsageLedger>,
    /// As logs name it.
    pub(crate) protocol: &'static str,
    counters: Arc<SessionCounters>,
    begun: Instant,
    state: Mutex<MeterState>,
}

#[derive(Debug, Default)]
struct MeterState {
    /// The account for its bytes. It stays set after a role has ended, because the teardown still sends some.
    booking: Option<(Arc<PathAccount>, TrafficKind)>,
    /// The session's counters at the last booking.
    booked_inbound: u64,
    booked_outbound: u64,
    /// While it watches: up to when its time is booked.
    watched_until: Option<Instant>,
    /// The last request of a client that has no connection. Only that shows that it was still there.
    last_request: Option<Instant>,
    is_counted_elsewhere: bool,
    end: Option<String>,
}

impl UsageLedger {
    /// Opens the meter for a session with these counters.
    pub(crate) fn meter(self: &Arc<Self>, protocol: &'static str, counters: Arc<SessionCounters>) -> Arc<SessionMeter> {
        let state = Mutex::default();
        let meter = Arc::new(SessionMeter { ledger: self.clone(), protocol, counters, begun: Instant::now(), state });
        self.meters.lock().insert(Arc::as_ptr(&meter).addr(), Arc::downgrade(&meter));
        meter
    }
}

impl SessionMeter {
    /// Says what the session does from now on; `None` if it is idle or paused.
    pub(crate) fn set_activity(&self, activity: Option<(&PathName, TrafficKind)>) {
        let booking = activity.map(|(path, kind)| (self.ledger.account(path), kind));
        let mut state = self.state.lock();
        self.book(&mut state);
        state.watched_until = matches!(booking, Some((_, TrafficKind::Viewers))).then(Instant::now);
        if booking.is_some() {
            state.booking = booking;
            state.end = None;
        }
    }

    /// Notes a request of a viewer that polls.
    pub(crate) fn note_request(&self) {
        self.state.lock().last_request = Some(Instant::now());
    }

    /// Sets whether another session, here or on another node, counts the time of the same viewer.
    pub(crate) fn set_counted_elsewhere(&self, is_elsewhere: bool) {
        let mut state = self.state.lock();
        // The time since the last booking is when both nodes had the viewer without knowing it.
        state.is_counted_elsewhere |= is_elsewhere;
        self.book(&mut state);
        state.is_counted_elsewhere = is_elsewhere;
    }

    /// Notes why its activity ends.
    pub(crate) fn set_end(&self, reason: String) {
        self.state.lock().end = Some(reason);
    }

    /// Why its activity has ended, if that is known.
    pub(crate) fn end(&self) -> Option<String> {
        self.state.lock().end.clone()
    }

    /// The bytes that the session has received and sent.
    pub(crate) fn bytes(&self) -> (u64, u64) {
        (self.counters.inbound_bytes.load(Relaxed), self.counters.outbound_bytes.load(Relaxed))
    }

    /// How long the client has been there.
    pub(crate) fn age(&self) -> Duration {
        self.state.lock().last_seen() - self.begun
    }

    pub(super) fn collect(&self) {
        self.book(&mut self.state.lock());
    }

    fn book(&self, state: &mut MeterState) {
        let seen = state.last_seen();
        let Some((account, kind)) = &state.booking else { return };
        let (inbound, outbound) = self.bytes();
        // The other direction has only requests and acknowledgements.
        let bytes = match kind {
            TrafficKind::Inbound => inbound - state.booked_inbound,
            _ => outbound - state.booked_outbound,
        };
        account.add(*kind, bytes);
        state.booked_inbound = inbound;
        state.booked_outbound = outbound;
        if let Some(until) = &mut state.watched_until {
            let time = seen.saturating_duration_since(*until);
            *until += time;
            // A WebRTC client that cannot connect is a reader too, until it times out.
            if !state.is_counted_elsewhere && outbound > 0 {
                account.add_viewing(time);
            }
        }
    }
}

impl MeterState {
    fn last_seen(&self) -> Instant {
        self.last_request.unwrap_or_else(Instant::now)
    }
}

impl Drop for SessionMeter {
    fn drop(&mut self) {
        self.collect();
        self.ledger.meters.lock().remove(&std::ptr::from_ref(self).addr());
    }
}
