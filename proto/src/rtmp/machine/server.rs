//! The server state machine.

use super::super::amf0::Value;
use super::super::message::{Message, OutboundMessage, event, kind};
use super::action::{Action, MediaMessage, Outcome, PendingRequest, RejectReason};
use super::command::{Command, command, data, info, status};
use super::{AdobeChallenge, AdobeLogin, ClientCapabilities, MachineError, WINDOW_BYTES, capabilities, url};
use crate::credentials::ClientCredentials;

/// The server side of a connection.
#[derive(Debug, Default)]
pub struct ServerMachine {
    client: Option<ConnectInfo>,
    /// The message stream of the publisher or reader.
    active: Option<ActiveStream>,
    /// Set by `connect` and cleared by `take_connect`.
    has_new_client: bool,
    created: u32,
    /// The client's acknowledgement window, in bytes.
    window: u32,
    acknowledged: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct ActiveStream {
    stream_id: u32,
    publish: bool,
    /// False until the application accepts the request.
    accepted: bool,
}

/// The information from a client's `connect` command.
#[derive(Clone, Debug, Default)]
pub struct ConnectInfo {
    app: String,
    tc_url: String,
    /// The client's name and version (`flashVer`).
    pub version: String,
    /// The client's Enhanced RTMP capabilities.
    pub capabilities: ClientCapabilities,
    /// The client's Adobe login parameters, if any.
    pub login: Option<AdobeLogin>,
    transaction: f64,
    /// Encoders send `type: "nonprivate"`.
    has_type: bool,
}

impl ConnectInfo {
    /// Whether the client looks like an encoder and is therefore likely to publish.
    pub fn is_encoder(&self) -> bool {
        self.has_type || self.version.starts_with("FME") || self.version.starts_with("FMLE")
    }

    /// Whether the query of `app` or `tcUrl` contains credentials.
    pub fn has_credentials(&self) -> bool {
        ClientCredentials::from_query(&url::join(&self.app, &self.tc_url, "").1).is_some()
    }

    /// Builds a rejection to send in place of the normal `connect` response. The caller must then close the connection.
    pub fn reject(&self, challenge: &AdobeChallenge<'_>) -> OutboundMessage {
        let info = info("error", "NetConnection.Connect.Rejected", &challenge.to_string());
        command(0, "_error", self.transaction, &[Value::Null, info])
    }
}

/// Maximum number of message streams per connection. Clients use one or two.
const STREAMS_MAX: u32 = 64;

/// Longer strings from the client are truncated. Keycloak's JWTs have about 1,500 characters.
const TEXT_CHARS_MAX: usize = 4096;

impl ServerMachine {
    /// Creates the state machine for a connection that has completed the handshake.
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns the client's information once it has sent `connect`.
    pub const fn client(&self) -> Option<&ConnectInfo> {
        self.client.as_ref()
    }

    /// Returns `true` once after each `connect`, so that the caller can [reject](ConnectInfo::reject) it.
    pub fn take_connect(&mut self) -> bool {
        core::mem::take(&mut self.has_new_client)
    }

    /// Records that `total` bytes have been received so far, and emits an acknowledgement if one is due.
    pub fn received(&mut self, total: u64, out: &mut Vec<Action>) {
        // RTMP 1.0 section 5.4.3. Acknowledging twice per window allows for peers that count bytes differently.
        if self.window > 0 && total - self.acknowledged >= u64::from(self.window / 2) {
            self.acknowledged = total;
            out.push(Action::Send(OutboundMessage::number(kind::ACKNOWLEDGEMENT, total as u32)));
        }
    }

    /// Handles a message from the client.
    pub fn message(&mut self, message: Message, out: &mut Vec<Action>) -> Result<(), MachineError> {
        match message.kind {
            kind::COMMAND | kind::COMMAND_AMF3 => {
                let command = Command::read(&message)?;
                self.command(message.stream_id, &command, out)?;
            }
            kind::AUDIO => self.media(MediaMessage::Audio(message.timestamp, message.body), out),
            kind::VIDEO => self.media(MediaMessage::Video(message.timestamp, message.body), out),
            kind::AGGREGATE => self.media(MediaMessage::Aggregate(message.timestamp, message.body), out),
            kind::DATA | kind::DATA_AMF3 => {
                self.media(MediaMessage::Data(message.timestamp, data(message.kind, message.body)), out);
            }
            kind::USER_CONTROL => user_control(message, out)?,
            kind::WINDOW_ACKNOWLEDGEMENT_SIZE => {
                self.window = u32::from_be_bytes(message.body.peek().ok_or(MachineError::Control)?);
            }
            // Ignore acknowledgements, peer bandwidth, shared objects and unknown types.
            _ => {}
        }
        Ok(())
    }

    /// Responds to a publish or play request.
    pub fn answer(&mut self, pending: &PendingRequest, outcome: Outcome, out: &mut Vec<Action>) {
        let id = pending.stream_id;
        if let Outcome::Refused(refusal) = outcome {
            self.active = None;
            let (code, description) = refusal.status(pending.publish);
            out.push(Action::Send(status(id, "error", code, description)));
            return;
        }
        if let Some(active) = &mut self.active {
            active.accepted = true;
        }
        out.push(Action::Send(OutboundMessage::event(event::STREAM_BEGIN, id)));
        if pending.publish {
            let description = format!("{} is now published", pending.key);
            out.push(Action::Send(status(id, "status", "NetStream.Publish.Start", &description)));
        } else {
            let description = format!("playing {}", pending.key);
            out.push(Action::Send(status(id, "status", "NetStream.Play.Reset", &description)));
            out.push(Action::Send(status(id, "status", "NetStream.Play.Start", &description)));
            // Allows Flash to access the samples. Other clients ignore it.
            let values = [Value::String("|RtmpSampleAccess".to_owned()), Value::Boolean(true), Value::Boolean(true)];
            let payload = super::super::amf0::write_all(&values);
            out.push(Action::Send(OutboundMessage { kind: kind::DATA, stream_id: id, payload }));
        }
    }

    /// Notifies the publisher or reader that the server is ending its stream.
    pub fn end(&mut self, refusal: Option<RejectReason>, out: &mut Vec<Action>) {
        let Some(ActiveStream { stream_id, publish, .. }) = self.active.take() else { return };
        match (refusal, publish) {
            (Some(refusal), _) => {
                let (code, description) = refusal.status(publish);
                out.push(Action::Send(status(stream_id, "error", code, description)));
            }
            (None, true) => {
                out.push(Action::Send(status(stream_id, "status", "NetStream.Unpublish.Success", "unpublished")));
            }
            (None, false) => {
                out.push(Action::Send(OutboundMessage::event(event::STREAM_END, stream_id)));
                out.push(Action::Send(status(stream_id, "status", "NetStream.Play.UnpublishNotify", "unpublished")));
                out.push(Action::Send(status(stream_id, "status", "NetStream.Play.Stop", "stopped")));
            }
        }
    }

    /// Asks the client to reconnect, to `host` if given (Enhanced RTMP v2, section "Reconnect Request"). Returns
    /// `false` if the client does not support reconnect requests.
    pub fn ask_to_reconnect(&self, host: Option<&str>, out: &mut Vec<Action>) -> bool {
        let supported = self.client.as_ref().is_some_and(|client| client.capabilities.reconnect);
        if supported {
            let text = |text: &str| Value::String(text.to_owned());
            let mut properties = vec![
                ("level", text("status")),
                ("code", text("NetConnection.Connect.ReconnectRequest")),
                ("description", text("the server is being drained")),
            ];
            let elsewhere = |host| url::at_host(&self.client.as_ref()?.tc_url, host);
            properties.extend(host.and_then(elsewhere).map(|url| ("tcUrl", Value::String(url))));
            let values = [Value::Null, Value::object(properties)];
            out.push(Action::Send(command(0, "onStatus", 0.0, &values)));
        }
        supported
    }

    fn media(&self, media: MediaMessage, out: &mut Vec<Action>) {
        // Drop media until publishing is accepted. Encoders send some before they receive the response.
        if self.active.is_some_and(|active| active.publish && active.accepted) {
            out.push(Action::Media(media));
        }
    }

    fn command(&mut self, stream_id: u32, request: &Command, out: &mut Vec<Action>) -> Result<(), MachineError> {
        if request.name == "connect" {
            self.connect(request, out);
            return Ok(());
        }
        if self.client.is_none() {
            return Err(MachineError::Sequence("a command before connect"));
        }
        let result = |values: &[Value]| Action::Send(command(0, "_result", request.transaction, values));
        match request.name.as_str() {
            "createStream" => {
                if self.created == STREAMS_MAX {
                    return Err(MachineError::Sequence("too many streams created"));
                }
                self.created += 1;
                out.push(result(&[Value::Null, Value::Number(self.created.into())]));
            }
            "publish" => return self.begin(stream_id, request, true, out),
            "play" => return self.begin(stream_id, request, false, out),
            "play2" => {
                // `play2` passes the stream name inside an object.
                let options = request.values.iter().find_map(Value::as_object);
                let name = options.and_then(|options| options.get("streamName")).cloned();
                let play = Command { values: vec![Value::Null, name.unwrap_or(Value::Null)], ..request.clone() };
                return self.begin(stream_id, &play, false, out);
            }
            "FCPublish" => {
                out.push(result(&[Value::Null, Value::Undefined]));
                let info = info("status", "NetStream.Publish.Start", "FCPublish");
                out.push(Action::Send(command(0, "onFCPublish", 0.0, &[Value::Null, info])));
            }
            "FCUnpublish" => {
                out.push(result(&[Value::Null, Value::Undefined]));
                let info = info("status", "NetStream.Unpublish.Success", "FCUnpublish");
                out.push(Action::Send(command(0, "onFCUnpublish", 0.0, &[Value::Null, info])));
                self.stop(None, out);
            }
            "FCSubscribe" => {
                let info = info("status", "NetStream.Play.Start", "FCSubscribe");
                out.push(Action::Send(command(0, "onFCSubscribe", 0.0, &[Value::Null, info])));
            }
            "closeStream" => self.stop(Some(stream_id), out),
            "deleteStream" => {
                let id = request.number(1).unwrap_or(f64::from(stream_id)) as u32;
                self.stop(Some(id), out);
            }
            "pause" => self.pause(stream_id, request, out),
            // Live streams are not seekable.
            "seek" => {
                out.push(Action::Send(status(
                    stream_id,
                    "status",
                    "NetStream.Seek.Notify",
                    "live streams are not seekable",
                )));
            }
            // A live stream has no known length.
            "getStreamLength" | "_checkbw" => out.push(result(&[Value::Null, Value::Number(0.0)])),
            "releaseStream" => out.push(result(&[Value::Null, Value::Undefined])),
            // Ignore responses from the client and requests to turn audio or video on or off.
            "_result" | "_error" | "onStatus" | "receiveAudio" | "receiveVideo" | "FCUnsubscribe" => {}
            _ if request.transaction > 0.0 => {
                let info = info("error", "NetConnection.Call.Failed", "no such method");
                out.push(Action::Send(command(0, "_error", request.transaction, &[Value::Null, info])));
            }
            _ => {}
        }
        Ok(())
    }

    fn connect(&mut self, request: &Command, out: &mut Vec<Action>) {
        let empty = Default::default();
        let object = request.values.first().and_then(Value::as_object).unwrap_or(&empty);
        let text = |name: &str| {
            let text = object.get(name).and_then(Value::as_str).unwrap_or_default();
            text.chars().take(TEXT_CHARS_MAX).collect::<String>()
        };
        let (app, tc_url) = (text("app"), text("tcUrl"));
        let ((app, in_app), (tc_url, in_url)) = (AdobeLogin::split(&app), AdobeLogin::split(&tc_url));
        let client = ConnectInfo {
            app: app.to_owned(),
            tc_url: tc_url.to_owned(),
            login: in_app.or(in_url),
            transaction: request.transaction,
            has_type: object.get("type").is_some(),
            version: text("flashVer"),
            capabilities: ClientCapabilities::of(object),
        };
        out.push(Action::Send(OutboundMessage::number(kind::WINDOW_ACKNOWLEDGEMENT_SIZE, WINDOW_BYTES)));
        out.push(Action::Send(OutboundMessage::peer_bandwidth(WINDOW_BYTES)));
        out.push(Action::SetChunkSize);
        let about = [
            ("fmsVer", Value::String("FMS/3,0,1,123".to_owned())),
            ("capabilities", Value::Number(31.0)),
            ("mode", Value::Number(1.0)),
        ];
        let mut info = vec![
            ("level", Value::String("status".to_owned())),
            ("code", Value::String("NetConnection.Connect.Success".to_owned())),
            ("description", Value::String("connected".to_owned())),
            ("objectEncoding", object.get("objectEncoding").cloned().unwrap_or(Value::Number(0.0))),
        ];
        // Advertise Enhanced RTMP only to clients that support it.
        if client.capabilities.is_enhanced() {
            info.extend(capabilities::own());
        }
        let values = [Value::object(about), Value::object(info)];
        out.push(Action::Send(command(0, "_result", request.transaction, &values)));
        self.client = Some(client);
        self.has_new_client = true;
    }

    fn begin(
        &mut self,
        stream_id: u32,
        request: &Command,
        publish: bool,
        out: &mut Vec<Action>,
    ) -> Result<(), MachineError> {
        let client = self.client.as_ref().ok_or(MachineError::Sequence("a command before connect"))?;
        if self.active.is_some() {
            return Err(MachineError::Sequence("the connection is already publishing or playing"));
        }
        let key: String = request.text(1).chars().take(TEXT_CHARS_MAX).collect();
        let (path, query) = url::join(&client.app, &client.tc_url, &key);
        self.active = Some(ActiveStream { stream_id, publish, accepted: false });
        let pending = PendingRequest { publish, stream_id, key: path.clone() };
        out.push(match publish {
            true => Action::Publish { pending, path, query },
            false => Action::Play { pending, path, query },
        });
        Ok(())
    }

    /// Stops publishing or playing on `stream_id`, or on any stream if it is `None`.
    fn stop(&mut self, stream_id: Option<u32>, out: &mut Vec<Action>) {
        if self.active.is_some_and(|active| stream_id.is_none_or(|id| id == active.stream_id)) {
            self.end(None, out);
            out.push(Action::Stop);
        }
    }

    fn pause(&self, stream_id: u32, request: &Command, out: &mut Vec<Action>) {
        if self.active.is_some_and(|active| !active.publish && active.stream_id == stream_id) {
            let on = matches!(request.values.get(1), Some(Value::Boolean(true)));
            let code = if on { "NetStream.Pause.Notify" } else { "NetStream.Unpause.Notify" };
            out.push(Action::Send(status(stream_id, "status", code, "")));
            out.push(Action::Pause(on));
        }
    }
}

/// Responds to pings and ignores other events, such as the client's buffer length.
fn user_control(mut message: Message, out: &mut Vec<Action>) -> Result<(), MachineError> {
    let number = u16::from_be_bytes(message.body.array().ok_or(MachineError::Control)?);
    if number == event::PING_REQUEST {
        let stamp = u32::from_be_bytes(message.body.array().ok_or(MachineError::Control)?);
        out.push(Action::Send(OutboundMessage::event(event::PING_RESPONSE, stamp)));
    }
    Ok(())
}
