//! Joins ES modules into one script.
//!
//! Other sites load our scripts with a plain `<script src>`, and use them in the next line. A browser cannot do that with
//! modules, so each becomes a function here. Only these forms are understood, each at the start of a line:
//! `import { a, b } from './file.js';`, `export { a, b };`, and `export` before a constant, function or class.

/// Links `entry` with its imports. The result is a module if `entry` exports something, and otherwise a plain script.
pub(super) fn link(modules: &[(&str, &str)], entry: &str) -> Result<String, String> {
    let mut linker = ScriptLinker { modules, begun: Vec::new(), finished: Vec::new(), output: String::new() };
    let exports = linker.add(entry)?;
    let head = if exports.is_empty() { String::new() } else { format!("export const {{ {exports} }} = ") };
    Ok(format!(
        "'use strict';\n{head}(() => {{\nconst modules = {{}};\n{}return modules['{entry}'];\n}})();\n",
        linker.output
    ))
}

struct ScriptLinker<'a> {
    modules: &'a [(&'a str, &'a str)],
    begun: Vec<&'a str>,
    finished: Vec<&'a str>,
    output: String,
}

impl ScriptLinker<'_> {
    /// Adds a module after those that it imports, and returns the names that it exports.
    fn add(&mut self, path: &str) -> Result<String, String> {
        let found = self.modules.iter().find(|(known, _)| *known == path);
        let &(path, text) = found.ok_or_else(|| format!("{path} is not in the table of modules"))?;
        if self.begun.contains(&path) {
            return Err(format!("{path} is in a circle of imports"));
        }
        self.begun.push(path);
        let mut lines = Vec::new();
        let mut exports = Vec::new();
        for line in code_lines(text) {
            let unsupported = || format!("{path}: `{line}` is not supported");
            if line.starts_with("import ") {
                let (names, target) = parse_import(line, path).ok_or_else(unsupported)?;
                if !self.finished.contains(&target.as_str()) {
                    self.add(&target)?;
                }
                lines.push(format!("const {{ {names} }} = modules['{target}'];"));
            } else if let Some(list) = line.strip_prefix("export { ") {
                exports.push(list.strip_suffix(" };").ok_or_else(unsupported)?);
            } else if let Some(declaration) = line.strip_prefix("export ") {
                exports.push(declared_name(declaration).ok_or_else(unsupported)?);
                lines.push(declaration.to_owned());
            } else {
                lines.push(line.to_owned());
            }
        }
        let exports = exports.join(", ");
        let function =
            format!("modules['{path}'] = (() => {{\n{}\nreturn {{ {exports} }};\n}})();\n", lines.join("\n"));
        self.output.push_str(&function);
        self.finished.push(path);
        Ok(exports)
    }
}

/// Leaves out the comments that have lines of their own. They would be a third of a compressed script.
fn code_lines(text: &str) -> impl Iterator<Item = &str> {
    let mut is_in_block = false;
    text.lines().filter(move |line| {
        let line = line.trim_start();
        if !is_in_block && !line.starts_with("/**") {
            return !line.starts_with("//");
        }
        let after = line.split_once("*/").map(|(_, after)| after);
        is_in_block = after.is_none();
        // A cast precedes its code on the same line.
        after.is_some_and(|after| !after.is_empty())
    })
}

/// Returns the imported names and the path of their module. Every module is one folder deep.
fn parse_import<'a>(line: &'a str, importer: &str) -> Option<(&'a str, String)> {
    let (names, target) = line.strip_prefix("import { ")?.strip_suffix("';")?.split_once(" } from '")?;
    if names.contains(" as ") {
        return None;
    }
    match target.strip_prefix("./") {
        Some(file) => Some((names, format!("{}/{file}", importer.split_once('/')?.0))),
        None => Some((names, target.strip_prefix("../")?.to_owned())),
    }
}

/// A variable is refused, because an importer would not see it change.
fn declared_name(declaration: &str) -> Option<&str> {
    let (keyword, rest) = declaration.trim_start_matches("async ").split_once(' ')?;
    let name = rest.split(|letter: char| !letter.is_alphanumeric() && letter != '_').next()?;
    (["const", "class", "function", "function*"].contains(&keyword) && !name.is_empty()).then_some(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shared_import_comes_first_and_once() {
        let modules = [
            ("a/main.js", "import { f } from './f.js';\nimport { N } from '../b/n.js';\nexport { f, N };"),
            ("a/f.js", "import { N } from '../b/n.js';\nexport async function f() {}"),
            ("b/n.js", "export const N = 1;"),
        ];
        let script = link(&modules, "a/main.js").unwrap();
        let returns: Vec<_> = script.lines().filter(|line| line.starts_with("return {")).collect();
        assert_eq!(returns, ["return { N };", "return { f };", "return { f, N };"]);
        assert!(script.contains("export const { f, N } = "), "{script}");
    }

    #[test]
    fn comments_are_left_out() {
        let text = "// a\n/**\n * b\n */\nf('//');\n  /** c */\n  /** @type {T} */ (x).y\n  * 2;";
        assert_eq!(Vec::from_iter(code_lines(text)), ["f('//');", "  /** @type {T} */ (x).y", "  * 2;"]);
    }

    #[test]
    fn other_forms_are_refused() {
        for line in [
            "import { a } from './main.js';",
            "import { a } from './absent.js';",
            "import * as a from './a.js';",
            "export let a = 1;",
            "export const [a, b] = [1, 2];",
            "export default 1;",
        ] {
            assert!(link(&[("a/main.js", line)], "a/main.js").is_err(), "{line}");
        }
    }
}
