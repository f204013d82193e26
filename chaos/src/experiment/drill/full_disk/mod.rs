//! `weft-chaos drill --full-disk`: random administration of a standalone node whose disk is full from the start.
//!
//! A model of the rules of deletion would share their faults, so this drill has none. It looks only at the files that
//! disappear, and at the frames that can be played.
//!
//! | File | Job |
//! |---|---|
//! | `step`, `generate` | The steps, and when each is possible; a random choice of them. Pure |
//! | `archive` | Writes the old footage, and lists segments |
//! | `recorder` | Starts the node, and carries out the steps |
//! | `deletions`, `last_minute` | Judge the deleted files; the played frames. Pure |
//! | `trial` | Takes the steps, and collects the evidence after each |

mod archive;
mod deletions;
mod generate;
mod last_minute;
mod recorder;
mod step;
mod trial;

pub(super) use generate::DiskTurnGenerator;
pub(super) use step::{DiskSetup, DiskTurn};
pub(super) use trial::run;
