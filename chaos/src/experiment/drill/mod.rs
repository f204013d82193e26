//! `weft-chaos drill`: random administration of real nodes, judged by what clients get.
//!
//! | File | Job |
//! |---|---|
//! | `step`, `model`, `generate` | The steps; what each should lead to; a random choice of them. Pure |
//! | `machines`, `cameras` | The nodes, with their files, CLI and API; what they pull |
//! | `site` | The state of one run |
//! | `members`, `changes`, `faults` | Carry out the steps on nodes; those on the configuration; the faults |
//! | `judge`, `footage`, `events` | Compare the cluster with the model; keep account of recorded frames, and of labelled ones |
//! | `replay` | Replays footage over RTSP, and judges it |
//! | `run`, `reduce`, `command` | Run the steps; find the few that fail; report them |
//! | `full_disk`, `kind` | The drill of `--full-disk`; what the command needs of either drill |

mod cameras;
mod changes;
pub(super) mod command;
mod events;
mod faults;
mod footage;
mod full_disk;
mod gaps;
mod generate;
mod judge;
mod kind;
mod laws;
mod machines;
mod members;
mod model;
mod reduce;
mod replay;
mod run;
mod site;
mod step;
mod transcript;
mod watch;
