//! Traces, as a collector receives them.

mod collector;
mod export_limits;
mod operations;
mod path_lifetime;
mod transcoders;
mod viewers;
