//! The project's files, and just enough Markdown to read its pages.

use weft_tests::rust_files::root;

/// Folders that tools and servers create.
const GENERATED: [&str; 5] = ["target", "node_modules", "weft-data", "corpus", "secrets"];

/// A Markdown file.
pub(super) struct Page {
    /// Relative to the workspace.
    pub(super) path: String,
    pub(super) text: String,
}

/// A fenced code block.
pub(super) struct Block<'a> {
    pub(super) code: &'a str,
    /// The line above the fence.
    pub(super) before: &'a str,
    /// The line below the fence.
    pub(super) after: &'a str,
}

impl Page {
    pub(super) fn read(path: &str) -> Self {
        let text = std::fs::read_to_string(root().join(path)).unwrap_or_else(|error| panic!("{path}: {error}"));
        Self { path: path.to_owned(), text }
    }

    /// The text outside code blocks.
    pub(super) fn prose(&self) -> String {
        self.text.split("```").step_by(2).collect()
    }

    /// The blocks in `language`, except those below `<!-- not run: REASON -->`.
    pub(super) fn examples(&self, language: &str) -> Vec<Block<'_>> {
        let parts: Vec<&str> = self.text.split("```").collect();
        assert!(!parts.len().is_multiple_of(2), "{}: a code block is not closed", self.path);
        let mut blocks = Vec::new();
        for around in parts.windows(3).step_by(2) {
            let (label, code) = around[1].split_once('\n').unwrap_or_default();
            let before = around[0].trim_end().lines().next_back().unwrap_or_default().trim();
            let after = around[2].trim_start().lines().next().unwrap_or_default();
            if label == language && directive(before, "not run: ").is_none() {
                blocks.push(Block { code, before, after });
            }
        }
        blocks
    }
}

/// Returns the text after `name` if the line is an HTML comment that starts with it.
pub(super) fn directive<'a>(line: &'a str, name: &str) -> Option<&'a str> {
    line.strip_prefix("<!-- ")?.strip_suffix(" -->")?.strip_prefix(name)
}

/// All pages, the README first.
pub(super) fn all() -> Vec<Page> {
    let mut pages: Vec<Page> =
        tree().iter().filter(|path| path.ends_with(".md")).map(|path| Page::read(path)).collect();
    pages.sort_by_key(|page| page.path != "README.md");
    pages
}

/// All files and folders that are neither hidden nor generated, sorted. Folders end with `/`.
pub(super) fn tree() -> Vec<String> {
    let mut paths = Vec::new();
    let mut folders = vec![String::new()];
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(root().join(&folder)).expect("read a folder") {
            let entry = entry.expect("read a folder");
            let name = entry.file_name().to_string_lossy().into_owned();
            if name.starts_with('.') || GENERATED.contains(&name.as_str()) {
                continue;
            }
            let mut path = format!("{folder}{name}");
            if entry.path().is_dir() {
                path.push('/');
                folders.push(path.clone());
            }
            paths.push(path);
        }
    }
    paths.sort_unstable();
    paths
}
