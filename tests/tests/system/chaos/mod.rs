//! `weft-chaos` as operators use it: experiments, suites, and cleanup after it is killed.

mod experiments_give_a_verdict;
mod experiments_run_in_containers;
mod faults_end_with_the_tool;
