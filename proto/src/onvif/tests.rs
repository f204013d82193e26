use core::time::Duration;

use super::device::CameraServices;
use super::discovery::ProbeMatch;
use super::events::EventSubscription;
use super::ptz::PtzVelocity;
use super::*;
use crate::limits::{XML_BYTES_MAX, XML_DEPTH_MAX, XML_NODES_MAX};
use crate::time::parse_iso8601;

fn envelope(body: &str) -> String {
    format!("<e:Envelope xmlns:dom='urn:dom'><e:Header/><e:Body>{body}</e:Body></e:Envelope>")
}

pub(super) fn response(content: &str) -> XmlElement {
    read_response(envelope(&format!("<x:Response>{content}</x:Response>")).as_bytes()).unwrap()
}

#[test]
fn entities_and_external_references_are_refused() {
    for document in [
        r#"<!DOCTYPE a [<!ENTITY x SYSTEM "file:///etc/passwd">]><a>&x;</a>"#,
        r#"<!DOCTYPE a [<!ENTITY x "ha"><!ENTITY y "&x;&x;">]><a>&y;</a>"#,
        "<!DOCTYPE html><html></html>",
    ] {
        assert_eq!(XmlElement::parse(document.as_bytes()), Err(XmlError::DocumentType));
    }
    assert_eq!(XmlElement::parse(b"<a>&x; &lt;&#65;</a>").unwrap().text(), "&x; <A");
}

#[test]
fn xml_is_bounded() {
    let nested = |depth| "<a>".repeat(depth) + &"</a>".repeat(depth);
    assert!(XmlElement::parse(nested(XML_DEPTH_MAX).as_bytes()).is_ok());
    for document in [
        nested(XML_DEPTH_MAX + 1),
        format!("<a>{}</a>", "<b/>".repeat(XML_NODES_MAX)),
        format!("<a{}/>", " b='1'".repeat(XML_NODES_MAX)),
        format!("<a>{}</a>", " ".repeat(XML_BYTES_MAX)),
    ] {
        assert_eq!(XmlElement::parse(document.as_bytes()), Err(XmlError::TooLarge));
    }
    assert_eq!(XmlElement::parse(b"<a><b></b>"), Err(XmlError::Malformed));
}

#[test]
fn careless_xml_is_read() {
    let uri = response("<Uri>rtsp://0.0.0.0/cam?channel=1&subtype=0&amp;unicast=true</Uri>");
    assert_eq!(media::read_stream(&uri).unwrap().target, "/cam?channel=1&subtype=0&unicast=true");
    assert_eq!(
        XmlElement::parse(b"\xef\xbb\xbf<?xml version='1.0'?>\r\n<a>T\xfcr</a>\0\0").unwrap().text(),
        "T\u{fffd}r"
    );
}

#[test]
fn reported_host_is_dropped() {
    for (url, port, target) in [
        ("http://0.0.0.0/onvif/media", 80, "/onvif/media"),
        ("HTTP://:8899", 8899, "/"),
        ("https://[fe80::1]/a", 443, "/a"),
        ("rtsp://admin:123@other.example:10554/a?b=c", 10554, "/a?b=c"),
        ("rtsp://admin:123@camera?x", 554, "/?x"),
    ] {
        let address = ReportedAddress::parse(url).unwrap();
        assert_eq!((address.port, address.target.as_str()), (port, target), "{url}");
    }
    assert_eq!(ReportedAddress::parse("file:///etc/passwd"), None);
}

/// The example of the ONVIF Application Programmer's Guide, section 6.1.1.3.
#[test]
fn password_is_sent_as_digest() {
    use base64::Engine as _;
    let nonce = base64::engine::general_purpose::STANDARD.decode("LKqI6G/AikKCQrN0zqZFlg==").unwrap();
    let created = parse_iso8601("2010-09-16T07:50:45Z").unwrap();
    let token = UsernameToken { user: "a<b", password: "userpassword", nonce: nonce.try_into().unwrap(), created };
    let sent = XmlElement::parse(device::get_services().envelope(Some(token), "").as_bytes()).unwrap();
    assert_eq!(sent.find_text("Password"), Some("tuOSpGlFlIXsozq4HFNeeGeFLEI="));
    assert_eq!(sent.find_text("Username"), Some("a<b"));
}

#[test]
fn faults_tell_login_from_clock() {
    let fault = |content: &str| match read_response(envelope(&format!("<e:Fault>{content}</e:Fault>")).as_bytes()) {
        Err(SoapError::Fault(fault)) => (fault.code.clone(), fault.is_login(), fault.is_clock()),
        other => panic!("{other:?}"),
    };
    let code = |code| format!("<Code><Value>e:Sender</Value><Subcode><Value>ter:{code}</Value></Subcode></Code>");
    assert_eq!(fault(&code("NotAuthorized")), ("NotAuthorized".into(), true, false));
    assert_eq!(fault(&code("ActionNotSupported")), ("ActionNotSupported".into(), false, false));
    assert_eq!(fault("<faultcode>wsse:MessageExpired</faultcode>"), ("MessageExpired".into(), true, true));
    let locked = code("NotAuthorized") + "<Text>Device locked: wrong password too many times. Wait some time.</Text>";
    assert_eq!(fault(&locked), ("NotAuthorized".into(), true, false));
    assert_eq!(read_response(b"<html><Body/></html>"), Err(SoapError::NotSoap));
}

#[test]
fn time_and_services_are_read() {
    let time = "<Time><Hour>3</Hour><Minute>4</Minute><Second>5</Second></Time>\
                <Date><Year>1970</Year><Month>1</Month><Day>2</Day></Date>";
    for name in ["UTCDateTime", "LocalDateTime"] {
        let read =
            device::read_time(&response(&format!("<SystemDateAndTime><{name}>{time}</{name}></SystemDateAndTime>")));
        assert_eq!(read, parse_iso8601("1970-01-02T03:04:05Z"));
    }
    let new =
        "<Service><Namespace>http://www.onvif.org/ver20/media/wsdl</Namespace><XAddr>http://a/2</XAddr></Service>";
    let old =
        "<Capabilities><Media><XAddr>http://a/1</XAddr></Media><PTZ><XAddr>rtsp://a/</XAddr></PTZ></Capabilities>";
    let media = |url| ReportedAddress::parse(url);
    assert_eq!(
        CameraServices::read(&response(new)),
        CameraServices { media2: media("http://a/2"), ..Default::default() }
    );
    assert_eq!(
        CameraServices::read(&response(old)),
        CameraServices { media: media("http://a/1"), ..Default::default() }
    );
}

#[test]
fn profiles_are_ranked_within_their_lens() {
    let profile = |(token, lens, encoding, width): (&str, &str, &str, u32)| {
        format!(
            "<Profiles token='{token}'><Name>{token} stream</Name><Configurations>\
             <VideoSource token='config-{lens}'><SourceToken>{lens}</SourceToken></VideoSource>\
             <VideoEncoder><Encoding>{encoding}</Encoding><Resolution><Width>{width}</Width><Height>9</Height></Resolution>\
             </VideoEncoder></Configurations></Profiles>"
        )
    };
    let all = [
        ("sub", "a", "H264", 640),
        ("still", "a", "JPEG", 4000),
        ("main", "a", "H265", 1920),
        ("next", "b", "H264", 3840),
    ];
    let profiles = media::read_profiles(&response(&format!("<Profiles token='audio'/>{}", all.map(profile).concat())));
    let ranked = |main| Vec::from_iter(media::ranked(&profiles, main).into_iter().map(|it| it.token.as_str()));
    assert_eq!(ranked(None), ["main", "sub", "still"]);
    assert_eq!(ranked(Some("sub stream")), ["sub", "main", "still"]);
    assert_eq!(ranked(Some("next")), ["next"]);
    assert_eq!(ranked(Some("4")), ["next"], "a number is a position");
    assert_eq!(
        Vec::from_iter(media::channels(&profiles).iter().map(|it| it.label())),
        ["main (main stream)", "next (next stream)"]
    );
    assert!(ranked(Some("absent")).is_empty());
    assert_eq!(profiles[1].foreign_tokens(&profiles), ["b", "config-b"]);
}

#[test]
fn subscription_is_renewed_at_four_fifths() {
    let delay = |end: &str| {
        let times = format!("<CurrentTime>2000-01-01T00:00:00Z</CurrentTime><TerminationTime>{end}</TerminationTime>");
        events::read_renewal_delay(&response(&times)).as_secs()
    };
    let ends = [
        "2000-01-01T00:10:00Z",
        "2000-01-01T00:01:00Z",
        "2000-01-01T00:00:01Z",
        "2026-01-01T00:00:00Z",
        "1970-01-01T00:00:00Z",
        "",
    ];
    assert_eq!(ends.map(delay), [480, 48, 8, 480, 480, 480]);
    assert!(events::subscribe("").envelope(None, "").contains("InitialTerminationTime>PT600S<"));
}

#[test]
fn reference_parameters_are_sent_back() {
    let reference = "<SubscriptionReference><Address>http://a/events?id=1&amp;b</Address>\
                     <ReferenceParameters><dom:SubscriptionId>7</dom:SubscriptionId></ReferenceParameters></SubscriptionReference>";
    let sent = EventSubscription::read(&response(reference)).unwrap().pull(Duration::from_secs(8)).envelope(None, "");
    let sent = XmlElement::parse(sent.as_bytes()).unwrap();
    let id = sent.find("SubscriptionId").unwrap();
    assert_eq!(id.attribute("IsReferenceParameter"), Some("true"));
    assert_eq!(
        (id.text(), id.namespace(&[]), sent.find_text("To")),
        ("7", Some("urn:dom"), Some("http://a/events?id=1&b"))
    );
}

#[test]
fn move_names_only_the_axes_in_use() {
    let pan = PtzVelocity::following(PtzVelocity::default(), [0.5, 0.0, 0.0]);
    assert_eq!(pan, PtzVelocity { pan_tilt: Some((0.5, 0.0)), zoom: None });
    assert_eq!(
        PtzVelocity::following(pan, [0.0, 0.0, 1.0]),
        PtzVelocity { pan_tilt: Some((0.0, 0.0)), zoom: Some(1.0) }
    );
}

#[test]
fn probe_match_prefers_the_address_of_its_sender() {
    let read = |types: &str, scopes: &str| {
        let urls = "https://10.0.0.7/a http://192.168.1.1:81/b http://10.0.0.7:8000/c";
        let found =
            format!("<ProbeMatch><Types>{types}</Types><Scopes>{scopes}</Scopes><XAddrs>{urls}</XAddrs></ProbeMatch>");
        ProbeMatch::read(envelope(&format!("<ProbeMatches>{found}</ProbeMatches>")).as_bytes(), [10, 0, 0, 7].into())
    };
    let found =
        read("tds:Device", "onvif://www.onvif.org/name/Front%20door%0A onvif://www.onvif.org/hardware/C1").unwrap();
    assert_eq!((found.address.port, found.name.as_str(), found.model.as_str()), (8000, "Front door", "C1"));
    assert_eq!(read("wsdp:Device pub:Computer", ""), None);
}

#[test]
fn probe_match_needs_no_list_around_it() {
    let found = envelope("<ProbeMatch><Scopes>onvif://a</Scopes><XAddrs>http://a/b</XAddrs></ProbeMatch>");
    assert!(ProbeMatch::read(found.as_bytes(), [10, 0, 0, 7].into()).is_some());
}

#[test]
fn subscribing_uses_ws_addressing() {
    for request in [events::subscribe("http://a/e"), events::subscribe_pushed("http://a/e", "http://b/")] {
        let sent = XmlElement::parse(request.envelope(None, "7").as_bytes()).unwrap();
        assert_eq!(["To", "MessageID"].map(|name| sent.find_text(name)), [Some("http://a/e"), Some("urn:uuid:7")]);
        assert!(sent.find_text("Action").unwrap().ends_with(&format!("/{}Request", request.operation)));
    }
}

#[test]
fn http_date_tells_the_time() {
    assert_eq!(device::read_http_date("Sun, 6 Nov 1994 08:49:37 GMT"), parse_iso8601("1994-11-06T08:49:37Z"));
    assert_eq!(device::read_http_date("Sun Nov 6 08:49:37 1994"), None);
}
