//! Feeds arbitrary input to the RTSP server and client. The server accepts every request; its responses are reparsed.
#![no_main]

use core::time::Duration;

use libfuzzer_sys::fuzz_target;
use weft_proto::rtsp::machine::{Action, ClientMachine, Outcome, RtpInfo, ServerCapabilities, ServerMachine};
use weft_proto::rtsp::{MessageReader, Ports, Request, Response, RtspMessage, Transport};

fuzz_target!(|bytes: &[u8]| {
    handle_input(bytes);
    let mut machine = ServerMachine::new("session".into(), capabilities());
    let mut reader = MessageReader::new();
    // The first byte sets the chunk size for the rest of the input.
    let chunk_size = usize::from(bytes.first().copied().unwrap_or(1)).max(1);
    for chunk in bytes.get(1..).unwrap_or_default().chunks(chunk_size) {
        reader.buffer().extend_from_slice(chunk);
        loop {
            match reader.next() {
                Ok(Some(RtspMessage::Request(request))) => read_back(&accept(&mut machine, &request)),
                Ok(Some(RtspMessage::Interleaved { channel, .. })) => _ = machine.track_of_channel(channel),
                Ok(Some(RtspMessage::Response(_))) => {}
                Ok(None) => break,
                Err(_) => return,
            }
        }
    }
});

/// Feeds the input to a client.
fn handle_input(bytes: &[u8]) {
    const URL: &str = "rtsp://me:pw@host/cam";
    let (mut client, mut reader) = (ClientMachine::new(URL, "nonce"), MessageReader::new().skipping_junk());
    reader.buffer().extend_from_slice(bytes);
    while let Ok(Some(incoming)) = reader.next() {
        let RtspMessage::Response(response) = incoming else { continue };
        let _ = ClientMachine::moved(URL, &response);
        client.described(response.headers.get("Location"));
        client.describe();
        client.response(response);
        client.setup("trackID=1", &Transport::default());
    }
}

fn accept(machine: &mut ServerMachine, request: &Request) -> Response {
    let (pending, outcome) = match machine.request(request) {
        Action::Respond(response) | Action::Teardown(response) => return response,
        Action::Describe { pending, .. } => (pending, Outcome::Described { sdp: "v=0\r\n".into() }),
        Action::Setup { pending, transport, .. } => (pending, Outcome::SetUp { transport }),
        Action::Play { pending, range, .. } => {
            let rtp_info = vec![RtpInfo { track: 0, sequence: Some(0), timestamp: 0 }];
            (pending, Outcome::Playing { rtp_info, range })
        }
        Action::Announce { pending, .. } => {
            (pending, Outcome::Announced { controls: vec!["streamid=0".into(), "streamid=1".into()] })
        }
        Action::Record { pending, .. } | Action::Pause { pending } => (pending, Outcome::Accepted),
    };
    let response = machine.answer(pending, outcome);
    assert_ne!(response.status.code(), 500, "the machine rejected a matching outcome");
    response
}

fn read_back(response: &Response) {
    let mut bytes = Vec::new();
    response.write(&mut bytes);
    let mut reader = MessageReader::new();
    reader.buffer().extend_from_slice(&bytes);
    match reader.next() {
        Ok(Some(RtspMessage::Response(read))) => assert_eq!(read.status, response.status),
        // An echoed header can grow slightly and exceed the size limit.
        Err(_) => {}
        other => panic!("{other:?}"),
    }
}

fn capabilities() -> ServerCapabilities {
    ServerCapabilities {
        udp: Some(Ports { rtp: 8000, rtcp: 8001 }),
        tcp: true,
        multicast: true,
        encrypted: false,
        session_timeout: Duration::from_secs(60),
    }
}
