//! Parses YAML into a tree that records the line and column of every node.
//!
//! Supports anchors, aliases and `<<` merges, and detects duplicate keys. Validating Weft's keys is left to `check`.

use std::collections::HashMap;
use std::sync::Arc;

use granit_parser::{Event, Parser, ScalarStyle, Span};

use super::error::{Location, Origin, Problem, SourceFile};

/// A node of a YAML document.
#[derive(Clone, Debug)]
pub(crate) struct YamlNode {
    /// The node's location.
    pub(crate) origin: Origin,
    /// The node's content.
    pub(crate) body: YamlValue,
}

/// The content of a node.
#[derive(Clone, Debug)]
pub(crate) enum YamlValue {
    /// A single value.
    Scalar(String, Quoting),
    /// `[a, b]` or lines with dashes.
    List(Vec<Arc<YamlNode>>),
    /// Keys and values, in the order of the file.
    Map(Vec<YamlEntry>),
}

/// How a scalar was written, which determines its possible types.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Quoting {
    /// Unquoted: may also be a number, a boolean or null.
    Plain,
    /// Quoted or in a block: always a string.
    Quoted,
    /// From the environment or the command line, which have no quoting: takes the type that the key expects.
    Raw,
    /// A JSON number or boolean: never a string.
    Bare,
}

/// A key and its value.
#[derive(Clone, Debug)]
pub(crate) struct YamlEntry {
    /// The key.
    pub(crate) key: String,
    /// Where the key was written.
    pub(crate) origin: Origin,
    /// The value.
    pub(crate) value: Arc<YamlNode>,
}

impl YamlNode {
    /// A scalar from outside a file.
    pub(crate) fn raw(origin: &Origin, text: &str) -> Self {
        Self { origin: origin.clone(), body: YamlValue::Scalar(text.to_owned(), Quoting::Raw) }
    }

    /// Whether the value is missing, `~` or `null`.
    pub(crate) fn is_null(&self) -> bool {
        matches!(&self.body, YamlValue::Scalar(text, Quoting::Plain) if matches!(text.as_str(), "" | "~" | "null" | "Null" | "NULL"))
    }

    /// Whether the value is null or an empty string, list or map.
    pub(crate) fn is_empty(&self) -> bool {
        match &self.body {
            YamlValue::Scalar(text, _) => self.is_null() || text.is_empty(),
            YamlValue::List(items) => items.is_empty(),
            YamlValue::Map(entries) => entries.is_empty(),
        }
    }
}

/// Parses one document; `None` if it is empty. Problems are collected, and the tree holds whatever could be parsed.
pub(crate) fn parse(file: &Arc<SourceFile>, problems: &mut Vec<Problem>) -> Option<Arc<YamlNode>> {
    let mut builder = TreeBuilder {
        file,
        problems,
        stack: Vec::new(),
        anchors: HashMap::new(),
        repeated: 0,
        root: None,
        documents: 0,
    };
    for next in Parser::new_from_str(&file.text) {
        match next {
            Ok((event, span)) => builder.event(event, span),
            Err(error) => {
                let mark = error.marker();
                let location = Location { line: mark.line(), column: mark.col() + 1, width: 1 };
                let message = format!("not valid YAML: {}{}", error.info(), syntax_hint(&error.info()));
                builder.problems.push(Problem::new(&Origin::File(file.clone(), location), message));
                break;
            }
        }
    }
    builder.root.filter(|root| !root.is_null())
}

struct TreeBuilder<'a> {
    file: &'a Arc<SourceFile>,
    problems: &'a mut Vec<Problem>,
    stack: Vec<StackFrame>,
    anchors: HashMap<usize, (Arc<YamlNode>, ExpandedSize)>,
    /// The bytes that aliases have expanded to so far.
    repeated: usize,
    root: Option<Arc<YamlNode>>,
    documents: usize,
}

/// The size of a node with all its aliases expanded.
#[derive(Clone, Copy, Default)]
struct ExpandedSize {
    depth: usize,
    bytes: usize,
}

/// Limits on the depth and bytes that aliases expand to, because a few lines can describe an enormous tree.
const DEPTH_MAX: usize = 64;
const REPEATED_BYTES_MAX: usize = 16 << 20;

/// A list or map that is still open.
struct StackFrame {
    origin: Origin,
    anchor: usize,
    /// The size of its content so far.
    size: ExpandedSize,
    open: OpenCollection,
}

enum OpenCollection {
    List(Vec<Arc<YamlNode>>),
    Map { entries: Vec<YamlEntry>, seen: HashMap<String, usize>, merges: Vec<Arc<YamlNode>>, key: Option<PendingKey> },
}

/// A key whose value has not been parsed yet.
struct PendingKey {
    text: String,
    origin: Origin,
    merge: bool,
}

impl TreeBuilder<'_> {
    fn event(&mut self, event: Event<'_>, span: Span) {
        let origin = self.origin(span);
        match event {
            Event::DocumentStart { .. } => {
                self.documents += 1;
                if self.documents == 2 {
                    self.problem(&origin, "a second document begins here; a configuration is one document");
                }
            }
            Event::Scalar { value: text, style, anchor_id: anchor, tag, .. } => {
                let plain = matches!(style, ScalarStyle::Plain { .. })
                    && !tag.is_some_and(|tag| tag.is_yaml_core_schema_tag("str"));
                let style = if plain { Quoting::Plain } else { Quoting::Quoted };
                let size = ExpandedSize { depth: 1, bytes: size_of::<YamlNode>() + text.len() };
                self.finish(YamlNode { origin, body: YamlValue::Scalar(text.into_owned(), style) }, anchor, size);
            }
            Event::SequenceStart { anchor_id: anchor, .. } => {
                self.stack.push(StackFrame {
                    origin,
                    anchor,
                    size: ExpandedSize::default(),
                    open: OpenCollection::List(Vec::new()),
                });
            }
            Event::MappingStart { anchor_id: anchor, .. } => {
                let open =
                    OpenCollection::Map { entries: Vec::new(), seen: HashMap::new(), merges: Vec::new(), key: None };
                self.stack.push(StackFrame { origin, anchor, size: ExpandedSize::default(), open });
            }
            Event::SequenceEnd { .. } | Event::MappingEnd { .. } => self.close(),
            Event::Alias { anchor_id, .. } => match self.anchors.get(&anchor_id).cloned() {
                Some((node, size)) if self.may_repeat(size) => self.place(node, &origin, size),
                Some(_) => self.place_nothing(&origin, "YAML aliases expand beyond the size limit of a configuration"),
                None => self.place_nothing(&origin, "this YAML alias refers to a value that contains it"),
            },
            _ => {}
        }
    }

    /// Counts an alias expansion, and returns whether it is within the limits.
    fn may_repeat(&mut self, size: ExpandedSize) -> bool {
        self.repeated = self.repeated.saturating_add(size.bytes);
        self.stack.len() + size.depth <= DEPTH_MAX && self.repeated <= REPEATED_BYTES_MAX
    }

    fn place_nothing(&mut self, origin: &Origin, why: &str) {
        self.problem(origin, why);
        let nothing = YamlNode { origin: origin.clone(), body: YamlValue::List(Vec::new()) };
        self.place(Arc::new(nothing), origin, ExpandedSize::default());
    }

    fn close(&mut self) {
        let Some(frame) = self.stack.pop() else { return };
        let body = match frame.open {
            OpenCollection::List(items) => YamlValue::List(items),
            OpenCollection::Map { mut entries, mut seen, merges, .. } => {
                for merge in merges {
                    self.merge(&merge, &mut entries, &mut seen);
                }
                YamlValue::Map(entries)
            }
        };
        let size = ExpandedSize { depth: frame.size.depth + 1, bytes: frame.size.bytes + size_of::<YamlNode>() };
        self.finish(YamlNode { origin: frame.origin, body }, frame.anchor, size);
    }

    /// Merges the entries from `<<`. Existing keys win.
    fn merge(&mut self, from: &YamlNode, entries: &mut Vec<YamlEntry>, seen: &mut HashMap<String, usize>) {
        match &from.body {
            YamlValue::Map(brought) => {
                for entry in brought {
                    if seen.insert(entry.key.clone(), 0).is_none() {
                        entries.push(entry.clone());
                    }
                }
            }
            YamlValue::List(maps) if maps.iter().all(|map| matches!(map.body, YamlValue::Map(_))) => {
                for map in maps {
                    self.merge(map, entries, seen);
                }
            }
            _ => self.problem(&from.origin, "`<<` needs a map, or a list of maps"),
        }
    }

    fn finish(&mut self, node: YamlNode, anchor: usize, size: ExpandedSize) {
        let origin = node.origin.clone();
        let node = Arc::new(node);
        if anchor != 0 {
            self.anchors.insert(anchor, (node.clone(), size));
        }
        self.place(node, &origin, size);
    }

    /// Adds a finished node to its parent. `at` is where it appears, which for an alias differs from its origin.
    fn place(&mut self, node: Arc<YamlNode>, at: &Origin, size: ExpandedSize) {
        let Some(frame) = self.stack.last_mut() else {
            self.root.get_or_insert(node);
            return;
        };
        frame.size.depth = frame.size.depth.max(size.depth);
        frame.size.bytes = frame.size.bytes.saturating_add(size.bytes);
        match &mut frame.open {
            OpenCollection::List(items) => items.push(node),
            OpenCollection::Map { key: key @ None, .. } => {
                let (text, merge) = match &node.body {
                    YamlValue::Scalar(text, style) => (text.clone(), *style == Quoting::Plain && text == "<<"),
                    _ => (String::new(), false),
                };
                let is_scalar = matches!(node.body, YamlValue::Scalar(..));
                *key = Some(PendingKey { text, origin: at.clone(), merge });
                if !is_scalar {
                    self.problem(at, "a key must be a plain string");
                }
            }
            OpenCollection::Map { entries, seen, merges, key } => {
                let Some(key) = key.take() else { return };
                if key.merge {
                    merges.push(node);
                } else if let Some(line) = seen.get(&key.text) {
                    let message = format!("duplicate key `{}`; it is already set on line {line}", key.text);
                    self.problem(&key.origin, message);
                } else {
                    let line = if let Origin::File(_, location) = &key.origin { location.line } else { 0 };
                    seen.insert(key.text.clone(), line);
                    entries.push(YamlEntry { key: key.text, origin: key.origin, value: node });
                }
            }
        }
    }

    fn origin(&self, span: Span) -> Origin {
        let width = if span.start.line() == span.end.line() {
            span.end.col().saturating_sub(span.start.col())
        } else {
            usize::MAX
        };
        Origin::File(self.file.clone(), Location { line: span.start.line(), column: span.start.col() + 1, width })
    }

    fn problem(&mut self, origin: &Origin, message: impl Into<String>) {
        self.problems.push(Problem::new(origin, message));
    }
}

/// A hint for a YAML syntax error, based on the parser's message.
fn syntax_hint(info: &str) -> &'static str {
    let hints = [
        ("tabs", "; indent with spaces"),
        ("anchor or alias", "; put a value that begins with `*` or `&` in quotes"),
        ("expected ':'", "; write a space after the colon, as in `logLevel: debug`"),
        ("expected key", "; indent this line like the other keys of its level"),
    ];
    hints.iter().find(|(word, _)| info.contains(word)).map_or("", |(_, advice)| advice)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn show(node: &YamlNode) -> String {
        match &node.body {
            YamlValue::Scalar(text, Quoting::Plain) => text.clone(),
            YamlValue::Scalar(text, _) => format!("{text:?}"),
            YamlValue::List(items) => format!("[{}]", items.iter().map(|n| show(n)).collect::<Vec<_>>().join(" ")),
            YamlValue::Map(entries) => {
                let entries: Vec<_> = entries.iter().map(|e| format!("{}:{}", e.key, show(&e.value))).collect();
                format!("{{{}}}", entries.join(" "))
            }
        }
    }

    fn read(text: &str) -> (String, Vec<String>) {
        let file = Arc::new(SourceFile { name: "f".into(), text: text.to_owned() });
        let mut problems = Vec::new();
        let tree = parse(&file, &mut problems);
        (tree.map_or_else(String::new, |node| show(&node)), problems.iter().map(ToString::to_string).collect())
    }

    #[test]
    fn anchors_and_merges() {
        let text = "a: &a {x: 1, y: 2}\nb:\n  <<: *a\n  y: 'z'\nc: {<<: [*a, {x: 9, w: 3}]}\nd: *a\n";
        let tree = "{a:{x:1 y:2} b:{y:\"z\" x:1} c:{x:1 y:2 w:3} d:{x:1 y:2}}";
        assert_eq!(read(text), (tree.to_owned(), vec![]));
    }

    #[test]
    fn duplicate_keys_are_reported_with_location() {
        let problems = vec!["f:3:1: duplicate key `a`; it is already set on line 1".to_owned()];
        assert_eq!(read("a: 1\nb: 2\na: 3\n"), ("{a:1 b:2}".to_owned(), problems));
    }

    #[test]
    fn malformed_documents_are_rejected() {
        assert_eq!(read(""), (String::new(), vec![]));
        assert_eq!(read("# nothing\n"), (String::new(), vec![]));
        assert_eq!(read("a: 1\n---\nb: 2\n").1.len(), 1);
        assert!(read("a: [1\nb: 2\n").1[0].starts_with("f:"), "{:?}", read("a: [1\n"));
        assert_eq!(read("a: &a [*a]\n").1, ["f:1:8: this YAML alias refers to a value that contains it"]);
        assert_eq!(read("? [a]\n: b\n").1, ["f:1:3: a key must be a plain string"]);
        assert_eq!(read("a: {<<: 3}\n").1, ["f:1:9: `<<` needs a map, or a list of maps"]);
    }
}
