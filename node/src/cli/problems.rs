//! `weft problems`, and the list of problems as other commands show it.

use serde_json::{Value, json};
use weft_admin::problems::{ProblemEntry, ProblemList, ProblemSeverity};
use weft_base::exit::Exit;
use weft_base::text::{count, sanitize};

use super::client::{ApiClient, ApiClientError};
use super::table::{age, wrapped};
use super::{finish, say};

const ROUTE: &str = "/cluster/problems";

/// Prints the list. The exit code tells its worst severity.
pub(super) fn run(api: &ApiClient) -> Exit {
    // The JSON is passed on unchanged, because a newer node may add fields.
    let fetched = api.get::<Value>(ROUTE).and_then(|json| {
        let list =
            serde_json::from_value(json.clone()).map_err(|error| ApiClientError::BadAnswer(error.to_string()))?;
        Ok((json, list))
    });
    let (json, ProblemList { items, .. }) = match fetched {
        Ok(fetched) => fetched,
        Err(error) => return finish(Err(error)),
    };
    if api.json {
        say(&json.to_string());
    } else if items.is_empty() {
        say("no problems");
    } else {
        say(&items.iter().map(details).collect::<Vec<_>>().join("\n\n"));
    }
    match items.iter().map(|problem| problem.severity).min() {
        Some(ProblemSeverity::Error) => Exit::Errors,
        Some(ProblemSeverity::Warning) => Exit::Warnings,
        Some(ProblemSeverity::Note) | None => Exit::Ok,
    }
}

pub(super) fn fetch(api: &ApiClient) -> Result<Vec<ProblemEntry>, ApiClientError> {
    api.get::<ProblemList>(ROUTE).map(|list| list.items)
}

/// Formats a line for each problem, or one that says why they are unknown.
pub(super) fn lines(problems: &Result<Vec<ProblemEntry>, ApiClientError>) -> Vec<String> {
    match problems {
        Ok(problems) => problems.iter().map(line).collect(),
        Err(error) => vec![sanitize(&format!("problems unknown: {error}"))],
    }
}

/// Like [`lines`], but at most `max`. The last one then counts the rest.
pub(super) fn some_lines(problems: &Result<Vec<ProblemEntry>, ApiClientError>, max: usize) -> Vec<String> {
    let mut lines = lines(problems);
    if lines.len() > max {
        let rest = lines.split_off(max - 1);
        lines.push(format!("and {}: run `weft problems`", count(rest.len(), "other problem")));
    }
    lines
}

fn line(problem: &ProblemEntry) -> String {
    sanitize(&format!("{}{}: {} ({})", label(problem.severity), problem.what(), problem.cause, circumstances(problem)))
}

fn details(problem: &ProblemEntry) -> String {
    let severity = label(problem.severity);
    let indent = " ".repeat(severity.len());
    let head = format!("{} ({}) [{}]", problem.what(), circumstances(problem), problem.code);
    let cause = wrapped(&format!("{indent}cause:  "), &problem.cause);
    let remedy = wrapped(&format!("{indent}remedy: "), &problem.remedy);
    [wrapped(severity, &head), cause, remedy].join("\n")
}

/// Where and for how long: `on a, for 5m`.
fn circumstances(problem: &ProblemEntry) -> String {
    let place = problem.place().map(|place| place + ", ").unwrap_or_default();
    format!("{place}for {}", age(&json!(problem.since)))
}

/// A severity, padded so that the texts after it align.
pub(super) const fn label(severity: ProblemSeverity) -> &'static str {
    match severity {
        ProblemSeverity::Error => "ERROR ",
        ProblemSeverity::Warning => "WARN  ",
        ProblemSeverity::Note => "note  ",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_of_a_camera_stays_text() {
        let problem =
            ProblemEntry { title: "Source failing".into(), cause: "\u{1b}[2J\nok".into(), ..ProblemEntry::default() };
        assert!([line(&problem), details(&problem)].iter().all(|text| !text.contains('\u{1b}')));
        assert_eq!(line(&problem).lines().count(), 1);
    }

    #[test]
    fn short_view_counts_the_rest() {
        let shown = some_lines(&Ok(vec![ProblemEntry::default(); 9]), 3);
        assert_eq!(shown.len(), 3);
        assert_eq!(shown[2], "and 7 other problems: run `weft problems`");
    }
}
