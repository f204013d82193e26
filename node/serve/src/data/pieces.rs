//! Splits a post into pieces that fit into a request between nodes, and joins them again.

use std::collections::HashMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::Instant;
use uuid::Uuid;

/// A second of payloads in Base64, with their other fields.
pub const POST_BYTES_MAX: usize = 512 << 10;

/// A request has at most 64 KB, and escaping at most doubles a piece of valid JSON.
const PIECE_BYTES: usize = 30 << 10;

/// The posts that may be incomplete at once, and for how long.
const OPEN_POSTS_MAX: usize = 64;
const OPEN_POST_TIMEOUT: Duration = Duration::from_secs(10);

/// A part of a post's body.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct PostPiece {
    post: Uuid,
    offset: usize,
    text: String,
    is_last: bool,
}

/// The result of adding a piece.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Assembly {
    Whole(String),
    Incomplete,
    Refused,
}

/// The beginnings of posts.
#[derive(Debug, Default)]
pub(super) struct OpenPosts(HashMap<Uuid, (Instant, String)>);

/// Returns the pieces, which must be sent one after another.
pub(super) fn split(body: &str) -> Vec<PostPiece> {
    let post = Uuid::new_v4();
    let mut pieces = Vec::new();
    let mut offset = 0;
    while offset < body.len() {
        let end = body.floor_char_boundary(offset + PIECE_BYTES);
        pieces.push(PostPiece { post, offset, text: body[offset..end].to_owned(), is_last: end == body.len() });
        offset = end;
    }
    pieces
}

impl OpenPosts {
    pub(super) fn add(&mut self, PostPiece { post, offset, text, is_last }: PostPiece, now: Instant) -> Assembly {
        self.0.retain(|_, (since, _)| now - *since < OPEN_POST_TIMEOUT);
        let (since, mut body) = self.0.remove(&post).unwrap_or((now, String::new()));
        if offset != body.len() || offset + text.len() > POST_BYTES_MAX || !is_last && self.0.len() >= OPEN_POSTS_MAX {
            return Assembly::Refused;
        }
        body.push_str(&text);
        if is_last {
            return Assembly::Whole(body);
        }
        self.0.insert(post, (since, body));
        Assembly::Incomplete
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn body_arrives_whole_or_not_at_all() {
        let (body, now) = ("ä€".repeat(20_000), Instant::now());
        let mut open = OpenPosts::default();
        let last = split(&body).into_iter().map(|piece| open.add(piece, now)).last();
        assert_eq!(last, Some(Assembly::Whole(body.clone())));

        let mut pieces = split(&body).into_iter();
        assert_eq!(open.add(pieces.next().unwrap(), now), Assembly::Incomplete);
        assert!(pieces.all(|piece| open.add(piece, now + OPEN_POST_TIMEOUT) == Assembly::Refused));
        assert!(open.0.is_empty());
    }
}
