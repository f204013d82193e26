//! The state machine of one path: publishers, standbys, readers and demand. Pure: events in, commands out.

mod messages;

use std::net::IpAddr;
use std::num::NonZeroUsize;
use std::time::Duration;

use weft_proto::time::Now;

pub use self::messages::{Command, Event, ReaderRefusal};
use super::standbys::{LocalStandby, Standbys};
use crate::limits::READERS_PER_PATH_MAX;

/// Identifies a publisher or reader on this node. Never reused within a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SessionId(pub u64);

/// The configured lifecycle settings of a path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PathSettings {
    /// Maximum number of concurrent readers; 0 for no limit.
    pub max_readers: usize,
    /// A second publisher takes over; otherwise it is refused.
    pub override_publisher: bool,
    /// How long readers are kept without a publisher.
    pub reader_hold: Duration,
    /// A second publisher becomes a standby instead of taking over or being refused.
    pub standby: bool,
    /// A publisher with a better rank gets the path back after a failover.
    pub standby_return: bool,
    /// Set if the publisher is started on demand.
    pub on_demand: Option<OnDemand>,
    /// Other programmes, usually advertisements, are spliced in, so a codec that disappears is expected to return.
    pub has_cuts: bool,
}

/// Timeouts of a path whose publisher is started on demand.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OnDemand {
    /// How long readers wait for the publisher.
    pub start_timeout: Duration,
    /// How long the publisher is kept after the last reader.
    pub close_after: Duration,
}

impl Default for PathSettings {
    fn default() -> Self {
        Self {
            max_readers: 0,
            override_publisher: true,
            reader_hold: Duration::from_secs(10),
            standby: false,
            standby_return: false,
            on_demand: None,
            has_cuts: false,
        }
    }
}

/// A publisher's identity, used to recognise it when it reconnects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The authenticated user; empty if anonymous.
    pub user: String,
    /// The client's address.
    pub address: Option<IpAddr>,
}

/// The purpose of a reader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReaderRole {
    /// A client that plays the stream. It counts towards `maxReaders`, is listed, and creates demand.
    Viewer,
    /// A viewer of a path with renditions. It creates demand here, but counts for the path that it requested.
    Seated,
    /// Another node that relays the path to its own readers. It creates demand, does not count towards `maxReaders`,
    /// and is listed separately.
    Relay,
    /// A client that queries the tracks and may play later. It only creates demand.
    Asking,
    /// A reader inside the node, such as a shared muxer or a recorder. It is not counted and creates no demand, but is
    /// held with the other readers when the publisher leaves.
    Internal,
}

impl ReaderRole {
    /// Whether the reader is a client that plays the stream.
    pub(crate) const fn is_viewer(self) -> bool {
        matches!(self, Self::Viewer | Self::Seated)
    }
}

/// A publisher that has been silent this long can be replaced by its own reconnect, even without `overridePublisher`.
const HALF_OPEN_AFTER: Duration = Duration::from_secs(1);

impl PathSettings {
    /// Whether a new publisher may replace one that has been silent for `silent_for`. With `overridePublisher` any
    /// publisher may; otherwise only the same one reconnecting.
    pub(crate) fn may_replace(&self, present: &Identity, newcomer: &Identity, silent_for: Duration) -> bool {
        self.override_publisher || present == newcomer && silent_for >= HALF_OPEN_AFTER
    }
}

/// The state machine of one path.
#[derive(Clone, Debug)]
pub struct Core {
    pub(super) settings: PathSettings,
    pub(super) publisher: Option<LocalStandby>,
    pub(super) standbys: Standbys,
    /// The publisher is a relay from another node.
    pub(super) relayed: bool,
    viewers: Vec<SessionId>,
    /// Relays to other nodes, and readers with [`ReaderRole::Asking`] or [`ReaderRole::Seated`].
    relays: Vec<SessionId>,
    internal: Vec<SessionId>,
    /// Viewers and relays that wait for a publisher.
    waiting: Vec<(SessionId, ReaderRole)>,
    timer: Option<(Now, TimerKind)>,
    demanded: bool,
}

/// How long readers wait for a relay to start: three attempts of one second each. It usually takes one round trip.
const RELAY_START: Duration = Duration::from_secs(3);

/// How long a relay is kept after its last reader, because viewers that switch channels often come back.
const RELAY_GRACE: Duration = Duration::from_secs(10);

/// How long internal readers are held when a path has neither viewers nor a publisher. A longer hold would serve stale
/// media to the next viewer. The delay lets other nodes fetch the end of the stream.
const UNWATCHED_HOLD: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum TimerKind {
    /// Ends the readers that are held without a publisher.
    Hold,
    /// Refuses the waiting readers.
    Start,
    /// Stops the on-demand publisher or relay.
    Idle,
}

impl Core {
    /// Creates the state of an unused path.
    pub const fn new(settings: PathSettings) -> Self {
        Self {
            settings,
            publisher: None,
            standbys: Standbys::new(),
            relayed: false,
            viewers: Vec::new(),
            relays: Vec::new(),
            internal: Vec::new(),
            waiting: Vec::new(),
            timer: None,
            demanded: false,
        }
    }

    /// Rebuilds the state from the registry's records after the actor was lost.
    pub(super) fn rebuild(
        settings: PathSettings,
        publisher: Option<LocalStandby>,
        standbys: Standbys,
        relayed: bool,
        readers: impl IntoIterator<Item = (SessionId, ReaderRole)>,
        now: Now,
    ) -> (Self, Vec<Command>) {
        let demanded = relayed || settings.on_demand.is_some() && publisher.is_some();
        let mut core = Self { publisher, standbys, relayed, demanded, ..Self::new(settings) };
        readers.into_iter().for_each(|(id, role)| core.attach(id, role));
        let mut commands = Vec::new();
        if core.publisher.is_none() {
            core.without_publisher(now, &mut commands);
        }
        (core, commands)
    }

    /// The active publisher.
    pub fn publisher(&self) -> Option<SessionId> {
        self.publisher.as_ref().map(|publisher| publisher.id)
    }

    /// Handles an event and returns the commands to execute.
    pub fn handle(&mut self, event: Event, now: Now) -> Vec<Command> {
        let mut commands = Vec::new();
        match event {
            Event::Publish { id, identity, silent_for } => {
                self.publish(id, identity, silent_for, &mut commands);
                self.linger(now, &mut commands);
            }
            Event::StandBy { id, identity, rank, owned } => {
                self.stand_by(LocalStandby { id, identity, rank }, owned, &mut commands);
            }
            Event::Ready(ready) => self.standbys.set_ready(ready),
            Event::Follow => self.follow(now, &mut commands),
            Event::Turn => self.turn(&mut commands),
            Event::Passed => self.passed(now, &mut commands),
            Event::Stalled { id } if self.publisher() == Some(id) && !self.relayed => self.fail_over(&mut commands),
            Event::Recovered { id } => self.recovered(id, &mut commands),
            Event::Stalled { .. } => {}
            Event::PublisherGone { id } => self.publisher_gone(id, now, &mut commands),
            Event::HeldElsewhere(held) if self.held_until().is_some() => {
                self.shorten_hold(now.after(self.settings.reader_hold.saturating_sub(held)), &mut commands);
            }
            Event::HeldElsewhere(_) => {}
            Event::Relay { id } => self.relay(id, now, &mut commands),
            Event::Elsewhere if self.publisher.is_none() && (!self.is_unwatched() || self.is_following()) => {
                // The previous relay may have found no owner and ended silently.
                self.demanded = false;
                self.demand(&mut commands);
            }
            Event::Elsewhere if self.publisher.is_none() && !self.is_unread() => {
                self.hold_unwatched(now, &mut commands);
            }
            Event::Elsewhere => {}
            Event::Pulled => self.pulled(now, &mut commands),
            Event::Subscribe { id, role, elsewhere } => self.subscribe(id, role, elsewhere, now, &mut commands),
            Event::ReaderGone { id } => self.reader_gone(id, now, &mut commands),
            Event::Settings(settings) => self.settings = settings,
            Event::Timer => self.timer(now, &mut commands),
        }
        commands
    }

    // Empty | Held => Active; Active => Active (takeover) | refused
    fn publish(&mut self, id: SessionId, identity: Identity, silent_for: Duration, commands: &mut Vec<Command>) {
        if let Some(old) = &self.publisher {
            // A relay always yields: a local publisher only gets here if this node owns the path.
            if !self.relayed && !self.settings.may_replace(&old.identity, &identity, silent_for) {
                commands.push(Command::RefusePublisher(id));
                return;
            }
            if old.rank > 0 {
                // A former standby becomes a standby again.
                commands.push(Command::Demote(old.id));
                self.standbys.add(old.clone());
            } else {
                commands.push(Command::Replace(old.id));
            }
        }
        self.end_relay(commands);
        self.activate(LocalStandby { id, identity, rank: 0 }, Command::Accept(id), commands);
    }

    /// Stops the relay, if there is one.
    pub(super) fn end_relay(&mut self, commands: &mut Vec<Command>) {
        if core::mem::take(&mut self.relayed) {
            // A source that is pulled on demand is still demanded.
            self.demanded = self.settings.on_demand.is_some();
            commands.push(Command::EndRelay);
        }
    }

    // Active => Active (splice) | Held (readers) | Closed
    fn publisher_gone(&mut self, id: SessionId, now: Now, commands: &mut Vec<Command>) {
        if self.standbys.remove(id) {
            if self.publisher.is_none() && self.is_unread() {
                self.close(commands);
            }
            return;
        }
        // Ignore the end of a publisher that was already replaced.
        if self.publisher() != Some(id) {
            return;
        }
        self.publisher = None;
        if core::mem::take(&mut self.relayed) {
            self.demanded = false;
        } else if let Some(next) = self.standbys.take_next() {
            let take_over = Command::TakeOver(next.id);
            return self.activate(next, take_over, commands);
        }
        self.without_publisher(now, commands);
    }

    /// Starts a relay, or keeps it for another while.
    fn follow(&mut self, now: Now, commands: &mut Vec<Command>) {
        if self.publisher.is_none() {
            self.demand(commands);
        } else if let Some((until, TimerKind::Idle)) = &mut self.timer {
            // The timer that is armed finds this when it expires.
            *until = now.after(RELAY_GRACE);
        }
    }

    const fn is_following(&self) -> bool {
        self.demanded && !self.standbys.is_empty()
    }

    /// This node may have inherited the source from a dead node even though it has no readers.
    fn pulled(&mut self, now: Now, commands: &mut Vec<Command>) {
        if self.settings.on_demand.is_some() {
            self.demanded = true;
            self.linger(now, commands);
        }
    }

    /// Arms the idle timer of an on-demand publisher that has no viewers.
    fn linger(&mut self, now: Now, commands: &mut Vec<Command>) {
        if let Some(on_demand) = self.settings.on_demand.filter(|_| self.demanded && self.is_unwatched()) {
            self.arm(now.after(on_demand.close_after), TimerKind::Idle, commands);
        }
    }

    // Empty | Held | Waiting => Relayed; Relayed => Relayed; Active => refused
    fn relay(&mut self, id: SessionId, now: Now, commands: &mut Vec<Command>) {
        match self.publisher() {
            Some(_) if !self.relayed => return commands.push(Command::RefusePublisher(id)),
            Some(old) => commands.push(Command::Replace(old)),
            None => {}
        }
        self.relayed = true;
        self.demanded = true;
        let identity = Identity { user: String::new(), address: None };
        self.activate(LocalStandby { id, identity, rank: 0 }, Command::Accept(id), commands);
        if self.is_unwatched() {
            self.arm(now.after(RELAY_GRACE), TimerKind::Idle, commands);
        }
    }

    /// Sets the active publisher and attaches the waiting readers.
    pub(super) fn activate(&mut self, publisher: LocalStandby, command: Command, commands: &mut Vec<Command>) {
        self.publisher = Some(publisher);
        self.timer = None;
        commands.push(command);
        for (reader, role) in core::mem::take(&mut self.waiting) {
            self.attach(reader, role);
            commands.push(Command::Attach(reader));
        }
    }

    /// Requests a publisher, unless one was already requested.
    pub(super) fn demand(&mut self, commands: &mut Vec<Command>) {
        if !core::mem::replace(&mut self.demanded, true) {
            commands.push(Command::Demand);
        }
    }

    fn attach(&mut self, id: SessionId, role: ReaderRole) {
        match role {
            ReaderRole::Viewer => self.viewers.push(id),
            ReaderRole::Relay | ReaderRole::Asking | ReaderRole::Seated => self.relays.push(id),
            ReaderRole::Internal => self.internal.push(id),
        }
    }

    /// Whether there are no viewers, relays or waiting readers.
    pub(super) const fn is_unwatched(&self) -> bool {
        self.viewers.is_empty() && self.relays.is_empty() && self.waiting.is_empty()
    }

    /// Whether there are no readers at all, including internal ones.
    const fn is_unread(&self) -> bool {
        self.is_unwatched() && self.internal.is_empty()
    }

    /// How many more readers of this role the path accepts.
    fn room(&self, role: ReaderRole) -> usize {
        let (taken, most) = match role {
            ReaderRole::Viewer => (self.viewers.len() + self.waiting.len(), self.settings.max_readers),
            ReaderRole::Relay | ReaderRole::Asking | ReaderRole::Seated => (self.relays.len(), 0),
            ReaderRole::Internal => (self.internal.len(), 0),
        };
        let most = NonZeroUsize::new(most).map_or(READERS_PER_PATH_MAX, NonZeroUsize::get);
        most.min(READERS_PER_PATH_MAX).saturating_sub(taken)
    }

    // Active => Held (readers) | Closed
    pub(super) fn without_publisher(&mut self, now: Now, commands: &mut Vec<Command>) {
        if self.is_unread() {
            self.close(commands);
        } else {
            self.arm(now.after(self.settings.reader_hold), TimerKind::Hold, commands);
            match self.settings.on_demand {
                Some(_) if self.is_unwatched() => self.hold_unwatched(now, commands),
                Some(_) => self.demand(commands),
                None => {}
            }
        }
    }

    /// Shortens the hold: only internal readers remain, so no publisher will be requested.
    fn hold_unwatched(&mut self, now: Now, commands: &mut Vec<Command>) {
        self.shorten_hold(now.after(UNWATCHED_HOLD), commands);
    }

    fn shorten_hold(&mut self, until: Now, commands: &mut Vec<Command>) {
        if self.held_until().is_none_or(|held_until| until < held_until) {
            self.arm(until, TimerKind::Hold, commands);
        }
    }

    /// The deadline for readers that are held without a publisher.
    fn held_until(&self) -> Option<Now> {
        self.timer.filter(|(_, purpose)| *purpose == TimerKind::Hold).map(|(at, _)| at)
    }

    fn subscribe(&mut self, id: SessionId, role: ReaderRole, elsewhere: bool, now: Now, commands: &mut Vec<Command>) {
        let wants = role != ReaderRole::Internal;
        let start_timeout = match self.settings.on_demand {
            // The owner may still be waiting for the publisher itself.
            Some(on_demand) if elsewhere && wants => Some(on_demand.start_timeout.max(RELAY_START)),
            None if elsewhere && wants => Some(RELAY_START),
            Some(on_demand) if wants => Some(on_demand.start_timeout),
            _ => None,
        };
        if self.room(role) == 0 {
            commands.push(Command::RefuseReader(id, ReaderRefusal::TooManyReaders));
        } else if self.publisher.is_some() || self.held_until().is_some() {
            if wants && matches!(self.timer, Some((_, TimerKind::Idle))) {
                self.timer = None;
            }
            self.attach(id, role);
            commands.push(Command::Attach(id));
            if let (None, Some(start_timeout)) = (&self.publisher, start_timeout) {
                self.demand(commands);
                // Give this reader the full start timeout, like the first reader of an idle path.
                let until = now.after(start_timeout);
                if self.held_until().is_some_and(|held_until| held_until < until) {
                    self.arm(until, TimerKind::Hold, commands);
                }
            }
        } else if let Some(start_timeout) = start_timeout {
            self.waiting.push((id, role));
            commands.push(Command::Wait(id));
            self.demand(commands);
            if !matches!(self.timer, Some((_, TimerKind::Start))) {
                self.arm(now.after(start_timeout), TimerKind::Start, commands);
            }
        } else {
            commands.push(Command::RefuseReader(id, ReaderRefusal::NoStream));
            if self.is_unread() && self.standbys.is_empty() {
                commands.push(Command::Close);
            }
        }
    }

    fn reader_gone(&mut self, id: SessionId, now: Now, commands: &mut Vec<Command>) {
        let watched = !self.is_unwatched();
        for readers in [&mut self.viewers, &mut self.relays, &mut self.internal] {
            readers.retain(|reader| *reader != id);
        }
        self.waiting.retain(|(reader, _)| *reader != id);
        let own = self.settings.on_demand.map(|on_demand| on_demand.close_after);
        let close_after = if self.relayed { Some(own.map_or(RELAY_GRACE, |own| own.min(RELAY_GRACE))) } else { own };
        match (self.publisher.is_some(), close_after) {
            (true, Some(close_after)) if self.demanded && watched && self.is_unwatched() => {
                self.arm(now.after(close_after), TimerKind::Idle, commands);
            }
            (false, _) if self.is_unread() => self.close(commands),
            _ => {}
        }
    }

    fn timer(&mut self, now: Now, commands: &mut Vec<Command>) {
        let Some((at, purpose)) = self.timer else { return };
        if now < at {
            commands.push(Command::Arm(at));
            return;
        }
        self.timer = None;
        match purpose {
            TimerKind::Hold => {
                self.viewers.clear();
                self.relays.clear();
                self.internal.clear();
                commands.push(Command::EndReaders);
                self.close(commands);
            }
            TimerKind::Start => {
                let refused = self.waiting.drain(..).map(|(id, _)| Command::RefuseReader(id, ReaderRefusal::NoStream));
                commands.extend(refused);
                self.close(commands);
            }
            TimerKind::Idle => {
                self.demanded = false;
                commands.push(Command::DemandGone);
            }
        }
    }

    fn close(&mut self, commands: &mut Vec<Command>) {
        self.timer = None;
        if core::mem::take(&mut self.demanded) {
            commands.push(Command::DemandGone);
        }
        if self.standbys.is_empty() {
            commands.push(Command::Close);
        }
    }

    fn arm(&mut self, at: Now, purpose: TimerKind, commands: &mut Vec<Command>) {
        self.timer = Some((at, purpose));
        commands.push(Command::Arm(at));
    }
}

#[cfg(test)]
#[path = "core_test.rs"]
mod tests;
