//! Clusters form, relay streams and recover.

mod capacity;
mod disk_and_node_loss;
mod edge_boxes;
mod edge_logins;
pub(crate) mod edges;
mod first_configuration;
mod fleet;
mod formation;
pub(crate) mod growing;
mod half_working;
mod high_latency;
mod load_balancers;
mod lone_survivor;
mod low_bandwidth;
mod many_edges;
mod merged_api;
mod partitions;
pub(crate) mod pool;
mod pool_scaling;
mod reachability;
mod recovery_times;
mod rejoin;
mod relays;
mod restored_disks;
mod shrinking;
mod stalled_nodes;
mod stolen_edge;
