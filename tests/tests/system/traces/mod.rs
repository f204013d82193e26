//! Traces, as a collector receives them.

mod collector;
mod exports_are_bounded;
mod one_trace_tells_the_life_of_a_path;
mod operations_have_traces;
