//! The sans-IO state machine of an HLS viewer: it consumes response bytes and produces the next request.

use super::fragment;
use crate::probe::http::ResponseHead;
use crate::probe::reader::{EndpointMeter, ReaderStats};

/// Maximum size of a playlist or part.
const RESPONSE_MAX: usize = 64 << 20;

/// The state of one HLS viewer.
#[derive(Debug)]
pub struct HlsViewer {
    headers: Box<str>,
    folder: Box<str>,
    playlist: Box<str>,
    buffer: Vec<u8>,
    /// The kind of request in flight.
    waiting: PendingRequest,
    /// URIs of the parts still to be fetched.
    queue: Vec<String>,
    /// The last part that was queued.
    last: Option<Position>,
    /// The part that the next playlist reload blocks for.
    next: Position,
}

/// A media sequence number and a part index. Players identify parts by these, not by their URIs.
type Position = (u64, usize);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PendingRequest {
    Playlist,
    Part,
}

pub(super) fn request(headers: &str, path: &str) -> String {
    format!("GET {path} HTTP/1.1\r\n{headers}\r\n")
}

impl HlsViewer {
    pub(super) fn new(headers: &str, folder: &str, playlist: &str) -> Self {
        Self {
            headers: headers.into(),
            folder: folder.into(),
            playlist: playlist.into(),
            buffer: Vec::new(),
            waiting: PendingRequest::Playlist,
            queue: Vec::new(),
            last: None,
            next: (0, 0),
        }
    }

    /// Returns the first request.
    pub fn begin(&self) -> String {
        self.request(&self.playlist)
    }

    /// Consumes received bytes. Returns the next request once a response is complete, or `Err` if it is invalid.
    pub fn feed(
        &mut self,
        bytes: &[u8],
        now_ns: u64,
        stats: &mut ReaderStats,
        meter: &mut EndpointMeter,
    ) -> Result<Option<String>, &'static str> {
        self.buffer.extend_from_slice(bytes);
        if self.buffer.len() > RESPONSE_MAX {
            return Err("response is too large");
        }
        let Some(head) = ResponseHead::parse(&self.buffer) else { return Ok(None) };
        let buffer = std::mem::take(&mut self.buffer);
        let Some(body) = head.body(&buffer) else {
            self.buffer = buffer;
            return Ok(None);
        };
        if head.status != 200 {
            return Err("malformed HTTP response");
        }
        match self.waiting {
            PendingRequest::Playlist => self.take_playlist(&String::from_utf8_lossy(&body))?,
            PendingRequest::Part => {
                stats.parts += 1;
                fragment::units(&body, |nal, timestamp| stats.unit(nal, timestamp, now_ns, meter));
            }
        }
        drop(body);
        // Reuse the buffer for the next response.
        self.buffer = buffer;
        self.buffer.clear();
        Ok(Some(self.next_request()))
    }

    fn next_request(&mut self) -> String {
        if let Some(part) = (!self.queue.is_empty()).then(|| self.queue.remove(0)) {
            self.waiting = PendingRequest::Part;
            return self.request(&part);
        }
        self.waiting = PendingRequest::Playlist;
        let (segment, part) = self.next;
        let mark = if self.playlist.contains('?') { '&' } else { '?' };
        self.request(&format!("{}{mark}_HLS_msn={segment}&_HLS_part={part}", self.playlist))
    }

    fn request(&self, file: &str) -> String {
        request(&self.headers, &format!("{}{file}", self.folder))
    }

    /// Queues the new parts. If the last queued part is no longer listed, starts from the latest independent part.
    fn take_playlist(&mut self, text: &str) -> Result<(), &'static str> {
        let mut edge: Position = (0, 0);
        let mut parts: Vec<(Position, &str, bool)> = Vec::new();
        for line in text.lines() {
            if let Some(number) = line.strip_prefix("#EXT-X-MEDIA-SEQUENCE:") {
                edge.0 = number.parse().map_err(|_| "invalid media sequence number")?;
            } else if let Some(part) = line.strip_prefix("#EXT-X-PART:") {
                let uri = part.split_once("URI=\"").and_then(|(_, rest)| rest.split_once('"'));
                parts.push((edge, uri.ok_or("part has no URI")?.0, part.contains("INDEPENDENT=YES")));
                edge.1 += 1;
            } else if !line.starts_with('#') && !line.is_empty() {
                edge = (edge.0.saturating_add(1), 0);
            }
        }
        let known = parts.iter().position(|(position, ..)| Some(*position) == self.last);
        let from = known.map_or_else(|| parts.iter().rposition(|(.., independent)| *independent), |at| Some(at + 1));
        let new = &parts[from.ok_or("playlist has no parts")?..];
        // When a segment becomes a gap, its parts disappear and older ones end the list. Do not fetch those again.
        if new.first().is_some_and(|(position, ..)| Some(*position) > self.last) {
            self.queue.extend(new.iter().map(|(_, uri, _)| (*uri).to_owned()));
            self.last = new.last().map(|(position, ..)| *position);
        }
        self.next = edge;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIRST: &str = "#EXTM3U\n#EXT-X-MEDIA-SEQUENCE:7\n#EXT-X-PART:DURATION=0.2,URI=\"p1\",INDEPENDENT=YES\n\
        #EXT-X-PART:DURATION=0.2,URI=\"p2\"\n#EXTINF:0.4,\ns7\n#EXT-X-PART:DURATION=0.2,URI=\"p3\",INDEPENDENT=YES\n";

    fn response(body: &str) -> Vec<u8> {
        format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{body}", body.len()).into_bytes()
    }

    #[test]
    fn starts_near_live_edge() {
        let mut viewer = HlsViewer::new("Host: h\r\nUser-Agent: weft-chaos\r\n", "/cam/", "main.m3u8?s=1");
        let (mut stats, mut meter) = (ReaderStats::default(), EndpointMeter::new(1));
        let mut feed = |bytes: &[u8]| viewer.feed(bytes, 1, &mut stats, &mut meter).unwrap();
        let first = response(FIRST);
        assert_eq!(feed(&first[..30]), None);
        assert!(feed(&first[30..]).unwrap().starts_with("GET /cam/p3 HTTP/1.1\r\n"));
        let asked = feed(&response("part")).unwrap();
        assert!(asked.starts_with("GET /cam/main.m3u8?s=1&_HLS_msn=8&_HLS_part=1 "), "{asked}");
        let second = format!("{FIRST}#EXT-X-PART:DURATION=0.2,URI=\"p4\"\n");
        assert!(feed(&response(&second)).unwrap().starts_with("GET /cam/p4 "));
        assert_eq!(stats.parts, 1);
    }

    #[test]
    fn no_rewind_when_segment_becomes_gap() {
        let mut viewer = HlsViewer::new("", "/cam/", "main.m3u8");
        let (mut stats, mut meter) = (ReaderStats::default(), EndpointMeter::new(1));
        let mut feed = |body: &str| viewer.feed(&response(body), 1, &mut stats, &mut meter).unwrap().unwrap();
        assert!(feed(FIRST).starts_with("GET /cam/p3 "));
        feed("part");
        let gap = FIRST.replace("PART:DURATION=0.2,URI=\"p3\",INDEPENDENT=YES", "GAP\n#EXTINF:0.4,\ns8");
        assert!(feed(&gap).starts_with("GET /cam/main.m3u8?_HLS_msn=9&_HLS_part=0 "));
        let next = format!("{gap}#EXT-X-PART:DURATION=0.2,URI=\"p5\",INDEPENDENT=YES\n");
        assert!(feed(&next).starts_with("GET /cam/p5 "));
    }

    #[test]
    fn error_status_stops_viewer() {
        let mut viewer = HlsViewer::new("Host: h\r\nUser-Agent: weft-chaos\r\n", "/cam/", "main.m3u8");
        let gone = b"HTTP/1.1 404 Not Found\r\ncontent-length: 0\r\n\r\n";
        assert!(viewer.feed(gone, 1, &mut ReaderStats::default(), &mut EndpointMeter::new(1)).is_err());
    }
}
