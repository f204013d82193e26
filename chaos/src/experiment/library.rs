//! The experiments of `chaos/experiments`, built into the program, and those that a user names.

use std::path::{Path, PathBuf};

use super::Result;
use super::schema::{self, Experiment};

/// Name and text of each file; `build.rs` lists them.
const FILES: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/library.rs"));

/// The experiments of files, folders and library names; without any, the whole library.
pub(super) fn load(names: &[PathBuf]) -> Result<Vec<Experiment>> {
    let lists: Result<Vec<_>> = match names {
        [] => {
            FILES.iter().map(|(name, text)| schema::parse(text).map_err(|error| format!("{name}: {error}"))).collect()
        }
        names => names.iter().map(|name| load_one(name)).collect(),
    };
    let all = lists?.concat();
    let mut seen = std::collections::BTreeSet::new();
    match all.iter().find(|experiment| !seen.insert(&experiment.metadata.name)) {
        Some(twice) => Err(format!("two experiments are named {}", twice.metadata.name)),
        None => Ok(all),
    }
}

fn load_one(path: &Path) -> Result<Vec<Experiment>> {
    if let Some((_, text)) = FILES.iter().find(|(name, _)| Path::new(name) == path && !path.is_file()) {
        return schema::parse(text);
    }
    if !path.exists() {
        return Err(format!("{}: no such file or experiment; `weft-chaos list` shows the library", path.display()));
    }
    let Ok(folder) = path.read_dir() else { return schema::read(path) };
    let is_yaml = |file: &PathBuf| {
        file.extension().is_some_and(|end| ["yml", "yaml"].iter().any(|yaml| end.eq_ignore_ascii_case(yaml)))
    };
    let mut files: Vec<PathBuf> = folder.flatten().map(|entry| entry.path()).filter(is_yaml).collect();
    files.sort();
    Ok(files.iter().map(|file| schema::read(file)).collect::<Result<Vec<_>>>()?.concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_file_is_valid_described_and_named_like_its_experiment() {
        for (experiment, (name, _)) in load(&[]).unwrap().iter().zip(FILES) {
            assert_eq!(experiment.metadata.name, *name);
            assert!(!experiment.metadata.description.is_empty(), "{name}");
            assert!(experiment.source["verdict"]["expect"].is_string(), "{name}");
            crate::experiment::schedule::plan(&experiment.method, experiment.seed).unwrap();
        }
    }
}
