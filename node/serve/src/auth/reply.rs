//! The body with which an endpoint accepts a client. It is optional, except for a stream key.

use std::sync::Arc;

use serde_json::{Value as Json, json};
use weft_proto::id::PathName;

/// A longer `user` is truncated.
const USER_BYTES_MAX: usize = 256;

const NO_PATH: &str = r#"with `authHTTPStreamKeys`, the response for a publisher must look like {"path": "live/ann"}"#;

const BAD_BITRATE: &str =
    "`maxPublishBitrate` in the response must be a whole number of bits per second, or 0 for no limit";

/// The fields of the endpoint's response for an accepted client.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct EndpointReply {
    /// The public path of a stream key.
    pub(super) path: Option<PathName>,
    pub(super) user: Option<Arc<str>>,
    /// Replaces the path's `maxPublishBitrate`; 0 is no limit.
    pub(super) bitrate_max: Option<u64>,
}

impl EndpointReply {
    /// An error refuses the client, and is for the log.
    pub(super) fn parse(body: &[u8], is_publisher: bool, is_stream_key: bool) -> Result<Self, &'static str> {
        let fields = fields_of(body);
        let mut reply = Self { user: user_name(&fields["user"]), ..Self::default() };
        if is_stream_key {
            // Without a path, the stream would be listed under its secret key.
            reply.path = Some(fields["path"].as_str().and_then(|path| PathName::new(path).ok()).ok_or(NO_PATH)?);
        }
        let bitrate = &fields["maxPublishBitrate"];
        if is_publisher && !bitrate.is_null() {
            // Python writes `2.5 * 10**6` as `2500000.0`. A limit that cannot be read must not become no limit.
            let whole = bitrate.as_f64().filter(|bits| *bits >= 0.0 && bits.fract() == 0.0);
            reply.bitrate_max = Some(whole.ok_or(BAD_BITRATE)? as u64);
        }
        Ok(reply)
    }
}

/// Many endpoints send a page or nothing. PHP sends the byte order mark of its source file.
fn fields_of(body: &[u8]) -> Json {
    weft_base::json::parse(body).unwrap_or_default()
}

/// Reads the field `user`. Only a number, or a string that is not empty, names one.
pub(super) fn user_name(field: &Json) -> Option<Arc<str>> {
    if field.is_number() {
        return Some(field.to_string().into());
    }
    let user = field.as_str().filter(|user| !user.is_empty())?;
    Some(user[..user.floor_char_boundary(USER_BYTES_MAX)].into())
}

/// The body for an edge, without whatever else the endpoint has written.
pub(super) fn for_edge(body: &[u8]) -> String {
    let fields = fields_of(body);
    json!({"user": user_name(&fields["user"]).as_deref(), "maxPublishBitrate": fields["maxPublishBitrate"]}).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_bodies_set_nothing() {
        for body in ["", "OK", "[1]", r#"{"user": {"id": 7}, "path": "a", "maxPublishBitrate": null}"#] {
            assert_eq!(EndpointReply::parse(body.as_bytes(), true, false), Ok(EndpointReply::default()), "{body}");
        }
    }

    #[test]
    fn unreadable_bitrate_refuses_only_publishers() {
        let parse = |bitrate: &str, is_publisher| {
            let body = format!(r#"{{"maxPublishBitrate": {bitrate}}}"#);
            EndpointReply::parse(body.as_bytes(), is_publisher, false).map(|reply| reply.bitrate_max)
        };
        assert_eq!(parse("2500000.0", true), Ok(Some(2_500_000)));
        assert_eq!(parse("0", true), Ok(Some(0)));
        for bitrate in ["-1", "0.5", r#""8M""#, "true"] {
            assert_eq!(parse(bitrate, true), Err(BAD_BITRATE), "{bitrate}");
            assert_eq!(parse(bitrate, false), Ok(None), "{bitrate}");
        }
    }

    #[test]
    fn numeric_user_after_a_byte_order_mark() {
        let reply = EndpointReply::parse("\u{feff}{\"user\": 4711}".as_bytes(), false, false).unwrap();
        assert_eq!(reply.user.as_deref(), Some("4711"));
    }

    #[test]
    fn edge_gets_only_known_fields() {
        let body = for_edge(br#"{"user": "ann", "maxPublishBitrate": 5, "card": "4111"}"#);
        assert!(!body.contains("4111"));
        let expected = EndpointReply { path: None, user: Some("ann".into()), bitrate_max: Some(5) };
        assert_eq!(EndpointReply::parse(body.as_bytes(), true, false), Ok(expected));
    }
}
