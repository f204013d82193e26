//! The playing state of Weft's client: receives packets, and sends keep-alives and reports.

use bytes::Bytes;
use tokio::net::TcpStream;
use tokio::time::Instant;
use weft_proto::rtsp::machine::ClientEvent;
use weft_proto::rtsp::{Method, RtspMessage, StatusCode, write_interleaved_header};
use weft_serve::pull::SourceEnd;

use super::client::Client;
use super::ingest::{InboundPacket, PacketSource};
use super::udp::UdpReceiver;

/// A playing session.
pub(super) struct PlaySession {
    client: Client,
    datagrams: Option<UdpReceiver>,
    keep_alive_at: Instant,
    /// How often the latest keep-alive has been sent.
    keep_alive_attempts: u32,
    has_kept_alive: bool,
}

impl PlaySession {
    pub(super) fn new(client: Client, datagrams: Option<UdpReceiver>) -> Self {
        Self { keep_alive_at: client.keep_alive_at(), keep_alive_attempts: 0, has_kept_alive: false, client, datagrams }
    }

    /// Handles buffered messages. Failed keep-alives are not fatal as long as media arrives.
    fn take(&mut self, inbound: &mut Vec<InboundPacket>) -> Result<(), SourceEnd> {
        inbound.extend(self.client.early.drain(..));
        while let Some(incoming) = self.client.next()? {
            match incoming {
                RtspMessage::Interleaved { channel, data } => inbound.extend(self.client.inbound(channel, data)),
                RtspMessage::Request(request) => self.client.answer(&request),
                RtspMessage::Response(response) => match self.client.machine.response(response) {
                    ClientEvent::Retry(again) => {
                        self.keep_alive_attempts += 1;
                        self.client.send(&again);
                    }
                    ClientEvent::Done(method, response) => self.keep_alive_answered(&method, response.status),
                    ClientEvent::Stray => {}
                },
            }
        }
        Ok(())
    }

    fn keep_alive_answered(&mut self, method: &Method, status: StatusCode) {
        if status.is_success() {
            self.has_kept_alive = true;
        } else if status == StatusCode::UNAUTHORIZED && (self.has_kept_alive || *method == Method::Options) {
            // The password has been changed, and further keep-alives with it would lock this node out.
            self.client.login.keep_alive_refused(self.keep_alive_attempts);
            self.client.machine.forget_login();
            self.client.keeps_alive_by_parameter = false;
        } else {
            // The server advertises the method but does not support it.
            self.client.keeps_alive_by_parameter = false;
        }
    }

    fn keep_alive(&mut self) {
        if self.client.login.withdraw_if_refused() {
            self.client.machine.forget_login();
        }
        self.keep_alive_attempts = 1;
        let machine = &mut self.client.machine;
        let request = if self.client.keeps_alive_by_parameter { machine.keep_alive() } else { machine.options() };
        self.client.send(&request);
        self.keep_alive_at = self.client.keep_alive_at();
    }
}

impl PacketSource for PlaySession {
    async fn receive(&mut self, inbound: &mut Vec<InboundPacket>) -> Result<(), SourceEnd> {
        loop {
            let taken = self.take(inbound);
            inbound.retain_mut(|InboundPacket { section, is_rtcp, bytes }| {
                let plain = self.client.srtp.unprotect(*section, *is_rtcp, core::mem::take(bytes));
                plain.map(|plain| *bytes = plain).is_some()
            });
            if taken.is_err() || !inbound.is_empty() {
                return taken;
            }
            let datagrams = self.datagrams.as_mut();
            let from_datagrams = async {
                match datagrams {
                    Some(datagrams) => datagrams.receive(inbound).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                biased;
                () = tokio::time::sleep_until(self.keep_alive_at) => self.keep_alive(),
                exchanged = self.client.exchange() => exchanged?,
                () = from_datagrams => {}
            }
        }
    }

    fn report(&mut self, reports: Vec<(usize, Bytes)>) -> Vec<usize> {
        let mut sent = Vec::new();
        for (section, packet) in reports {
            let Some(packet) = self.client.srtp.protect_rtcp(section, packet.into()) else { continue };
            sent.push(packet.len());
            if let Some(datagrams) = &self.datagrams {
                datagrams.report(section, &packet);
            } else if let Some((channels, _)) = self.client.channels.iter().find(|(_, its)| *its == section)
                && let Some(header) = write_interleaved_header(channels.rtcp, packet.len())
            {
                self.client.link.send([&header[..], &packet].concat());
            }
        }
        sent
    }

    fn socket(&self) -> Option<&TcpStream> {
        self.datagrams.is_none().then(|| self.client.link.tcp())
    }

    async fn teardown(&mut self) {
        let teardown = self.client.machine.teardown();
        self.client.send(&teardown);
        // If the write fails, the server still sees the connection close.
        let _ = self.client.link.flush().await;
    }
}
