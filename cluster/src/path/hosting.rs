//! Hosted paths: they are placed on a node like sources, for a command or a filler, but clients publish to them.
//!
//! The assignment follows the ownership: when a client publishes on another node, both move to that node.

use actix::prelude::*;
use tracing::warn;
use weft_proto::id::PathName;

use super::actor::PathActor;
use super::core::Event;
use super::registry::Registry;
use super::shared::EndReason;

impl Registry {
    /// Assigns a path that is always hosted to this node, if it has become the owner for a client.
    pub(super) fn host_if_owned(&self, path: &PathName, ctx: &mut Context<Self>) {
        let is_hosted = self.directory.policy.path(path).is_some_and(|policy| policy.is_always_hosted());
        if !is_hosted || self.directory.source_for_here(path).is_none() || self.directory.assignments.of(path).is_some()
        {
            return;
        }
        let (held, path) = (self.directory.ownership.held(path).into_actor(self), path.clone());
        ctx.spawn(held.map(move |held, this, ctx| {
            if let Ok(epoch) = held {
                this.assign_claimed(path, epoch, ctx);
            }
        }));
    }

    /// Moves a hosted path here. Unlike a source it is claimed first, because its command may never publish.
    pub(super) fn take_hosted(&self, path: PathName, ctx: &mut Context<Self>) {
        let claim = self.directory.ownership.claim_source(&path, true).into_actor(self);
        ctx.spawn(claim.map(move |claimed, this, ctx| match claimed {
            Ok(epoch) => this.assign_claimed(path, epoch, ctx),
            Err(error) => warn!(%path, "cannot take over the path: {error}"),
        }));
    }
}

impl PathActor {
    /// Ends the filler, if one plays, so that the core sees a path without a publisher.
    pub(super) fn end_filler(&mut self, ctx: &mut Context<Self>) {
        let Some(filler) = self.shared.publisher.lock().take_if(|slot| slot.is_filler) else { return };
        filler.end(EndReason::Replaced);
        self.feed(Event::PublisherGone { id: filler.id }, ctx);
    }
}
