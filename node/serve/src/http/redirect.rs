//! `sourceRedirect` and `fallback` for HTTP-based players.

use weft_config::Config;
use weft_config::redirect::RedirectTarget;
use weft_proto::id::PathName;

/// Returns the `Location` for a `PATH/FILE` request that found no stream. The query may contain credentials, so it is
/// only forwarded within this cluster.
pub fn location(config: &Config, path: &PathName, file: &str, query: &str) -> Option<String> {
    match config.redirect(path)? {
        RedirectTarget::Path(target) => {
            // Relative, because a proxy may serve this node under a path prefix.
            let root = "../".repeat(path.as_str().split('/').count());
            let mark = if query.is_empty() { "" } else { "?" };
            Some(format!("{root}{target}/{file}{mark}{query}"))
        }
        RedirectTarget::Url(url) if url.scheme().starts_with("http") => {
            let mut url = url.clone();
            let is_file = url.path().ends_with(".m3u8") || url.path().ends_with("/whep");
            if !is_file {
                url.path_segments_mut().ok()?.pop_if_empty().push(file);
            }
            let ending = file.rsplit('.').next()?;
            url.path().ends_with(ending).then(|| url.to_string())
        }
        RedirectTarget::Url(_) => None,
    }
}
