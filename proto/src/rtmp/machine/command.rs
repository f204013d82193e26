//! Command messages: a name, a transaction id and arguments (RTMP 1.0 section 7.2).

use super::super::amf0::{self, Value};
use super::super::message::{OutboundMessage, kind};
use super::super::{Message, MessageBody};
use super::MachineError;
use crate::limits::RTMP_COMMAND_BYTES_MAX;

/// A received command.
#[derive(Clone, Debug)]
pub(super) struct Command {
    pub(super) name: String,
    /// The transaction id, or 0 if no response is expected.
    pub(super) transaction: f64,
    /// The command object, followed by the arguments.
    pub(super) values: Vec<Value>,
}

impl Command {
    /// Parses an AMF0 or AMF3 command message.
    pub(super) fn read(message: &Message) -> Result<Self, MachineError> {
        if message.body.len() > RTMP_COMMAND_BYTES_MAX {
            return Err(MachineError::Sequence("command too long"));
        }
        let bytes = message.body.to_bytes();
        // In practice, an AMF3 command is one byte followed by AMF0.
        let amf0 = if message.kind == kind::COMMAND_AMF3 { bytes.get(1..).unwrap_or_default() } else { &bytes };
        let mut reader = amf0::AmfReader::new(amf0);
        let Value::String(name) = reader.value()? else { return Err(MachineError::Sequence("command without a name")) };
        let transaction = if reader.is_empty() { 0.0 } else { reader.value()?.as_number().unwrap_or(0.0) };
        let mut values = Vec::new();
        while !reader.is_empty() {
            match reader.value() {
                Ok(value) => values.push(value),
                // Flash appends AMF3 values, but the arguments that we need come first.
                Err(amf0::AmfError::Type(_)) => break,
                Err(error) => return Err(error.into()),
            }
        }
        Ok(Self { name, transaction, values })
    }

    /// Returns the string at `index`, or an empty string. Index 0 is the command object.
    pub(super) fn text(&self, index: usize) -> &str {
        self.values.get(index).and_then(Value::as_str).unwrap_or_default()
    }

    /// Returns the number at `index`.
    pub(super) fn number(&self, index: usize) -> Option<f64> {
        self.values.get(index).and_then(Value::as_number)
    }
}

/// Builds a command message.
pub(super) fn command(stream_id: u32, name: &str, transaction: f64, values: &[Value]) -> OutboundMessage {
    let mut all = vec![Value::String(name.to_owned()), Value::Number(transaction)];
    all.extend_from_slice(values);
    OutboundMessage { kind: kind::COMMAND, stream_id, payload: amf0::write_all(&all) }
}

/// Builds the information object of a status or error.
pub(super) fn info(level: &str, code: &str, description: &str) -> Value {
    let text = |text: &str| Value::String(text.to_owned());
    Value::object([("level", text(level)), ("code", text(code)), ("description", text(description))])
}

/// Builds an `onStatus` command for a stream or for the connection (section 7.2.2).
pub(super) fn status(stream_id: u32, level: &str, code: &str, description: &str) -> OutboundMessage {
    command(stream_id, "onStatus", 0.0, &[Value::Null, info(level, code, description)])
}

/// Strips the `@setDataFrame` wrapper from a data message.
pub(super) fn data(message_kind: u8, mut body: MessageBody) -> MessageBody {
    const SET_DATA_FRAME: &[u8] = b"\x02\0\x0d@setDataFrame";
    if message_kind == kind::DATA_AMF3 && body.peek() == Some([0u8]) {
        body.byte();
    }
    if body.peek::<{ SET_DATA_FRAME.len() }>().is_some_and(|head| head == SET_DATA_FRAME) {
        let _ = body.split_to(SET_DATA_FRAME.len());
    }
    body
}
