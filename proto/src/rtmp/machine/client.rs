//! The client state machine.

use super::super::amf0::{Object, Value};
use super::super::message::{Message, OutboundMessage, event, kind};
use super::action::MediaMessage;
use super::command::{Command, command, data};
use super::{MachineError, WINDOW_BYTES};

/// The client side of a connection that publishes or plays one stream.
#[derive(Debug)]
pub struct ClientMachine {
    app: String,
    tc_url: String,
    key: String,
    publish: bool,
    enhanced: bool,
    state: State,
    window: u32,
    acknowledged: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Connecting,
    Creating,
    Starting(u32),
    Running(u32),
}

/// An action or notification from the client state machine.
#[derive(Debug)]
pub enum ClientEvent {
    /// Send a message to the server.
    Send(OutboundMessage),
    /// The server accepted the request, and media can now flow.
    Begun {
        /// The message stream that carries the media.
        stream_id: u32,
    },
    /// Media from the server.
    Media(MediaMessage),
    /// The server refused the request or ended the stream.
    Ended {
        /// The status code.
        code: String,
        /// The status description.
        description: String,
    },
    /// The server asks the client to reconnect.
    Reconnect {
        /// The URL to reconnect to, if the server gave one.
        tc_url: Option<String>,
    },
}

/// Transaction ids, which match responses to commands.
mod transaction {
    pub(super) const CONNECT: f64 = 1.0;
    pub(super) const CREATE: f64 = 2.0;
    pub(super) const BEGIN: f64 = 3.0;
}

/// The buffer length reported to the server, in milliseconds.
const BUFFER_MILLIS: u32 = 3_000;

impl ClientMachine {
    /// Creates a client for `rtmp://host/app/key`. `tc_url` is that URL without the key. If `enhanced` is set, the
    /// client declares support for all codecs.
    pub fn new(app: &str, tc_url: &str, key: &str, publish: bool, enhanced: bool) -> Self {
        Self {
            app: app.to_owned(),
            tc_url: tc_url.to_owned(),
            key: key.to_owned(),
            publish,
            enhanced,
            state: State::Connecting,
            window: 0,
            acknowledged: 0,
        }
    }

    /// Returns the `connect` command, which is sent after the handshake.
    pub fn connect(&self) -> OutboundMessage {
        let text = |text: &str| Value::String(text.to_owned());
        let mut properties =
            vec![("app", text(&self.app)), ("type", text("nonprivate")), ("tcUrl", text(&self.tc_url))];
        properties.push(("flashVer", text(if self.publish { "FMLE/3.0 (compatible; Weft)" } else { "LNX 9,0,124,2" })));
        if !self.publish {
            properties.extend([("fpad", Value::Boolean(false)), ("capabilities", Value::Number(15.0))]);
        }
        if self.enhanced {
            let any = || Value::Object(Object(vec![("*".to_owned(), Value::Number(4.0))]));
            properties.extend([("videoFourCcInfoMap", any()), ("audioFourCcInfoMap", any())]);
            properties.push(("capsEx", Value::Number(15.0)));
        }
        command(0, "connect", transaction::CONNECT, &[Value::object(properties)])
    }

    /// Returns the commands with which a publisher ends its stream.
    pub fn unpublish(&self) -> Vec<OutboundMessage> {
        let State::Running(stream_id) = self.state else { return Vec::new() };
        vec![
            command(0, "FCUnpublish", 0.0, &[Value::Null, Value::String(self.key.clone())]),
            command(0, "deleteStream", 0.0, &[Value::Null, Value::Number(stream_id.into())]),
        ]
    }

    /// Records that `total` bytes have been received so far, and emits an acknowledgement if one is due.
    pub fn received(&mut self, total: u64, out: &mut Vec<ClientEvent>) {
        if self.window > 0 && total - self.acknowledged >= u64::from(self.window / 2) {
            self.acknowledged = total;
            out.push(ClientEvent::Send(OutboundMessage::number(kind::ACKNOWLEDGEMENT, total as u32)));
        }
    }

    /// Handles a message from the server.
    pub fn message(&mut self, mut message: Message, out: &mut Vec<ClientEvent>) -> Result<(), MachineError> {
        match message.kind {
            kind::COMMAND | kind::COMMAND_AMF3 => self.command(&Command::read(&message)?, out)?,
            kind::AUDIO => out.push(ClientEvent::Media(MediaMessage::Audio(message.timestamp, message.body))),
            kind::VIDEO => out.push(ClientEvent::Media(MediaMessage::Video(message.timestamp, message.body))),
            kind::AGGREGATE => out.push(ClientEvent::Media(MediaMessage::Aggregate(message.timestamp, message.body))),
            kind::DATA | kind::DATA_AMF3 => {
                let body = data(message.kind, message.body);
                out.push(ClientEvent::Media(MediaMessage::Data(message.timestamp, body)));
            }
            kind::WINDOW_ACKNOWLEDGEMENT_SIZE => {
                self.window = u32::from_be_bytes(message.body.peek().ok_or(MachineError::Control)?);
            }
            kind::USER_CONTROL => {
                let number = u16::from_be_bytes(message.body.array().ok_or(MachineError::Control)?);
                if number == event::PING_REQUEST {
                    let stamp = u32::from_be_bytes(message.body.array().ok_or(MachineError::Control)?);
                    out.push(ClientEvent::Send(OutboundMessage::event(event::PING_RESPONSE, stamp)));
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn command(&mut self, response: &Command, out: &mut Vec<ClientEvent>) -> Result<(), MachineError> {
        match (response.name.as_str(), self.state) {
            ("_result", State::Connecting) if response.transaction == transaction::CONNECT => {
                self.state = State::Creating;
                out.push(ClientEvent::Send(OutboundMessage::number(kind::WINDOW_ACKNOWLEDGEMENT_SIZE, WINDOW_BYTES)));
                if self.publish {
                    let key = [Value::Null, Value::String(self.key.clone())];
                    out.push(ClientEvent::Send(command(0, "releaseStream", 0.0, &key)));
                    out.push(ClientEvent::Send(command(0, "FCPublish", 0.0, &key)));
                }
                out.push(ClientEvent::Send(command(0, "createStream", transaction::CREATE, &[Value::Null])));
            }
            ("_result", State::Creating) if response.transaction == transaction::CREATE => {
                let id = response.number(1).ok_or(MachineError::Sequence("createStream returned no stream id"))? as u32;
                self.state = State::Starting(id);
                self.begin(id, out);
            }
            // Servers that lack `releaseStream` or `FCPublish` refuse them, and accept the stream all the same.
            ("_error", State::Creating) if self.publish && response.transaction != transaction::CREATE => {}
            ("_error", State::Connecting | State::Creating | State::Starting(_)) => out.push(ended(response)),
            ("onStatus", _) => self.status(response, out),
            _ => {}
        }
        Ok(())
    }

    fn begin(&self, id: u32, out: &mut Vec<ClientEvent>) {
        let key = Value::String(self.key.clone());
        if self.publish {
            let values = [Value::Null, key, Value::String("live".to_owned())];
            out.push(ClientEvent::Send(command(id, "publish", transaction::BEGIN, &values)));
        } else {
            // -2 requests the live stream and falls back to a recording (RTMP 1.0 section 7.2.2.1).
            let values = [Value::Null, key, Value::Number(-2_000.0)];
            out.push(ClientEvent::Send(command(id, "play", transaction::BEGIN, &values)));
            out.push(ClientEvent::Send(OutboundMessage::buffer_length(id, BUFFER_MILLIS)));
        }
    }

    fn status(&mut self, response: &Command, out: &mut Vec<ClientEvent>) {
        let Some(info) = response.values.iter().rev().find_map(Value::as_object) else { return };
        let text = |name: &str| info.get(name).and_then(Value::as_str).unwrap_or_default().to_owned();
        let code = text("code");
        match (code.as_str(), self.state) {
            ("NetConnection.Connect.ReconnectRequest", _) => {
                let tc_url = Some(text("tcUrl")).filter(|url| !url.is_empty());
                out.push(ClientEvent::Reconnect { tc_url });
            }
            ("NetStream.Publish.Start" | "NetStream.Play.Start", State::Starting(stream_id)) => {
                self.state = State::Running(stream_id);
                out.push(ClientEvent::Begun { stream_id });
            }
            ("NetStream.Play.UnpublishNotify" | "NetStream.Unpublish.Success" | "NetStream.Play.Stop", _) => {
                out.push(ended(response));
            }
            _ if text("level") == "error" => out.push(ended(response)),
            _ => {}
        }
    }
}

fn ended(response: &Command) -> ClientEvent {
    let info = response.values.iter().rev().find_map(Value::as_object);
    let text = |name: &str| info.and_then(|info| info.get(name)).and_then(Value::as_str).unwrap_or_default().to_owned();
    ClientEvent::Ended { code: text("code"), description: text("description") }
}
