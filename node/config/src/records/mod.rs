//! What Weft keeps beside the settings.

pub(crate) mod clip_notes;
pub(crate) mod renames;
