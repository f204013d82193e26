//! Finds import circles between source files, for the house rules.
//!
//! A file imports the file that defines an item it names, so a re-export neither creates a circle nor hides one.

use std::collections::{BTreeMap, BTreeSet};

use crate::rust_files::RustFile;

/// The paths that one file names. All start at the crate's root.
#[derive(Default)]
struct ModuleImports {
    /// The paths in `use` items, keyed by the name that they bring into scope.
    declared: BTreeMap<String, Vec<String>>,
    /// The paths that the rest of the code names.
    used: Vec<Vec<String>>,
}

/// Returns the modules among `files` that import themselves through others, sorted by name.
pub fn modules_in_circles(files: &[RustFile]) -> Vec<String> {
    let modules: BTreeMap<Vec<String>, ModuleImports> =
        files.iter().map(|file| (file.module_path(), imports_of(file))).collect();
    let mut edges = BTreeMap::new();
    for (module, imports) in &modules {
        let mut imported: BTreeSet<_> =
            imports.used.iter().filter_map(|path| defining_module(&modules, path)).collect();
        imported.remove(module.as_slice());
        edges.insert(module.as_slice(), imported);
    }
    let in_circles = edges.keys().filter(|module| reaches_itself(&edges, module));
    in_circles.map(|module| module.join("::")).collect()
}

fn reaches_itself(edges: &BTreeMap<&[String], BTreeSet<&[String]>>, start: &[String]) -> bool {
    let mut reached = BTreeSet::new();
    let mut pending = vec![start];
    while let Some(module) = pending.pop() {
        pending.extend(edges[module].iter().filter(|next| reached.insert(**next)));
    }
    reached.contains(start)
}

/// Follows re-exports to the module that defines `path`. `None` if that is not one of `modules`.
fn defining_module<'a>(modules: &'a BTreeMap<Vec<String>, ModuleImports>, path: &[String]) -> Option<&'a [String]> {
    let (module, imports) = (1..path.len()).rev().find_map(|length| modules.get_key_value(&path[..length]))?;
    let rest = &path[module.len()..];
    let Some(original) = imports.declared.get(&rest[0]) else {
        // A module's name alone imports none of its items.
        return (!modules.contains_key(path)).then_some(module);
    };
    let original = [original, &rest[1..]].concat();
    // `use glob::glob` names another crate, and would be followed forever.
    let named = &path[..=module.len()];
    if original.starts_with(named) && !modules.contains_key(named) {
        return None;
    }
    defining_module(modules, &original)
}

fn imports_of(file: &RustFile) -> ModuleImports {
    let module = file.module_path();
    let mut imports = ModuleImports::default();
    let mut code = String::new();
    let mut lines = file.code.iter().map(|(_, line)| line.trim()).filter(|line| !declares_module(line));
    while let Some(line) = lines.next() {
        let Some(start) = use_tree(line) else {
            code.extend([line, "\n"]);
            continue;
        };
        let mut tree = start.to_owned();
        while !tree.ends_with(';') {
            tree += lines.next().expect("a `use` item ends with a semicolon");
        }
        for leaf in leaves(tree.trim_end_matches(';')) {
            let (path, alias) = leaf.split_once(" as ").unwrap_or((&leaf, ""));
            let path = absolute(&module, path.trim_end_matches("::self"));
            let name = if alias.is_empty() { path.last().expect("a path has a name") } else { alias };
            imports.declared.insert(name.to_owned(), path.clone());
            // A private import is always used, or the compiler warns.
            if line.starts_with("use ") {
                imports.used.push(path);
            }
        }
    }
    let words = code.split(|letter: char| !letter.is_alphanumeric() && letter != '_' && letter != ':');
    imports.used.extend(words.map(|word| absolute(&module, word)));
    imports
}

fn declares_module(line: &str) -> bool {
    line.ends_with(';') && line.split(' ').any(|word| word == "mod")
}

/// Returns the text after `use`, if the line starts a `use` item.
fn use_tree(line: &str) -> Option<&str> {
    let (visibility, tree) = line.split_once("use ")?;
    let is_item = ["", "pub "].contains(&visibility) || (visibility.starts_with("pub(") && visibility.ends_with(") "));
    is_item.then_some(tree)
}

/// Expands `a::{b, c::{d, e}}` to `a::b`, `a::c::d` and `a::c::e`.
fn leaves(tree: &str) -> Vec<String> {
    let mut prefixes = Vec::new();
    let mut leaves = Vec::new();
    for piece in tree.split_inclusive(['{', ',', '}']) {
        let name = piece.trim_end_matches(['{', ',', '}']).trim();
        if piece.ends_with('{') {
            prefixes.push(name);
        } else if !name.is_empty() {
            leaves.push(prefixes.concat() + name);
        }
        if piece.ends_with('}') {
            prefixes.pop();
        }
    }
    leaves
}

/// Resolves a path that is written in `module`.
fn absolute(module: &[String], path: &str) -> Vec<String> {
    let mut resolved = module.to_vec();
    for segment in path.split("::") {
        match segment {
            "crate" => resolved.clear(),
            "super" => drop(resolved.pop()),
            "self" => {}
            name => resolved.push(name.to_owned()),
        }
    }
    resolved
}

#[cfg(test)]
mod tests {
    use super::*;

    fn circles(files: &[(&str, &str)]) -> Vec<String> {
        let file = |(path, text): &(&str, &str)| RustFile {
            path: format!("src/{path}").into(),
            code: text.lines().map(String::from).enumerate().collect(),
            production_lines: 0,
        };
        modules_in_circles(&files.iter().map(file).collect::<Vec<_>>())
    }

    #[test]
    fn circle_is_found_through_a_reexport() {
        let parent = ("top/mod.rs", "pub use self::one::One;\nconst LIMIT: u8 = 1;");
        let one = ("top/one.rs", "use super::{\n    LIMIT,\n    two::{self, Two},\n};");
        assert!(circles(&[parent, one, ("top/two.rs", "use super::LIMIT;")]).is_empty());
        assert_eq!(circles(&[parent, one, ("top/two.rs", "fn f(_: crate::top::One) {}")]), ["top::one", "top::two"]);
    }

    #[test]
    fn function_may_share_its_modules_name() {
        let parent = ("top/mod.rs", "mod play;\npub use play::play;");
        let play = ("top/play.rs", "use glob::glob;\nuse super::caller::Url;");
        let caller = ("top/caller.rs", "use crate::top;\nfn f() { top::play() }");
        assert_eq!(circles(&[parent, play, caller]), ["top::caller", "top::play"]);
    }

    #[test]
    fn parent_and_child_can_form_a_circle() {
        let files = [("top/mod.rs", "mod one;\nfn f() { one::g() }"), ("top/one.rs", "use super::f;")];
        assert_eq!(circles(&files), ["top", "top::one"]);
    }
}
