//! The replicated configuration, and changes to it.
//!
//! A `Document` holds what a cluster shares, and `effective` combines it with a node's own settings. A `Draft` turns `Edit`s
//! into the next document, and `plan` describes their consequences. `import` and `export` convert between the settings and a file.

pub(crate) mod document;
pub(crate) mod draft;
pub mod edge;
pub(crate) mod edit;
pub(crate) mod effective;
#[cfg(test)]
mod effective_tests;
mod export;
pub mod formation;
pub(crate) mod import;
pub(crate) mod items;
#[cfg(test)]
mod laws_test;
pub(crate) mod names;
pub(crate) mod overrides;
pub(crate) mod plan;
pub mod protected;
pub(crate) mod recording;
pub(crate) mod supplied;
#[cfg(test)]
mod testing;
pub(crate) mod user_merge;
pub mod users;
pub(crate) mod viewers;
