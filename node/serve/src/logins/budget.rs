//! Decides when a login that has been refused may be sent again. Pure.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use weft_proto::time::Now;

/// Hikvision and Dahua lock an address out after five wrong logins, and count them for half an hour.
const REFUSALS_MAX: usize = 4;
pub(super) const WINDOW: Duration = Duration::from_secs(31 * 60);

/// The seconds between attempts: for a login that has never worked, and for one that has, whose camera may be booting.
const PAUSES: [u64; 4] = [10, 60, 300, 600];
const PAUSES_AFTER_WORKING: [u64; 4] = [2, 10, 120, 600];

/// A server may refuse only some of its streams. Up to this many, another is tried as soon as the other nodes have heard.
const QUICK_TARGETS: usize = 3;
const QUICK_PAUSE: Duration = Duration::from_millis(250);

/// Refusals are remembered beyond the window, so that the pauses stay long and other targets get their turn.
pub(super) const MEMORY: Duration = Duration::from_secs(24 * 3600);
pub(super) const REMEMBERED_MAX: usize = 32;

/// A pattern can match any number of streams.
const WORKING_TARGETS_MAX: usize = 4096;

/// The recipient of a login. A camera may have other users for its control service than for its streams.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum LoginTarget {
    Stream(u64),
    Control(u64),
}

/// One wrong login that a host has seen, from any node.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct RefusedLogin {
    pub(super) id: u64,
    pub(super) target: LoginTarget,
    /// The target had accepted the login before.
    pub(super) had_worked: bool,
    /// It was a further request of the same attempt.
    pub(super) is_follow_up: bool,
    /// It was the keep-alive of a running stream.
    pub(super) is_keep_alive: bool,
    /// The login has worked since. The entry stays, so that other nodes learn that.
    pub(super) is_void: bool,
}

/// The history of one login at one host.
#[derive(Debug, Default)]
pub(super) struct LoginBudget {
    /// Oldest first.
    pub(super) refusals: Vec<(Now, RefusedLogin)>,
    working: BTreeSet<LoginTarget>,
    /// The streams of this node that are connected with this login.
    pub(super) sessions: usize,
    /// When the latest of them logged in.
    connected_at: Option<Now>,
}

impl LoginTarget {
    pub(super) const fn is_stream(self) -> bool {
        matches!(self, Self::Stream(_))
    }
}

impl LoginBudget {
    /// The earliest time for the next login; `None` if the budget does not apply.
    pub(super) fn due(&self, target: LoginTarget, is_follow_up: bool, now: Now) -> Option<Now> {
        let counted: Vec<_> = self.counted(now).collect();
        let (last_at, _) = counted.last()?;
        let own_attempts = counted.iter().filter(|(_, it)| it.target == target && !it.is_follow_up).count();
        let is_refused = self.is_refused(target, now);
        // Probably the password has been changed in the camera, so it is wrong for every stream.
        let is_revoked = counted.iter().any(|(_, it)| it.had_worked);
        let is_suspect = is_refused || is_revoked && target.is_stream();
        let is_exempt = if target.is_stream() { self.is_proven(now) } else { self.sessions > 0 && !is_refused };
        if is_exempt || self.has_worked(target) && !is_suspect {
            return None;
        }
        // While other streams play, the server may have closed only this one.
        let may_be_alone = target.is_stream() && is_refused && (!is_revoked || self.sessions > 0);

        let targets: BTreeSet<_> = counted.iter().map(|(_, it)| it.target).collect();
        let pause = if is_follow_up && own_attempts == 1 {
            Duration::ZERO
        } else if !is_suspect && targets.len() < QUICK_TARGETS {
            QUICK_PAUSE
        } else {
            let attempts = if is_revoked && is_suspect { counted.len() } else { own_attempts };
            let pauses = if is_revoked && !may_be_alone { PAUSES_AFTER_WORKING } else { PAUSES };
            Duration::from_secs(pauses[attempts.clamp(1, pauses.len()) - 1])
        };

        // Such a stream leaves the last login to one that has not been tried.
        let allowed = REFUSALS_MAX - usize::from(may_be_alone);
        let window_ends = counted.iter().rev().nth(allowed - 1).map(|(at, _)| at.after(WINDOW));
        window_ends.max(Some(last_at.after(pause)))
    }

    /// Adds a refusal of this node or of another. Returns whether it is void although its sender counts it.
    pub(super) fn add(&mut self, at: Now, refusal: RefusedLogin) -> bool {
        let is_outdated = self.sessions > 0 && self.connected_at > Some(at);
        let is_excused = is_outdated || !refusal.had_worked && self.is_proven(at);
        let mut is_void = refusal.is_void || is_excused && refusal.target.is_stream();
        if let Some((_, known)) = self.refusals.iter_mut().find(|(_, known)| known.id == refusal.id) {
            if is_void && !known.is_void && known.target.is_stream() {
                self.working.remove(&known.target);
            }
            is_void |= known.is_void;
            known.is_void = is_void;
        } else {
            if self.refusals.len() == REMEMBERED_MAX {
                self.refusals.remove(self.refusals.iter().position(|(_, it)| it.is_void).unwrap_or(0));
            }
            self.refusals.push((at, RefusedLogin { is_void, ..refusal }));
            self.refusals.sort_by_key(|(at, _)| *at);
        }
        is_void && !refusal.is_void
    }

    /// Notes that a target has accepted the login. Returns whether that has made any refusal void.
    pub(super) fn accept(&mut self, target: LoginTarget, now: Now) -> bool {
        let mut has_changed = false;
        for (_, refusal) in self.refusals.iter_mut().filter(|(_, it)| !it.is_void) {
            refusal.is_void = refusal.target == target || refusal.target.is_stream() && target.is_stream();
            if refusal.is_void {
                has_changed = true;
                // Further refusals of that target say nothing about the password.
                self.working.remove(&refusal.target);
            }
        }
        if self.working.len() < WORKING_TARGETS_MAX {
            self.working.insert(target);
        }
        if target.is_stream() {
            self.connected_at = Some(now);
        }
        has_changed
    }

    /// Whether running streams show that the login works. They outlive a change of the password, so they no longer do
    /// once a stream that has worked is refused.
    pub(super) fn is_proven(&self, now: Now) -> bool {
        self.sessions > 0 && !self.counted(now).any(|(_, it)| it.had_worked && it.target.is_stream())
    }

    pub(super) fn has_worked(&self, target: LoginTarget) -> bool {
        self.working.contains(&target)
    }

    pub(super) fn is_refused(&self, target: LoginTarget, now: Now) -> bool {
        self.counted(now).any(|(_, it)| it.target == target)
    }

    pub(super) fn counted(&self, now: Now) -> impl Iterator<Item = &(Now, RefusedLogin)> {
        self.refusals.iter().filter(move |(at, it)| !it.is_void && now.since(*at) < MEMORY)
    }
}
