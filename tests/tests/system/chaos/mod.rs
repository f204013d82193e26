//! `weft-chaos` as operators use it: experiments, suites, and cleanup after it is killed.

mod cleanup;
mod drills;
mod experiments_in_containers;
mod freezes;
mod namespaces;
mod recordings;
mod scenarios;
mod shared_encoder;
mod transcoders;
mod verdicts;
