//! API representation of sessions, with MediaMTX's fields.

use std::sync::Arc;

use moq_net::Version;
use serde_json::{Value, json};
use weft_base::clock::rfc3339;
use weft_config::protocols::moq::WEBTRANSPORT_ADDRESS;
use weft_serve::session::registry::{
    Collection, CollectionKind, FieldType, RowFields, SessionKind, SessionRecord, SessionTable,
};

use crate::quic::MoqTransport;

pub(crate) static KIND: SessionKind = SessionKind { name: "moqSession", protocol: "MoQ" };

const FIELDS: RowFields = &[
    (FieldType::Text, "id remoteAddr state path query user userAgent transport version"),
    (FieldType::Time, "created"),
    (FieldType::Count, "inboundBytes outboundBytes"),
];

#[derive(Debug)]
pub(crate) struct SessionDetails {
    pub(crate) transport: MoqTransport,
    pub(crate) version: Version,
}

pub(crate) fn collection(table: &Arc<SessionTable<SessionDetails>>) -> Collection {
    let list = CollectionKind::by_id("moqsessions", "session").with_fields(FIELDS);
    Collection::of_sessions(list, WEBTRANSPORT_ADDRESS, table, |_| true, describe)
}

fn describe(record: &SessionRecord<SessionDetails>) -> Value {
    let status = record.status();
    let counters = record.counters.snapshot();
    json!({
        "id": record.id,
        "created": rfc3339(record.created),
        "remoteAddr": record.peer,
        "state": status.state(),
        "path": status.path,
        "query": status.query,
        "user": status.user,
        "userAgent": status.user_agent,
        "transport": record.details.transport.name(),
        // MediaMTX names a draft as ALPN does.
        "version": record.details.version.as_str().replace("moq-transport", "moqt"),
        "inboundBytes": counters.inbound_bytes,
        "outboundBytes": counters.outbound_bytes,
    })
}
