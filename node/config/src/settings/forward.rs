//! The `forward` key: its types and its rules.
//!
//! Mistakes are only warnings, because a stored configuration may have any entry. The API shows such an entry as failed.

use std::fmt;
use std::time::Duration;

use serde_json::Value as Json;
use weft_proto::media::Language;

use super::model::Config;
use super::renditions;
use super::rules::report;
use super::sources::fingerprint;
use crate::keys::key_set::KeySet;
use crate::keys::layers::Layers;
use crate::keys::protocols::sections;
use crate::keys::section::Violation;
use crate::limits::FORWARDS_PER_PATH_MAX;
use crate::syntax::forward_url::{parse_template, redacted, without_tunnel};
use crate::syntax::source_url;
use crate::syntax::url_secrets::REDACTED;
use crate::syntax::value::parse_duration;

const YOUTUBE_HINT: &str = "will fail TLS, because YouTube's certificate does not cover its RTMP hosts: with `rtmps://`, \
     write `rtmps.youtube.com` instead of `rtmp.youtube.com`, as in `rtmps://a.rtmps.youtube.com/live2`";

/// Where a path is forwarded to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ForwardConfig {
    /// `forward`, including the entries that have a mistake.
    pub destinations: Vec<Destination>,
    /// `forwardExclusive`: stop while the node is cut off from its cluster.
    pub is_exclusive: bool,
    /// Whether an entry has `fillerFor`, even an invalid one.
    has_filler_key: bool,
}

/// An entry of `forward`.
#[derive(Clone, PartialEq, Eq)]
pub struct Destination {
    /// `dest`, with its variables.
    template: String,
    /// `destFingerprint`, as written.
    pub fingerprint: String,
    /// `whipBearerToken`.
    pub bearer_token: String,
    /// `moqTransport`, as written.
    pub transport: String,
    /// `audioTrack`, as written.
    pub audio_track: String,
    /// `rendition`, as written.
    pub rendition: String,
    /// The entry of `renditions` that it names.
    pub video: Option<renditions::RenditionEntry>,
    /// `fillerFor`: how long the filler is sent after a publisher. With `None`, it is always sent.
    pub filler_for: Option<Duration>,
    /// `disabled`.
    pub is_disabled: bool,
    /// Why the entry cannot be used. It quotes no secret.
    pub mistake: Option<String>,
}

/// The value of `audioTrack`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AudioSelector {
    /// By position among the audio tracks, from 0.
    Index(u8),
    /// The first in this language.
    Language(Language),
    /// The first audio description.
    Description,
}

impl Config {
    /// Whether a path is forwarded through a tunnel, which nodes of 0.5.0 cannot do.
    pub fn uses_forward_tunnel(&self) -> bool {
        let mut destinations = self.paths.iter().flat_map(|(_, path)| &path.forward.destinations);
        destinations.any(|destination| destination.protocol() != destination.scheme())
    }

    /// Whether a forward has `fillerFor`, which nodes of 0.5.0 cannot read.
    pub fn uses_filler_limit(&self) -> bool {
        self.paths.iter().any(|(_, path)| path.forward.has_filler_key)
    }

    /// Whether a source or a forward has a URL with this scheme.
    pub fn uses_scheme(&self, scheme: &str) -> bool {
        self.paths.iter().any(|(_, path)| {
            let is_pulled = path.pulled().is_some_and(|source| source.kind.schemes.contains(&scheme));
            is_pulled || path.forward.destinations.iter().any(|destination| destination.scheme() == Some(scheme))
        })
    }
}

impl ForwardConfig {
    /// The longest `fillerFor`, if any entry has one.
    pub fn longest_filler(&self) -> Option<Duration> {
        self.destinations.iter().filter_map(|destination| destination.filler_for).max()
    }

    pub(crate) fn of(keys: &KeySet) -> Self {
        let mut destinations: Vec<Destination> = Vec::new();
        let records = if keys.is_set("forward") { keys.records("forward") } else { Default::default() };
        // One entry beyond the limit is kept, to report it.
        for record in records.iter().take(FORWARDS_PER_PATH_MAX + 1) {
            let mut destination = Destination::of(record);
            destination.mistake = destination.find_mistake(&destinations);
            if destination.filler_for.is_none() && !record["fillerFor"].is_null() {
                destination.mistake.get_or_insert_with(|| "`fillerFor` expects a duration such as `2m` or `0s`".into());
            }
            match renditions::named_entry(keys, &destination.rendition) {
                Ok(entry) => destination.video = entry,
                Err(why) => _ = destination.mistake.get_or_insert(format!("`rendition` {why}")),
            }
            destinations.push(destination);
        }
        Self {
            destinations,
            is_exclusive: !keys.is_set("forwardExclusive") || keys.bool("forwardExclusive"),
            has_filler_key: records.iter().any(|record| !record["fillerFor"].is_null()),
        }
    }
}

impl Destination {
    /// The URL's scheme, if a protocol supports it.
    pub fn scheme(&self) -> Option<&'static str> {
        let (scheme, _) = self.template.split_once("://")?;
        schemes().find(|known| *known == scheme)
    }

    /// Like [`Self::scheme`], without the name of a tunnel.
    pub fn protocol(&self) -> Option<&'static str> {
        self.scheme().map(without_tunnel)
    }

    /// Expands `$MTX_PATH` and `$G1`, `$G2`, …; `None` if the name would lead to an unintended host or folder.
    pub fn url_for(&self, name: &str, groups: &[String]) -> Option<String> {
        source_url::with_path(&self.template, name, groups)
    }

    /// Whether the entry is usable and switched on.
    pub const fn is_active(&self) -> bool {
        self.mistake.is_none() && !self.is_disabled
    }

    /// Whether a connection can continue with the other entry. Only `fillerFor` may differ.
    pub fn has_connection_of(&self, other: &Self) -> bool {
        Self { filler_for: other.filler_for, ..self.clone() } == *other
    }

    /// The audio track that the entry names, if any.
    pub fn audio_selector(&self) -> Option<AudioSelector> {
        let name = self.audio_track.as_str();
        match name.parse::<u8>() {
            Ok(number) => number.checked_sub(1).map(AudioSelector::Index),
            Err(_) if name.eq_ignore_ascii_case("description") => Some(AudioSelector::Description),
            Err(_) => Language::named(name).map(AudioSelector::Language),
        }
    }

    /// `dest` without its secrets.
    pub fn shown_url(&self) -> String {
        redacted(&self.template).shown
    }

    /// `whipBearerToken` as the API shows it.
    pub fn shown_token(&self) -> &'static str {
        if self.bearer_token.is_empty() { "" } else { REDACTED }
    }

    /// The secrets that a server could quote, given a result of [`Self::url_for`].
    pub fn secrets(&self, url: &str) -> Vec<String> {
        let mut secrets = redacted(url).secrets;
        secrets.push(self.bearer_token.clone());
        secrets
    }

    fn of(record: &Json) -> Self {
        let text = |field: &str| record[field].as_str().unwrap_or_default().to_owned();
        Self {
            template: text("dest"),
            fingerprint: text("destFingerprint"),
            bearer_token: text("whipBearerToken"),
            transport: text("moqTransport"),
            audio_track: text("audioTrack"),
            rendition: text("rendition"),
            video: None,
            filler_for: parse_duration(&text("fillerFor")),
            // A value that is no boolean must not start a broadcast.
            is_disabled: !matches!(record["disabled"], Json::Null | Json::Bool(false)),
            mistake: None,
        }
    }

    /// Whether RTMPS goes to one of YouTube's hosts for plain RTMP. A pinned certificate needs no matching name.
    fn has_wrong_youtube_host(&self) -> bool {
        let is_unencrypted_host = |host: &str| host.to_ascii_lowercase().ends_with(".rtmp.youtube.com");
        self.scheme() == Some("rtmps")
            && self.fingerprint.is_empty()
            && parse_template(&self.template).is_ok_and(|url| url.host_str().is_some_and(is_unencrypted_host))
    }

    fn find_mistake(&self, earlier: &[Self]) -> Option<String> {
        if earlier.len() == FORWARDS_PER_PATH_MAX {
            return Some(format!("a path can have at most {FORWARDS_PER_PATH_MAX} destinations"));
        }
        if self.scheme().is_none() {
            let schemes: Vec<_> = schemes().map(|scheme| format!("`{scheme}://`")).collect();
            return Some(format!("`dest` expects a URL that starts with one of {}", schemes.join(", ")));
        }
        if let Err(error) = parse_template(&self.template) {
            return Some(format!("the URL in `dest` is invalid: {error}"));
        }
        let section =
            sections().find(|section| self.scheme().is_some_and(|own| section.forward_schemes.contains(&own)));
        if let Some(mistake) = section.and_then(|section| (section.destination_mistake)(&self.template)) {
            return Some(mistake);
        }
        if !self.fingerprint.is_empty() && fingerprint(&self.fingerprint).is_none() {
            return Some("`destFingerprint` expects the 64 hexadecimal digits of a SHA-256".into());
        }
        if !matches!(&*self.transport, "" | "quic" | "webtransport") {
            return Some("`moqTransport` expects `quic` or `webtransport`".into());
        }
        if self.audio_selector().is_none() && !self.audio_track.is_empty() {
            return Some("`audioTrack` expects a number from 1, a language such as `fra`, or `description`".into());
        }
        let is_same = |other: &Self| (&other.template, &other.bearer_token) == (&self.template, &self.bearer_token);
        let is_twin = !self.is_disabled && earlier.iter().filter(|other| !other.is_disabled).any(is_same);
        is_twin.then(|| "an earlier entry has the same `dest`".into())
    }
}

impl fmt::Debug for Destination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Destination").field("url", &self.shown_url()).finish_non_exhaustive()
    }
}

/// Warns about entries that cannot work.
pub(crate) fn check(layers: &mut Layers, config: &Config) {
    for (name, path) in config.paths.iter() {
        for (number, destination) in (1..).zip(&path.forward.destinations) {
            let problem = match &destination.mistake {
                Some(mistake) => format!("is ignored: {mistake}"),
                None if destination.has_wrong_youtube_host() => YOUTUBE_HINT.to_owned(),
                None => continue,
            };
            let message = format!("path `{name}`: entry {number} of `forward` {problem}");
            report(layers, Some(name), Violation::warning(&["forward"], message));
        }
    }
}

fn schemes() -> impl Iterator<Item = &'static str> {
    sections().flat_map(|section| section.forward_schemes).copied()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn destination(url: &str) -> Destination {
        Destination::of(&json!({"dest": url}))
    }

    #[test]
    fn rendition_must_be_listed() {
        let forward = "[{dest: 'rtmp://h/a', rendition: low}, {dest: 'rtmp://h/b', rendition: tiny}]";
        let config = crate::testing::config(&format!(
            "paths: {{a: {{renditions: [{{name: low, track: 2}}], forward: {forward}}}}}"
        ));
        let [low, tiny] = &config.paths.iter().next().unwrap().1.forward.destinations[..] else {
            panic!("two entries")
        };
        assert_eq!((low.video.is_some(), low.is_active(), tiny.is_active()), (true, true, false));
    }

    #[test]
    fn filler_limit_is_a_duration() {
        for (value, seconds, is_active) in [
            ("2m", Some(120), true),
            ("0", Some(0), true),
            ("''", None, true),
            ("2", None, false),
            ("[1s]", None, false),
        ] {
            let yaml = format!("paths: {{a: {{forward: [{{dest: 'rtmp://h/a', fillerFor: {value}}}]}}}}");
            let config = crate::testing::config(&yaml);
            let entry = &config.paths.iter().next().unwrap().1.forward.destinations[0];
            assert_eq!((entry.filler_for, entry.is_active()), (seconds.map(Duration::from_secs), is_active), "{value}");
        }
    }

    #[test]
    fn mistakes_name_the_fix_and_no_secret() {
        let earlier = [destination("rtmp://h/live#hidden")];
        for (record, part) in [
            (json!({}), "`whips://`"),
            (json!({"dest": "http://h/hidden"}), "`rtmp://`"),
            (json!({"dest": "rtmp://h:port/live#hidden"}), "invalid port number"),
            (json!({"dest": "srt://:9000"}), "invalid"),
            (json!({"dest": "srt://$G1:1?streamid=hidden&latency=2000000"}), "OBS count microseconds"),
            (json!({"dest": "srt://h:1?maxbw=6M"}), "bytes per second"),
            (json!({"dest": "srt://h:1?mode=listener"}), "cannot listen"),
            (json!({"dest": "rtsps://h/a", "destFingerprint": "00"}), "64 hexadecimal digits"),
            (json!({"dest": "rtmp://h/a", "audioTrack": "0"}), "a number from 1"),
            (json!({"dest": "udp://238.0.0.1"}), "a port"),
            (json!({"dest": "udp://238.0.0.1:1?ttl=300"}), "`ttl`"),
            (json!({"dest": "rtmp://h/live#hidden"}), "the same `dest`"),
        ] {
            let mistake = Destination::of(&record).find_mistake(&earlier).unwrap();
            assert!(mistake.contains(part) && !mistake.contains("hidden"), "{mistake}");
        }
        for url in [
            "rtmp://h/live#other",
            "rtsp://$G1:$G2/$MTX_PATH",
            "srt://h:1?streamid=#!::r=a,m=publish",
            "srt://h:$G1?passphrase=$G2",
        ] {
            assert_eq!(destination(url).find_mistake(&earlier), None, "{url}");
        }
    }

    #[test]
    fn variables_are_expanded() {
        let url = destination("rtmp://$G1.lan/live#$MTX_PATH");
        assert_eq!(url.url_for("a/b", &["a".into()]).unwrap(), "rtmp://a.lan/live#a/b");
        assert_eq!(url.url_for("a/b", &["other.example/".into()]), None);
    }
}
