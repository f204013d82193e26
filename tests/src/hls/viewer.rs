//! A strict viewer that checks playlists, and the media that they name.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use super::playlist::Playlist;
use super::rules::{Conditions, PlaylistChecker};
use crate::http;

/// Downloads by name, shared by all viewers of a server. A name must always have the same content.
pub type Contents = Arc<Mutex<HashMap<String, Vec<u8>>>>;

/// A viewer of one rendition.
#[derive(Debug)]
pub struct Viewer {
    server: SocketAddr,
    folder: String,
    playlist: String,
    contents: Contents,
    last: Option<Playlist>,
    checker: PlaylistChecker,
    /// Segments seen.
    pub segments: usize,
    /// Parts seen.
    pub parts: usize,
    /// Discontinuities seen.
    pub discontinuities: usize,
    /// Segments whose first part is not independent.
    pub dependent: usize,
    /// The number of times a playlist was stale.
    pub behind: usize,
    /// The viewer ignores parts and does not use blocking reloads.
    ignores_parts: bool,
    /// The downloads since the last [`Self::take_fresh`], in order.
    fresh: Vec<Vec<u8>>,
}

/// How long one node may lag behind another, even on a busy machine.
const LAG_MAX: Duration = Duration::from_millis(500);

impl Viewer {
    /// Waits for the multivariant playlist and selects its first media playlist.
    pub fn join(server: SocketAddr, path: &str, contents: &Contents) -> Self {
        let index = format!("/{path}/index.m3u8");
        let first = http::fetch(server, "GET", &index, "", 30).expect("an answer");
        assert_eq!(first.status, 302, "{}", first.head);
        let second = format!("/{path}/{}", first.header("location").expect("a Location header"));
        let multivariant = http::fetch(server, "GET", &second, "", 30).expect("an answer");
        assert_eq!(multivariant.status, 200, "{}: {}", multivariant.head, multivariant.text());
        let text = multivariant.text();
        let mut checker = PlaylistChecker::new(Conditions { is_steady: true, ..Conditions::default() });
        assert_conforms(&checker.multivariant(&text), &text);
        let playlist = text.lines().find(|line| !line.starts_with('#')).expect("a URI").to_owned();
        Self {
            server,
            folder: format!("/{path}/"),
            playlist,
            contents: contents.clone(),
            last: None,
            checker,
            segments: 0,
            parts: 0,
            discontinuities: 0,
            dependent: 0,
            behind: 0,
            ignores_parts: false,
            fresh: Vec::new(),
        }
    }

    /// Acts as a player without low-latency support.
    #[must_use]
    pub const fn without_parts(mut self) -> Self {
        self.ignores_parts = true;
        self
    }

    /// Allows gaps, for a node that will be partitioned.
    #[must_use]
    pub const fn with_gaps(mut self) -> Self {
        self.checker.conditions.was_cut_off = true;
        self
    }

    /// Returns the parts and segments downloaded since the last call, in media order. Segments repeat their parts'
    /// media.
    pub fn take_fresh(&mut self) -> Vec<Vec<u8>> {
        std::mem::take(&mut self.fresh)
    }

    /// Tolerates lag between nodes behind a balancer. Stale playlists are then requested again.
    pub const fn over_several_nodes(mut self) -> Self {
        self.checker.conditions.has_several_nodes = true;
        self
    }

    /// Whether a non-blocking reload returned an older playlist than the previous one.
    fn is_behind(&self, list: &Playlist) -> bool {
        self.last.as_ref().is_some_and(|last| last.part_target.is_none() && list.end() < last.end())
    }

    fn get(&self, uri: &str, more: &str) -> http::BinaryAnswer {
        let path = format!("{}{uri}{}{more}", self.folder, if more.is_empty() || uri.contains('?') { "" } else { "?" });
        http::fetch(self.server, "GET", &path, "", 60).unwrap_or_else(|error| panic!("{path}: {error}"))
    }

    /// Waits for a playlist update, then checks the playlist and any new media.
    pub fn step(&mut self) {
        let wait = match &self.last {
            Some(last) if last.part_target.is_some() && !self.ignores_parts => {
                format!("&_HLS_msn={}&_HLS_part={}", last.end(), last.open.parts.len())
            }
            Some(last) => {
                std::thread::sleep(Duration::from_millis(last.target * 500));
                String::new()
            }
            None => String::new(),
        };
        let mut answer = self.get(&self.playlist, &wait);
        let begun = Instant::now();
        let is_behind =
            |answer: &http::BinaryAnswer| answer.status == 200 && self.is_behind(&Playlist::parse(&answer.text()));
        let was_behind = self.checker.conditions.has_several_nodes && is_behind(&answer);
        while was_behind && is_behind(&answer) && begun.elapsed() < LAG_MAX {
            answer = self.get(&self.playlist, &wait);
        }
        self.behind += usize::from(was_behind);
        assert_eq!(answer.status, 200, "{}{wait}: {}", self.playlist, answer.text());
        assert_eq!(answer.header("content-type"), Some("application/vnd.apple.mpegurl"));
        let list = Playlist::parse(&answer.text());
        assert_conforms(&self.checker.media(0, &list.text), &list.text);
        self.load(&list);
        self.last = Some(list);
    }

    /// Requests a delta update and checks that it matches the end of the last playlist.
    pub fn check_delta(&self) {
        let answer = self.get(&self.playlist, "&_HLS_skip=YES");
        let delta = Playlist::parse(&answer.text());
        assert_eq!(answer.text().contains("#EXT-X-SKIP"), delta.skipped > 0);
        for (index, segment) in delta.segments.iter().enumerate() {
            let number = delta.sequence + (delta.skipped + index) as u64;
            if let Some(known) = self.checker.known_segment(0, number) {
                assert_eq!((segment.duration, bare(&segment.uri)), (known.duration, bare(&known.uri)), "delta update");
            }
        }
    }

    /// Downloads new media and checks that each segment equals its concatenated parts.
    fn load(&mut self, list: &Playlist) {
        let before = self.last.as_ref();
        for segment in &list.segments {
            let is_new = before.is_none_or(|last| last.segments.iter().all(|known| known.uri != segment.uri));
            if !is_new || segment.gap {
                continue;
            }
            self.segments += 1;
            self.discontinuities += usize::from(segment.discontinuity);
            self.dependent += usize::from(segment.parts.first().is_some_and(|part| !part.independent));
            let whole = self.content(&segment.uri);
            if let Some(map) = &segment.map {
                assert!(self.content(map).windows(4).any(|four| four == b"moov"), "{map}");
                assert_eq!(&whole[4..8], b"moof", "{}", segment.uri);
            } else {
                assert!(whole.len().is_multiple_of(188) && whole[0] == 0x47, "{}", segment.uri);
            }
            if !segment.parts.is_empty() && !self.ignores_parts {
                let parts: Vec<Vec<u8>> = segment.parts.iter().map(|part| self.content(&part.uri)).collect();
                assert!(parts.concat() == whole, "the parts of {} are not the segment", segment.uri);
            }
            self.fresh.push(whole);
        }
        for part in list.open.parts.iter().filter(|_| !self.ignores_parts) {
            let is_new = before.is_none_or(|last| last.open.parts.iter().all(|known| known.uri != part.uri));
            if is_new {
                self.parts += 1;
                let content = self.content(&part.uri);
                self.fresh.push(content);
            }
        }
    }

    /// Downloads a URI and checks that it matches earlier downloads.
    fn content(&self, uri: &str) -> Vec<u8> {
        let answer = self.get(uri, "");
        assert_eq!(answer.status, 200, "{uri}: {}", answer.text());
        assert!(!answer.body.is_empty(), "{uri} is empty");
        let mut contents = self.contents.lock().expect("no viewer panics with it");
        let before = contents.entry(bare(uri).to_owned()).or_insert_with(|| answer.body.clone());
        assert!(*before == answer.body, "{uri} has two contents, of {} and {} bytes", before.len(), answer.body.len());
        answer.body
    }
}

#[track_caller]
fn assert_conforms(broken: &[String], playlist: &str) {
    assert!(broken.is_empty(), "{}\n{playlist}", broken.join("\n"));
}

/// Strips the session query from a URI.
fn bare(uri: &str) -> &str {
    uri.split('?').next().unwrap_or(uri)
}
