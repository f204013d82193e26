//! Passes `/PATH/~playback/ROUTE` to the playback server, for the page's timeline, and `/PATH/~rewind/ROUTE` for readers
//! who rewind. No path name contains `~`.

use axum::http::Uri;
use weft_proto::id::PathName;
use weft_proto::query::parameter;

/// Returns the playback server's form of a request for recordings. The path is always that of the URL's folder: behind
/// a proxy the page cannot know its name, and the proxy may admit a viewer to that folder only.
pub(super) fn target(uri: &Uri) -> Option<Uri> {
    target_below("/~playback", uri)
}

/// The same for a reader who rewinds. Other players than ours begin at `/PATH/index.m3u8?rewind=1`.
pub(super) fn rewind_target(uri: &Uri) -> Option<Uri> {
    let is_entry = uri.path().ends_with("/index.m3u8") && parameter(uri.query()?, "rewind") == Some("1");
    target_below(if is_entry { "" } else { "/~rewind" }, uri)
}

fn target_below(subfolder: &str, uri: &Uri) -> Option<Uri> {
    let (folder, route) = uri.path().rsplit_once('/')?;
    let path = PathName::new(folder.strip_suffix(subfolder)?.strip_prefix('/')?).ok()?;
    let others = uri.query().unwrap_or_default().split('&').filter(|pair| !pair.starts_with("path="));
    format!("/{route}?path={path}&{}", others.collect::<Vec<_>>().join("&")).parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn folder_names_the_path() {
        let of = |url| target(&Uri::from_static(url)).map(|uri| uri.to_string());
        assert_eq!(of("/a/b/~playback/list?path=other&start=1").as_deref(), Some("/list?path=a/b&start=1"));
        for url in ["/~playback/list", "/cam/playback/list", "/cam/../x/~playback/list", "/cam/~playback/a/list"] {
            assert_eq!(of(url), None, "{url}");
        }
    }
}
