//! A client's handle to the budget of its login.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::OwnedMutexGuard;
use tokio::time::{Instant, sleep, timeout};
use url::{Position, Url};
use uuid::Uuid;
use weft_proto::id::PathName;

use super::budget::{LoginTarget, RefusedLogin};
use super::ledger::{LoginEntry, LoginLedger, login_id, stable_hash};

/// Refusals come quickly. A server that takes longer for one stream must not hold up the others.
const TURN_TIMEOUT: Duration = Duration::from_secs(3);

/// A pause up to this long is waited for, instead of failing the attempt.
const BRIEF_PAUSE: Duration = Duration::from_millis(300);

const KEEP_ALIVE_GAP: Duration = Duration::from_millis(200);

const REFUSED_ELSEWHERE: &str = "wrong user or password: the host has refused this login for another path or node";

/// The purpose of a login.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LoginUse {
    /// The stream at the URL. If it has never worked, its refusals do not count while another stream plays.
    Stream,
    /// A service at the URL's port. Its refusals always count, because a stream outlives a change of the password.
    Control,
}

/// One use of a login.
#[derive(Clone, Debug)]
pub struct LoginAccount {
    ledger: Arc<LoginLedger>,
    entry: Arc<LoginEntry>,
    target: LoginTarget,
    path: PathName,
}

/// A login has been refused, and is not sent for some time.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub struct LoginHold {
    /// The message of the refusal.
    pub reason: String,
    /// The time until the next attempt; zero if the budget does not apply.
    pub wait: Duration,
}

/// Allows one login. Tell the account its result before dropping this.
#[derive(Debug)]
pub struct LoginPermit {
    _turn: Option<OwnedMutexGuard<()>>,
}

/// Counts a stream as working with its login, until it is dropped.
#[derive(Debug)]
pub struct LoginSession(Arc<LoginEntry>);

impl LoginAccount {
    /// Returns `None` for a URL without a login.
    pub fn of(path: &PathName, url: &Url, purpose: LoginUse) -> Option<Self> {
        let has_login = !url.username().is_empty() || url.password().is_some();
        has_login.then(|| Self::in_ledger(LoginLedger::of_process(), path, url, purpose))
    }

    pub(super) fn in_ledger(ledger: &Arc<LoginLedger>, path: &PathName, url: &Url, purpose: LoginUse) -> Self {
        let target = match purpose {
            LoginUse::Stream => LoginTarget::Stream(stable_hash(&url[Position::AfterHost..])),
            LoginUse::Control => {
                LoginTarget::Control(stable_hash(&format!("{} {}", url.scheme(), url.port().unwrap_or(0))))
            }
        };
        Self { ledger: ledger.clone(), entry: ledger.entry(login_id(url)), target, path: path.original() }
    }

    /// Fails if it is not worth connecting, because the login must not be sent soon.
    pub fn check(&self) -> Result<(), LoginHold> {
        self.brief_pause(false).map(drop)
    }

    /// Waits for the result of a login that is on its way, and then decides. A follow-up is another form of a login
    /// that has just been refused.
    pub async fn permit(&self, is_follow_up: bool) -> Result<LoginPermit, LoginHold> {
        let mut turn = None;
        while turn.is_none() && !self.is_trusted() {
            turn = timeout(TURN_TIMEOUT, self.entry.turn.clone().lock_owned()).await.ok();
            if self.is_clean() {
                break;
            }
        }
        if self.is_trusted() {
            turn = None;
        }
        loop {
            match self.brief_pause(is_follow_up)? {
                Duration::ZERO => return Ok(LoginPermit { _turn: turn }),
                pause => sleep(pause).await,
            }
        }
    }

    /// Whether the last login for this use was refused, on any node.
    pub fn is_refused(&self) -> bool {
        self.entry.state.lock().budget.is_refused(self.target, self.ledger.now())
    }

    /// Whether no refusal of this login counts, for any use.
    pub fn is_clean(&self) -> bool {
        self.entry.state.lock().budget.counted(self.ledger.now()).next().is_none()
    }

    /// Notes that the login has worked. For a stream, it returns the session to keep while that is connected.
    pub fn accepted(&self) -> Option<LoginSession> {
        let mut state = self.entry.state.lock();
        if state.budget.accept(self.target, self.ledger.now()) {
            self.ledger.announce(&mut state);
        }
        self.target.is_stream().then(|| {
            state.budget.sessions += 1;
            LoginSession(self.entry.clone())
        })
    }

    /// Counts a refusal.
    pub fn refused(&self, reason: String, is_follow_up: bool) -> LoginHold {
        self.count(reason, is_follow_up, false)
    }

    /// Counts a refused keep-alive, for which the password was sent this often.
    pub fn keep_alive_refused(&self, reason: &str, logins: u32) {
        for login in 0..logins {
            self.count(reason.to_owned(), login > 0, true);
        }
    }

    /// Whether the host has refused a keep-alive, so that those of its other streams must go without the password.
    pub fn refuses_keep_alives(&self) -> bool {
        self.entry.state.lock().budget.counted(self.ledger.now()).any(|(_, it)| it.is_keep_alive)
    }

    /// Chooses the time of a keep-alive that is due at `wanted`, so that the host has answered that of another stream.
    pub fn schedule_keep_alive(&self, wanted: Instant) -> Instant {
        let latest = wanted + wanted.saturating_duration_since(Instant::now()) / 2;
        let last = &mut self.entry.state.lock().last_keep_alive;
        let free = last.map_or(wanted, |last| wanted.max(last + KEEP_ALIVE_GAP));
        if free > latest { wanted } else { *last.insert(free) }
    }

    fn count(&self, reason: String, is_follow_up: bool, is_keep_alive: bool) -> LoginHold {
        let now = self.ledger.now();
        let mut guard = self.entry.state.lock();
        let state = &mut *guard;
        let had_worked = state.budget.has_worked(self.target);
        let id = Uuid::new_v4().as_u64_pair().1;
        let refusal = RefusedLogin { id, target: self.target, had_worked, is_follow_up, is_keep_alive, is_void: false };
        let is_void = state.budget.add(now, refusal);
        state.reasons.insert(self.target, reason.clone());
        state.reasons.retain(|target, _| state.budget.is_refused(*target, now));
        if !is_void {
            state.path = self.path.to_string();
            self.ledger.announce(state);
        }
        drop(guard);
        LoginHold { reason, wait: self.wait(false) }
    }

    /// Whether the login is known to work, so that several may be on their way.
    fn is_trusted(&self) -> bool {
        let budget = &self.entry.state.lock().budget;
        match self.target {
            LoginTarget::Stream(_) => budget.is_proven(self.ledger.now()),
            target => budget.has_worked(target) && !budget.is_refused(target, self.ledger.now()),
        }
    }

    fn wait(&self, is_follow_up: bool) -> Duration {
        let now = self.ledger.now();
        let stagger = if is_follow_up { Duration::ZERO } else { *self.ledger.stagger.lock() };
        let due = self.entry.state.lock().budget.due(self.target, is_follow_up, now);
        due.map_or(Duration::ZERO, |due| due.after(stagger).since(now))
    }

    fn brief_pause(&self, is_follow_up: bool) -> Result<Duration, LoginHold> {
        let wait = self.wait(is_follow_up);
        if wait <= BRIEF_PAUSE {
            return Ok(wait);
        }
        let reasons = &self.entry.state.lock().reasons;
        let reason = reasons.get(&self.target).or_else(|| reasons.values().next());
        Err(LoginHold { reason: reason.map_or(REFUSED_ELSEWHERE, String::as_str).to_owned(), wait })
    }
}

impl Drop for LoginSession {
    fn drop(&mut self) {
        self.0.state.lock().budget.sessions -= 1;
    }
}
