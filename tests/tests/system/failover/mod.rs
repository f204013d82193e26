//! How node failures and departures affect publishers and readers.

mod cut_off_nodes_serve_what_they_have;
mod nodes_are_drained;
mod paths_go_on_when_their_owner_dies;
mod readers_outlive_nodes;
mod standbys_take_over;
mod viewers_join_while_an_owner_dies;
