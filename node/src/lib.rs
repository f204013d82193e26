//! The `weft` program: `app` wires the crates in the folders beside this one into a node, and `cli` is the command line.
//!
//! Start with `app/start.rs`. This is not a library: it exports only what `main.rs` needs, and those items may change in
//! any release. To embed Weft in another program, use `weft_cluster`.

mod app;
mod cli;
mod limits;

pub use app::{ReleasingAllocator, greet, serve};
pub use cli::{complain, run};
