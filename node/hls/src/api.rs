//! API representations of muxers and viewers. Field names and order match MediaMTX.

use std::sync::Arc;

use serde_json::{Value, json};
use weft_base::clock::rfc3339;
use weft_serve::session::registry::{
    Collection, CollectionKind, CollectionRow, FieldType, KickScope, RowFields, SessionRecord,
};

use super::segments::{Muxer, Muxers};
use super::session::{Details, Sessions};

pub(super) fn muxers(muxers: Arc<Muxers>) -> Collection {
    let rows = move || {
        let mut all = muxers.list();
        all.sort_by(|a, b| a.path().cmp(b.path()));
        let of_paths = all.chunk_by(|a, b| a.path() == b.path()).map(<[_]>::to_vec);
        of_paths.map(|of_path| CollectionRow::named(of_path[0].path().to_string(), move || muxer(&of_path))).collect()
    };
    Collection::read_only(CollectionKind::by_path("hlsmuxers", "muxer").with_fields(MUXER_FIELDS), "hlsAddress", rows)
}

pub(super) fn sessions(sessions: Arc<Sessions>) -> Collection {
    let row = |one: Arc<SessionRecord<Details>>| CollectionRow::of_session(one.id, one, session);
    let listed = sessions.clone();
    Collection {
        kind: CollectionKind {
            kick: Some(KickScope::AllNodes),
            ..CollectionKind::by_id("hlssessions", "session").with_fields(SESSION_FIELDS)
        },
        listener: "hlsAddress",
        rows: Box::new(move || listed.records().into_iter().map(row).collect()),
        kick: Box::new(move |id| sessions.kick(id)),
    }
}

const MUXER_FIELDS: RowFields = &[
    (FieldType::Text, "path"),
    (FieldType::Time, "created lastRequest"),
    (FieldType::Count, "outboundBytes outboundFramesDiscarded bytesSent"),
];

/// One row for all muxers of a path, of which there is at least one.
fn muxer(muxers: &[Arc<Muxer>]) -> Value {
    let sent: u64 = muxers.iter().map(|muxer| muxer.outbound_bytes()).sum();
    json!({
        "path": muxers[0].path().as_str(),
        "created": muxers.iter().map(|muxer| muxer.created()).min().map(rfc3339),
        "lastRequest": muxers.iter().map(|muxer| muxer.last_request()).max().map(rfc3339),
        "outboundBytes": sent,
        "outboundFramesDiscarded": muxers.iter().map(|muxer| muxer.discarded()).sum::<u64>(),
        "bytesSent": sent,
    })
}

const SESSION_FIELDS: RowFields = &[
    (FieldType::Text, "id remoteAddr path query user userAgent"),
    (FieldType::Time, "created"),
    (FieldType::Flag, "isCDN"),
    (FieldType::Count, "outboundBytes"),
];

fn session(record: &SessionRecord<Details>) -> Value {
    let status = record.status();
    json!({
        "id": record.id,
        "created": rfc3339(record.created),
        "remoteAddr": record.peer,
        "path": status.path,
        "query": status.query,
        "user": status.user,
        "userAgent": status.user_agent,
        "isCDN": record.details.is_cdn,
        "outboundBytes": record.counters.snapshot().outbound_bytes,
    })
}
