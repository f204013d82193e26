//! Spells path names and templates so that Windows stores them as written.

use std::borrow::Cow;

use crate::id::PathName;

/// No path name contains it, so the escaping is reversible.
const ESCAPE: char = '~';

/// Escapes the parts of a path that Windows would take for a device (`con`, `nul.1`), or shorten (`cam.`).
pub fn windows_name(path: &PathName) -> Cow<'_, str> {
    let escape = |part: &str| {
        let (stem, rest) = part.split_at(part.find('.').unwrap_or(part.len()));
        let mark = |is_needed: bool| is_needed.then_some(ESCAPE);
        stem.chars().chain(mark(is_device(stem))).chain(rest.chars()).chain(mark(part.ends_with('.'))).collect()
    };
    let escaped = path.as_str().split('/').map(escape).collect::<Vec<String>>().join("/");
    if escaped == path.as_str() { path.as_str().into() } else { escaped.into() }
}

/// Reverses [`windows_name`]. Returns `None` for a name that it does not produce.
pub(super) fn path_of_windows_name(name: &str) -> Option<PathName> {
    PathName::new(&name.replace(ESCAPE, "")).ok().filter(|path| windows_name(path) == name)
}

/// Converts backslashes, and replaces the characters that file names cannot contain with `-`. A colon would otherwise
/// hide the recording in an alternate data stream.
pub(super) fn windows_template(text: &str) -> String {
    let text = text.replace('\\', "/");
    // The standard library adds the prefix for long names by itself.
    let text = text.replacen("//?/UNC/", "//", 1).replacen("//?/", "", 1);
    let has_drive = matches!(text.as_bytes(), [letter, b':', ..] if letter.is_ascii_alphabetic());
    let (drive, rest) = text.split_at(if has_drive { 2 } else { 0 });
    drive.to_owned() + &rest.replace([':', '<', '>', '"', '|', '?', '*'], "-")
}

fn is_device(stem: &str) -> bool {
    match stem.to_ascii_lowercase().as_bytes() {
        b"con" | b"prn" | b"aux" | b"nul" => true,
        [b'c', b'o', b'm', digit] | [b'l', b'p', b't', digit] => digit.is_ascii_digit(),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::recording::{FileTemplate, NamedSegment, TemplateError};
    use crate::time::WallClock;

    const START: WallClock = WallClock::from_unix_micros(1_700_000_000_000_000);

    fn path(name: &str) -> PathName {
        PathName::new(name).unwrap()
    }

    #[test]
    fn escapes_devices_and_trailing_dots() {
        for (name, expected) in [
            ("Yard/cam.1", "Yard/cam.1"),
            ("console/com10/com", "console/com10/com"),
            ("CON/nul.x/a/Lpt1", "CON~/nul~.x/a/Lpt1~"),
            ("cam./.../aux.", "cam.~/...~/aux~.~"),
        ] {
            assert_eq!(windows_name(&path(name)), expected);
        }
        assert_eq!(["con", "cam~", "cam."].map(path_of_windows_name), [const { None }; 3]);
    }

    #[test]
    fn templates_accept_drives_and_shares() {
        for (text, name, root) in [
            (r"D:\rec\%path\%s", "D:/rec/con~/1700000000.mp4", "D:/rec/"),
            (r"\\?\D:\rec\\%path\%s", "D:/rec/con~/1700000000.mp4", "D:/rec/"),
            (r"\\nas\video\%path\%s", "//nas/video/con~/1700000000.mp4", "//nas/video/"),
            (r"\\?\UNC\nas\video\%path\%s", "//nas/video/con~/1700000000.mp4", "//nas/video/"),
            (r".\%path/%Y%m%d %H:%M:%S", "./con~/20231114 22-13-20.mp4", "./"),
        ] {
            let template = FileTemplate::for_windows(text, "mp4").unwrap();
            assert_eq!(template.format(&path("con"), START, 0), name);
            assert_eq!(template.root(None).folder, root);
            assert_eq!(template.root(Some(&path("con"))).folder, format!("{root}con~/"));
        }
        assert_eq!(FileTemplate::for_windows(r"r\%path\..\..\%s", "mp4"), Err(TemplateError::LeavesRoot));
    }

    proptest::proptest! {
        #[test]
        fn names_parse_back(name in "((con|NUL|com1|a|\\.){1,3}/){0,2}(con|a|\\.){1,3}") {
            let Ok(path) = PathName::new(&name) else { return Ok(()) };
            let template = FileTemplate::for_windows(r"C:\r\%path\%s", "ts").unwrap();
            let file = template.format(&path, START, 0);
            assert!(file.split('/').all(|part| !part.ends_with('.') && !is_device(part.split('.').next().unwrap())));
            for known in [None, Some(&path)] {
                assert_eq!(template.parse(&file, known, |_| 0), Some(NamedSegment { path: path.clone(), start: START }));
            }
        }
    }
}
