//! Rewrites values as people type them into the one spelling that is stored.

use std::sync::Arc;

use super::{Kind, RENDITIONS, TRANSCODE};
use crate::syntax::error::Origin;
use crate::syntax::tree::{Quoting, YamlEntry, YamlNode, YamlValue};

/// Whether a word without brackets stands for a list of one. `no` and `none` may mean an empty list instead.
pub(crate) fn is_list_of_one(text: &str, origin: &Origin, key: &str, kind: &Kind) -> bool {
    // In a request, JSON must have the right type, unless the key has a short form.
    let takes_words = [TRANSCODE, RENDITIONS].contains(&key)
        || matches!((kind, origin), (Kind::Texts | Kind::Choices(_), Origin::File(..)));
    let is_word = !text.is_empty() && !text.contains([',', ' ', '[']);
    takes_words && is_word && crate::syntax::value::parse_bool(text).is_none() && !text.eq_ignore_ascii_case("none")
}

/// Rewrites the short forms `720` and `H.264` of an entry of `transcode`.
pub(crate) fn transcode_output(item: &Arc<YamlNode>) -> Arc<YamlNode> {
    let name = match &item.body {
        YamlValue::Scalar(text, _) if text.parse::<u16>().is_ok() => format!("{text}p"),
        YamlValue::Scalar(text, _) if text.eq_ignore_ascii_case("h.264") => "h264".to_owned(),
        _ => return item.clone(),
    };
    Arc::new(YamlNode { origin: item.origin.clone(), body: YamlValue::Scalar(name, Quoting::Quoted) })
}

/// Rewrites the short form of an entry, which is just the value of `field`.
pub(crate) fn long_form(item: &Arc<YamlNode>, field: &str) -> Arc<YamlNode> {
    let YamlValue::Scalar(..) = item.body else { return item.clone() };
    let path = YamlEntry { key: field.to_owned(), origin: item.origin.clone(), value: item.clone() };
    Arc::new(YamlNode { origin: item.origin.clone(), body: YamlValue::Map(vec![path]) })
}

#[cfg(test)]
mod tests {
    use crate::{SharedConfig, load};

    fn stored(keys: &str) -> Result<SharedConfig, String> {
        load::text("weft.yml", &format!("paths: {{cam: {{{keys}}}}}"))
            .map(|it| SharedConfig::of(&it.layers))
            .map_err(|errors| errors.to_string())
    }

    #[test]
    fn typed_values_are_stored_in_one_spelling() {
        for (key, typed, usual) in [
            ("source", "'RTSP://Me:Pass@cam/Main'", "'rtsp://Me:Pass@cam/Main'"),
            ("forward", "[{dest: 'RTMP://host/Live#Key'}]", "[{dest: 'rtmp://host/Live#Key'}]"),
            ("recordDeleteAfter", "30 days", "30d"),
            ("recordDeleteAfter", "30D", "30d"),
            ("recordDeleteAfter", "2w", "14d"),
            ("recordDeleteAfter", "1 Hour 30 min", "90m"),
            ("transcode", "720p", "[720p]"),
            ("transcode", "[720]", "[720p]"),
            ("transcode", "[H.264]", "[h264]"),
            ("sourceNodes", "shop", "[shop]"),
        ] {
            let [typed, usual] = [typed, usual].map(|value| stored(&format!("{key}: {value}")).unwrap());
            assert_eq!(typed, usual);
        }
        load::text("weft.yml", "rtspTransports: [tcp]\nmulticastIPRange: ''").unwrap();
    }

    #[test]
    fn ambiguous_values_are_refused() {
        for (keys, cause) in [
            ("recordDeleteAfter: 3M", "minutes or months"),
            ("recordDeleteAfter: 3 months", "in days"),
            ("sourceNodes: 'a, b'", "list"),
            ("sourceNodes: none", "list"),
        ] {
            let message = stored(keys).unwrap_err();
            assert!(message.contains(cause), "{message}");
        }
    }
}
