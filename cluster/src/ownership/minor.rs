//! Recognises the revisions that change only records, such as links, and so take no place in the history.
//!
//! The configuration is opaque here, except for one flag. Its position is part of the stored format, and a test in
//! `weft-config` pins it.

/// The flag is a document's first field.
const DOCUMENT_START: &str = r#"{"minor":true"#;

/// The flag is a note's last field.
const NOTE_END: &str = r#","minor":true}"#;

pub(super) fn is_minor_document(text: &str) -> bool {
    text.starts_with(DOCUMENT_START)
}

pub(super) fn is_minor_note(note: &str) -> bool {
    note.ends_with(NOTE_END)
}
