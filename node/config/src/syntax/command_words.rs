//! Splits the command of a hook into words.
//!
//! Quoting follows the POSIX shell, except that `#` does not start a comment, as in MediaMTX: `notify #general` has two
//! words. `shlex` and `shell-words` would drop the second.
//!
//! On Windows a backslash separates folders, so it only escapes quotes and line breaks. The same commands are valid on
//! both systems, because a cluster shares them.

use weft_base::sys::process::BACKSLASH_ESCAPES;

/// Splits a command into words; `None` if it has an unclosed quote or a trailing backslash.
pub fn split(command: &str) -> Option<Vec<String>> {
    split_with(command, BACKSLASH_ESCAPES)
}

fn split_with(command: &str, backslash_escapes: bool) -> Option<Vec<String>> {
    let command = command.replace("\r\n", "\n");
    let (mut words, mut word, mut quote) = (Vec::new(), None::<String>, None);
    let mut chars = command.chars();
    while let Some(c) = chars.next() {
        match (c, quote) {
            ('\'' | '"', None) => {
                quote = Some(c);
                word.get_or_insert_default();
            }
            _ if quote == Some(c) => quote = None,
            ('\\', None | Some('"')) => match chars.next()? {
                '\n' => {}
                ' ' | '\t' if !backslash_escapes && quote.is_none() => {
                    words.push(word.take().unwrap_or_default() + "\\");
                }
                other if !backslash_escapes && !"\"'".contains(other) => {
                    word.get_or_insert_default().extend(['\\', other]);
                }
                escaped if quote.is_none() || "$`\"\\".contains(escaped) => word.get_or_insert_default().push(escaped),
                other => word.get_or_insert_default().extend(['\\', other]),
            },
            (' ' | '\t' | '\n', None) => words.extend(word.take()),
            _ => word.get_or_insert_default().push(c),
        }
    }
    words.extend(word);
    quote.is_none().then_some(words)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn splits_like_a_shell_without_comments() {
        for (command, expected) in [
            ("notify #general done", &["notify", "#general", "done"][..]),
            ("a \\\n  b \\\r\n c\\\nd", &["a", "b", "cd"]),
            (r#"a '' "b 'c'"d 'e\' f\ g"#, &["a", "", "b 'c'd", "e\\", "f g"]),
            (r#""\$ \" \\ \n""#, &[r#"$ " \ \n"#]),
            (" \n", &[]),
        ] {
            assert_eq!(split(command).unwrap(), expected, "{command}");
        }
        assert!(["a 'b", "a \"b", "a\\"].into_iter().all(|command| split(command).is_none()));
    }

    #[test]
    fn windows_keeps_backslashes() {
        let command = r#"C:\bin\copy.exe D:\ \\nas\$MTX_PATH "C:\Program Files\a \"b\"" \
            end"#;
        let expected = [r"C:\bin\copy.exe", r"D:\", r"\\nas\$MTX_PATH", r#"C:\Program Files\a "b""#, "end"];
        assert_eq!(split_with(command, false).unwrap(), expected);
    }

    proptest::proptest! {
        #[test]
        fn validity_is_the_same_on_all_systems(command in r#"[a \n\\'"]{0,10}"#) {
            assert_eq!(split_with(&command, true).is_some(), split_with(&command, false).is_some());
        }
    }
}
