//! Reads and parses experiment files.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;

use serde_json::Value;

use super::Experiment;
use crate::experiment::Result;

/// About twenty times the size of the whole built-in library.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// Reads a file as UTF-8, or in the encoding given by its byte order mark, falling back to Windows-1252.
pub(crate) fn read(path: &Path) -> Result<Vec<Experiment>> {
    let mut bytes = Vec::new();
    let named = |error: String| format!("{}: {error}", path.display());
    let count = File::open(path).and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes));
    if count.map_err(|error| named(error.to_string()))? as u64 > FILE_BYTES_MAX {
        return Err(named("an experiment file must not exceed 1 MB".into()));
    }
    let guess = if str::from_utf8(&bytes).is_ok() { encoding_rs::UTF_8 } else { encoding_rs::WINDOWS_1252 };
    let text = guess.decode(&bytes).0;
    if text.contains('\0') {
        return Err(named("the file is binary, or UTF-16 without a byte order mark: save it as UTF-8".into()));
    }
    parse(&text).map_err(named)
}

/// Each YAML document is one experiment.
pub(crate) fn parse(text: &str) -> Result<Vec<Experiment>> {
    let sources: Vec<Value> = serde_saphyr::from_str_multiple(text).map_err(|error| error.to_string())?;
    // Check the kind first: errors about the fields of an unsupported kind would be confusing.
    sources.iter().try_for_each(|source| super::chaos_mesh::check_kind(source["kind"].as_str()))?;
    // Chaos Mesh writes some numbers as strings.
    let options = serde_saphyr::options! { coerce_quoted_scalars: true };
    let mut experiments: Vec<Experiment> =
        serde_saphyr::from_str_multiple_with_options(text, options).map_err(|error| error.to_string())?;
    for (experiment, source) in experiments.iter_mut().zip(sources) {
        experiment.source = source;
        experiment.adopt_spec()?;
        experiment.validate()?;
    }
    if experiments.is_empty() { Err("the file contains no experiment".into()) } else { Ok(experiments) }
}
