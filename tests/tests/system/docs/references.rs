//! Links, anchors, source files and messages that the pages name exist.

use weft_tests::rust_files::{production_in, root};

use super::pages::{self, Page};

/// The anchor that GitHub gives a heading.
fn anchor(heading: &str) -> String {
    let title = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
    title.chars().filter(|c| c.is_alphanumeric() || matches!(c, '-' | '_')).collect()
}

fn link_resolves(page: &Page, link: &str) -> bool {
    let (file, fragment) = link.split_once('#').unwrap_or((link, ""));
    let folder = page.path.rsplit_once('/').map_or(".", |(folder, _)| folder);
    let target = if file.is_empty() { page.path.clone() } else { format!("{folder}/{file}") };
    if !root().join(&target).exists() {
        return false;
    }
    if fragment.is_empty() {
        return true;
    }
    let prose = Page::read(&target).prose();
    prose.lines().any(|line| line.starts_with('#') && anchor(line) == fragment)
}

/// Whether a word is the path of a source file or folder, or the end of such a path.
fn names_source(word: &str) -> bool {
    word.starts_with(|c: char| c.is_ascii_lowercase())
        && word.chars().all(|c| c.is_ascii_alphanumeric() || "_-./".contains(c))
        && (word.ends_with(".rs") || word.ends_with('/') || (word.contains('/') && word.ends_with("js")))
        && !word.starts_with("target/")
}

#[test]
fn links_and_anchors_exist() {
    let mut broken = Vec::new();
    for page in pages::all() {
        for rest in page.prose().split("](").skip(1) {
            let link = rest.split(')').next().unwrap_or_default();
            if !link.contains("://") && !link_resolves(&page, link) {
                broken.push(format!("{}: {link}", page.path));
            }
        }
    }
    assert!(broken.is_empty(), "broken links: {broken:#?}");
}

#[test]
fn named_source_files_exist() {
    let tree = pages::tree();
    let mut missing = Vec::new();
    for page in pages::all() {
        for word in page.text.split([' ', '\n', '`']).filter(|word| names_source(word)) {
            let end = format!("/{word}");
            if !tree.iter().any(|path| path == word || path.ends_with(&end)) {
                missing.push(format!("{}: {word}", page.path));
            }
        }
    }
    assert!(missing.is_empty(), "no such files: {missing:#?}");
}

#[test]
fn troubleshooting_messages_exist_in_source() {
    let files = ["proto", "cluster", "node"].into_iter().flat_map(production_in);
    let lines: Vec<String> = files.flat_map(|file| file.code).map(|(_, line)| line.trim().to_owned()).collect();
    // A string literal continues after a backslash at the end of a line.
    let source = lines.join("\n").replace("\\\n", "");
    let page = Page::read("docs/operate/troubleshooting.md");
    let messages: Vec<&str> = page.text.lines().filter_map(|row| row.strip_prefix("| `")?.split('`').next()).collect();
    assert!(messages.len() >= 20, "failed to parse the page");
    for message in messages {
        let parts: Vec<&str> = message.split('…').map(str::trim).collect();
        let is_found = source.lines().any(|line| parts.iter().all(|part| line.contains(*part)));
        assert!(is_found, "no such message in the source: {message}");
    }
}
