//! The replicated configuration, and changes to it.
//!
//! A `Document` holds what a cluster shares, and `effective` combines it with a node's own settings. A `Draft` turns `Edit`s
//! into the next document, and `plan` describes their consequences.

pub(crate) mod document;
pub(crate) mod draft;
pub mod edge;
pub(crate) mod edit;
pub(crate) mod effective;
#[cfg(test)]
mod effective_tests;
pub mod formation;
pub(crate) mod import_merge;
pub(crate) mod items;
pub(crate) mod names;
pub(crate) mod plan;
pub mod protected;
pub(crate) mod user_merge;
pub mod users;
