//! The output of a run: a machine-readable [`journal`], from which the HTML page, the suite's [`table`] and the
//! [`terminal`] output are derived.

mod html;
pub(crate) mod journal;
mod picture;
pub(crate) mod readers;
pub(crate) mod table;
pub(crate) mod terminal;
mod timeline;

use std::fs;
use std::path::{Path, PathBuf};

use self::journal::Journal;

/// Writes `STEM.json`, `STEM.html` and a `STEM.NODE.log` for each local node. Returns the path of the HTML page.
pub(crate) fn save(journal: &Journal, stem: &Path) -> Result<PathBuf, String> {
    for (node, log) in &journal.logs {
        write(&stem.with_added_extension(format!("{node}.log")), log)?;
    }
    let page = stem.with_added_extension("html");
    write(&page, &html::page(journal))?;
    write(
        &stem.with_added_extension("json"),
        &serde_json::to_string_pretty(journal).map_err(|error| error.to_string())?,
    )?;
    Ok(page)
}

pub(crate) fn write(file: &Path, text: &str) -> Result<(), String> {
    let written = file.parent().map_or(Ok(()), fs::create_dir_all).and_then(|()| fs::write(file, text));
    written.map_err(|error| format!("{}: {error}", file.display()))
}

/// Returns the nearest-rank quantile: the smallest value that is at least as large as `share` of all values.
pub(crate) fn quantile(values: impl Iterator<Item = f64>, share: f64) -> Option<f64> {
    let mut sorted: Vec<f64> = values.collect();
    sorted.sort_by(f64::total_cmp);
    sorted.get(((sorted.len() as f64 * share).ceil() as usize).saturating_sub(1)).copied()
}

/// Formats a number, with decimals only for fractional values below 10.
fn number(value: f64) -> String {
    if value.fract() == 0.0 || value.abs() >= 10.0 { format!("{value:.0}") } else { format!("{value:.2}") }
}

/// Escapes text for HTML and SVG, including attribute values.
fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;").replace('\'', "&#39;")
}

#[cfg(test)]
mod tests {
    #[test]
    fn quantile_uses_nearest_rank() {
        let of = |share| super::quantile((1..=100).rev().map(f64::from), share).unwrap();
        assert_eq!([0.5, 0.99, 1.0].map(of), [50.0, 99.0, 100.0]);
    }
}
