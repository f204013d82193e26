//! Paths: one actor per live path admits publishers and readers and decides when to close. Media bypasses the actor.

mod actor;
mod assignments;
mod core;
mod directory;
mod failover;
mod hosting;
mod input_health;
mod pulling;
mod refusal;
mod registry;
mod registry_core;
mod registry_handle;
mod seats;
mod shared;
mod show_totals;
mod source_move;
mod stall_detector;
mod standby_switch;
mod standbys;
mod takeover;
#[cfg(test)]
pub(crate) mod testing;
mod video_demand;
mod viewer_count;
mod watchers;

pub use self::core::{Command, Core, Event, Identity, OnDemand, PathSettings, ReaderRefusal, ReaderRole, SessionId};
pub(crate) use self::video_demand::{VideoDemands, VideoNeed};
pub use assignments::Assignment;
pub use directory::{PathPolicy, Policy, PublisherObserver, PulledSource};
pub use input_health::{InputFault, InputHealth, StandbyFault, VIDEO_PATIENCE, VideoFault};
pub use refusal::{OutputFailure, PublishError, SubscribeError};
pub use registry::STANDBY_RANK;
pub use shared::{EndReason, LocalFeed, PublisherEvent, SessionInfo};
pub use show_totals::NodeReadings;
pub use watchers::Watchers;

pub(crate) use actor::AcceptedPublisher;
pub(crate) use assignments::Assignments;
pub(crate) use directory::{Directory, RelayControl};
pub(crate) use failover::{Promoted, TakenOver};
pub(crate) use pulling::{CancelTake, CompleteTake, SourceAssigned, SourceDemand, SourceUnassigned, TakeSource};
pub(crate) use registry::{PublishRequest, PublisherOrigin, Reconfigured, RelayRequest, SubscribeRequest};
#[cfg(test)]
pub(crate) use registry_core::{CHECK_INTERVAL, PathView, RETURN_AFTER, RegistryCommand, RegistryCore, RegistryEvent};
pub(crate) use registry_handle::RegistryHandle;
pub(crate) use seats::{ViewerSeat, ViewerSeats};
pub(crate) use shared::{PathShared, PublisherSlot, ReaderSlot};
pub(crate) use show_totals::ShowTotals;
pub(crate) use viewer_count::CountedViewer;
