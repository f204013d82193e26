//! Turns a configured command into a program and its arguments.
//!
//! The command is split into words first, and variables are replaced inside the words, so a value never adds an
//! argument. A word may be a script (`sh -c '…'`). That is safe because path names contain only letters, digits and
//! `_-./`, and queries are escaped.

use std::collections::BTreeMap;

use weft_config::command_words;

/// Why a command is not run.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum CommandLineError {
    #[error("the command is empty or has an unclosed quote")]
    Syntax,
    #[error("`${0}` begins with `-` and would be mistaken for an option: put a prefix such as `./` before it")]
    Option(String),
    #[error("`${0}` contains `..` and could name a file in another folder")]
    ParentFolder(String),
}

/// Returns the program and its arguments; never empty. `environment` resolves variables that the hook does not set.
pub(super) fn arguments(
    command: &str,
    variables: &BTreeMap<String, String>,
    environment: impl Fn(&str) -> Option<String>,
) -> Result<Vec<String>, CommandLineError> {
    let words = command_words::split(command).filter(|words| !words.is_empty()).ok_or(CommandLineError::Syntax)?;
    words.iter().map(|word| expand(word, variables, &environment)).collect()
}

/// Percent-encodes a query as one value. The result cannot start an option or a relative file name.
pub(super) fn escape_query(query: &str) -> String {
    let mut escaped = String::with_capacity(query.len());
    for byte in query.bytes() {
        if byte.is_ascii_alphanumeric() || byte == b'_' || matches!(byte, b'-' | b'.') && !escaped.is_empty() {
            escaped.push(byte.into());
        } else {
            escaped.push_str(percent_encoding::percent_encode_byte(byte));
        }
    }
    escaped
}

fn expand(
    word: &str,
    variables: &BTreeMap<String, String>,
    environment: &impl Fn(&str) -> Option<String>,
) -> Result<String, CommandLineError> {
    let (mut expanded, mut rest) = (String::new(), word);
    while let Some((literal, tail)) = rest.split_once('$') {
        expanded.push_str(literal);
        let (name, after) = split_name(tail);
        rest = after;
        if let Some(value) = variables.get(name) {
            check(&expanded, name, value)?;
            expanded.push_str(value);
        } else if let Some(value) = environment(name) {
            expanded.push_str(&value);
        } else if !is_hook_variable(name) {
            // Leave a script's own variables alone: `$1`, `$$`, `${name%.*}`.
            expanded.push('$');
            rest = tail;
        }
    }
    Ok(expanded + rest)
}

/// Splits `NAME…` or `{NAME}…` into the name and the rest.
fn split_name(text: &str) -> (&str, &str) {
    let ends_name = |c: char| !c.is_ascii_alphanumeric() && c != '_';
    match text.strip_prefix('{').and_then(|inner| inner.split_once('}')) {
        Some((name, after)) if !name.contains(ends_name) => (name, after),
        _ => text.split_at(text.find(ends_name).unwrap_or(text.len())),
    }
}

fn is_hook_variable(name: &str) -> bool {
    name.starts_with("MTX_") || name.strip_prefix('G').is_some_and(|number| number.parse::<u32>().is_ok())
}

/// Refuses a value from a client that would change the meaning of the command.
fn check(before: &str, name: &str, value: &str) -> Result<(), CommandLineError> {
    let begins_argument = before.trim_end_matches(['"', '\'']).chars().next_back().is_none_or(char::is_whitespace);
    // A `..` in this variable can only come from `recordPath`, which the operator controls.
    let may_ascend = name == "MTX_SEGMENT_PATH";
    if begins_argument && value.starts_with('-') {
        Err(CommandLineError::Option(name.to_owned()))
    } else if !may_ascend && value.split('/').any(|segment| segment == "..") {
        Err(CommandLineError::ParentFolder(name.to_owned()))
    } else {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_group(command: &str, group: &str) -> Result<Vec<String>, CommandLineError> {
        let variables = [("G1".to_owned(), group.to_owned())].into();
        arguments(command, &variables, |name| (name == "HOME").then(|| "/my home/$G1".to_owned()))
    }

    #[test]
    fn segment_path_may_contain_parent_folder() {
        let variables = BTreeMap::from([("MTX_SEGMENT_PATH".to_owned(), "../r/a.mp4".to_owned())]);
        assert_eq!(arguments("upload $MTX_SEGMENT_PATH", &variables, |_| None).unwrap(), ["upload", "../r/a.mp4"]);
    }

    #[test]
    fn variables_expand_once_within_words() {
        let words = with_group("run $G1 '${G1}_a b'\n $HOME $G10 \"$MTX_QUERY\"", "x").unwrap();
        assert_eq!(words, ["run", "x", "x_a b", "/my home/$G1", "", ""]);
    }

    #[test]
    fn a_script_keeps_its_own_variables() {
        let script = "echo $$ $1 $file ${MTX_PATH%/*} $(date) ${ $";
        assert_eq!(with_group(&format!("sh -c '{script}'"), "x").unwrap()[2], script);
    }

    #[test]
    fn option_and_traversal_values_are_rejected() {
        for command in ["run $G1.mp4", "run $G2$G1", "sh -c 'run $G1'", "sh -c 'run \"$G1\"'"] {
            assert_eq!(with_group(command, "-rf"), Err(CommandLineError::Option("G1".into())), "{command}");
        }
        assert_eq!(with_group("run ./$G1 --name=$G1", "-a").unwrap(), ["run", "./-a", "--name=-a"]);
        assert_eq!(with_group("run /videos/$G1", "../a"), Err(CommandLineError::ParentFolder("G1".into())));
        assert_eq!(with_group("run 'a", ""), Err(CommandLineError::Syntax));
    }

    proptest::proptest! {
        #[test]
        fn escaped_query_is_inert_and_reversible(query in "[ -~\n\0ä]{0,12}") {
            let escaped = escape_query(&query);
            assert!(escaped.chars().all(|c| c.is_ascii_alphanumeric() || "%_-.".contains(c)));
            assert_eq!(check("", "MTX_QUERY", &escaped), Ok(()));
            assert_eq!(percent_encoding::percent_decode_str(&escaped).decode_utf8_lossy(), query);
        }
    }
}
