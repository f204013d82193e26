//! API representation of connections. Field names and order match MediaMTX: current fields, then deprecated ones.

use std::sync::Arc;

use serde_json::{Value, json};
use weft_base::clock::rfc3339;
use weft_serve::session::registry::{
    Collection, CollectionKind, FieldType, RowFields, SessionKind, SessionRecord, SessionTable,
};

pub(super) static PLAIN: SessionKind = SessionKind { name: "rtmpConn", protocol: "RTMP" };
pub(super) static ENCRYPTED: SessionKind = SessionKind { name: "rtmpsConn", protocol: "RTMPS" };

pub(super) fn collections(table: &Arc<SessionTable<()>>) -> Vec<Collection> {
    let of = |kind: &'static SessionKind, listener, name| {
        let list = CollectionKind::by_id(name, "connection").with_fields(CONNECTION_FIELDS);
        Collection::of_sessions(list, listener, table, move |record| record.kind == kind, connection)
    };
    vec![of(&PLAIN, "rtmpAddress", "rtmpconns"), of(&ENCRYPTED, "rtmpsAddress", "rtmpsconns")]
}

const CONNECTION_FIELDS: RowFields = &[
    (FieldType::Text, "id remoteAddr state path query user userAgent"),
    (FieldType::Time, "created"),
    (FieldType::Count, "inboundBytes outboundBytes outboundFramesDiscarded bytesReceived bytesSent"),
];

fn connection(record: &SessionRecord<()>) -> Value {
    let (status, counters) = (record.status(), record.counters.snapshot());
    json!({
        "id": record.id,
        "created": rfc3339(record.created),
        "remoteAddr": record.peer,
        "state": status.state(),
        "path": status.path,
        "query": status.query,
        "user": status.user,
        "userAgent": status.user_agent,
        "inboundBytes": counters.inbound_bytes,
        "outboundBytes": counters.outbound_bytes,
        "outboundFramesDiscarded": counters.outbound_discarded,
        "bytesReceived": counters.inbound_bytes,
        "bytesSent": counters.outbound_bytes,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_serve::session::testing::sample_record;

    #[test]
    fn connection_json_shape() {
        let expected = concat!(
            r#"{"id":"00000000-0000-0000-0000-000000000009","created":"1970-01-01T00:00:00Z","#,
            r#""remoteAddr":"192.0.2.1:5000","state":"publish","path":"cam","query":"a=b","user":"joe","#,
            r#""userAgent":"VLC","inboundBytes":1,"outboundBytes":8,"outboundFramesDiscarded":11,"#,
            r#""bytesReceived":1,"bytesSent":8}"#,
        );
        assert_eq!(connection(&sample_record(&PLAIN, ())).to_string(), expected);
    }
}
