//! The events and commands of a path's state machine.

use std::time::Duration;

use weft_proto::time::Now;

use super::{Identity, PathSettings, ReaderRole, SessionId};

/// An input to the state machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// A client wants to publish.
    Publish {
        /// The publisher's id, if it is accepted.
        id: SessionId,
        /// The publisher's identity.
        identity: Identity,
        /// How long the current publisher has been silent.
        silent_for: Duration,
    },
    /// A client wants to be a standby. It becomes active immediately if this node owns the path and has no publisher.
    StandBy {
        /// The standby's id.
        id: SessionId,
        /// The standby's identity.
        identity: Identity,
        /// Lower ranks take over first.
        rank: u8,
        /// This node owns the path.
        owned: bool,
    },
    /// These standbys can take over now: they are sending and have buffered a random access point.
    Ready(Vec<SessionId>),
    /// A standby is compared with the stream of another node, which must therefore be relayed.
    Follow,
    /// This node has acquired the path for one of its standbys.
    Turn,
    /// A standby on another node has taken the path over.
    Passed,
    /// The active publisher has stopped sending.
    Stalled {
        /// The publisher's id.
        id: SessionId,
    },
    /// A standby has been healthy long enough to get the path back.
    Recovered {
        /// The standby's id.
        id: SessionId,
    },
    /// A relay of another node's publisher has started.
    Relay {
        /// The relay's id, if it is accepted.
        id: SessionId,
    },
    /// Another node now owns the path, so it can be relayed.
    Elsewhere,
    /// This node has started pulling the path's source.
    Pulled,
    /// A publisher ended.
    PublisherGone {
        /// The publisher's id.
        id: SessionId,
    },
    /// The publisher of a relay that has just ended had left its owner, which has held the readers since.
    HeldElsewhere(Duration),
    /// A client wants to read.
    Subscribe {
        /// The reader's id, if it is accepted.
        id: SessionId,
        /// The reader's role.
        role: ReaderRole,
        /// Another node owns the path, so it can be relayed.
        elsewhere: bool,
    },
    /// A reader ended.
    ReaderGone {
        /// The reader's id.
        id: SessionId,
    },
    /// The settings have changed. Existing sessions are not affected.
    Settings(PathSettings),
    /// The armed timer has expired.
    Timer,
}

/// An action for the actor to execute.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// The publisher is accepted and becomes the active one.
    Accept(SessionId),
    /// The publisher is refused: another one is active.
    RefusePublisher(SessionId),
    /// Notify this publisher that it has been replaced.
    Replace(SessionId),
    /// The publisher is accepted as a standby.
    StandBy(SessionId),
    /// This standby becomes the active publisher.
    TakeOver(SessionId),
    /// The active publisher becomes a standby.
    Demote(SessionId),
    /// No local standby can take over: hand the path to another node's standby, if there is one.
    HandOver,
    /// The reader is attached.
    Attach(SessionId),
    /// The reader waits until a publisher arrives or [`Command::RefuseReader`] follows.
    Wait(SessionId),
    /// The reader is refused.
    RefuseReader(SessionId, ReaderRefusal),
    /// End all readers: no publisher came back.
    EndReaders,
    /// Request a publisher.
    Demand,
    /// The publisher is no longer needed.
    DemandGone,
    /// Stop the relay, because the path is now published on this node.
    EndRelay,
    /// Send [`Event::Timer`] at this time, replacing any earlier timer.
    Arm(Now),
    /// The path is unused and can be removed.
    Close,
}

/// Why a reader is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReaderRefusal {
    /// The path has no publisher.
    NoStream,
    /// The path has reached `maxReaders`.
    TooManyReaders,
}
