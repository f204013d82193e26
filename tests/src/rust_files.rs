//! Loads the project's source files for the style checks.

use std::path::{Path, PathBuf};

/// A source file without its tests and comments.
#[derive(Clone, Debug)]
pub struct RustFile {
    /// Relative to the workspace.
    pub path: PathBuf,
    /// The numbered lines before the test module, without comments.
    pub code: Vec<(usize, String)>,
    /// The number of lines before the test module, including comments and blank lines.
    pub production_lines: usize,
}

impl RustFile {
    /// `["a", "b"]` for `CRATE/src/a/b.rs` and for `CRATE/src/a/b/mod.rs`.
    pub fn module_path(&self) -> Vec<String> {
        let path = self.path.with_extension("");
        path.iter()
            .skip_while(|part| *part != "src")
            .skip(1)
            .map(|part| part.to_string_lossy().into_owned())
            .filter(|part| part != "mod")
            .collect()
    }
}

/// The workspace's root.
pub fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the tests crate is in the workspace")
}

/// The folders of the crates in a top-level folder: that folder itself, and the ones directly below it that hold a crate
/// of Weft.
pub fn crates_in(part: &str) -> Vec<String> {
    let is_own_crate = |folder: &String| {
        let manifest = std::fs::read_to_string(root().join(folder).join("Cargo.toml"));
        manifest.is_ok_and(|text| text.contains("\nversion.workspace = true"))
    };
    let entries = std::fs::read_dir(root().join(part)).unwrap_or_else(|error| panic!("{part}: {error}"));
    let below = entries.map(|entry| format!("{part}/{}", entry.expect("read a folder").file_name().display()));
    below.filter(is_own_crate).chain([part.to_owned()]).collect()
}

/// The [`production`] files of all crates in a top-level folder.
pub fn production_in(part: &str) -> Vec<RustFile> {
    crates_in(part).iter().flat_map(|folder| production(&format!("{folder}/src"))).collect()
}

/// All files of a folder of the workspace that are compiled into the product, in order.
pub fn production(folder: &str) -> Vec<RustFile> {
    let mut paths = Vec::new();
    collect(&root().join(folder), &mut paths);
    paths.sort_unstable();
    paths.iter().filter(|path| !is_test(path)).map(|path| read(path)).collect()
}

fn collect(folder: &Path, into: &mut Vec<PathBuf>) {
    let entries = std::fs::read_dir(folder).unwrap_or_else(|error| panic!("{}: {error}", folder.display()));
    for path in entries.map(|entry| entry.expect("read a folder").path()) {
        if path.is_dir() {
            collect(&path, into);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            into.push(path);
        }
    }
}

/// Recognizes test-only files by name.
fn is_test(path: &Path) -> bool {
    let stem = path.file_stem().and_then(|stem| stem.to_str()).unwrap_or_default();
    ["tests", "testing", "cases", "golden"].contains(&stem)
        || stem.ends_with("_test")
        || stem.ends_with("_tests")
        || path.components().any(|part| part.as_os_str() == "testdata")
}

fn read(path: &Path) -> RustFile {
    let text = std::fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    let lines: Vec<&str> = text.lines().collect();
    // Tests are in a module at the end of the file.
    let tests = lines.windows(2).position(|pair| {
        pair[0].trim() == "#[cfg(test)]"
            && pair[1].split(' ').any(|word| word == "mod")
            && pair[1].trim_end().ends_with('{')
    });
    let lines = &lines[..tests.unwrap_or(lines.len())];
    let code = lines.iter().enumerate().map(|(index, line)| (index + 1, uncommented(line).to_owned())).collect();
    let path = path.strip_prefix(root()).expect("inside the workspace").to_owned();
    RustFile { path, code, production_lines: lines.len() }
}

/// Strips a `//` comment, unless it is inside a string.
fn uncommented(line: &str) -> &str {
    let mut starts = line.match_indices("//").map(|(at, _)| at);
    let comment = starts.find(|at| line[..*at].matches('"').count().is_multiple_of(2));
    comment.map_or(line, |at| &line[..at])
}
