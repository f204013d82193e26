"""The camera's ONVIF services. They report an address that is not the camera's, and it may have these habits:

| Habit | The camera |
|---|---|
| wrong-clock | is ten years behind |
| secret-time | tells its time only after a login |
| digest | takes HTTP Digest instead of the token in the SOAP header |
| old | has neither GetServices nor Media2 |
| off | has ONVIF switched off |
| brief | grants subscriptions of 10 s, which pulling does not extend |
| no-renew | refuses to renew a subscription |
| no-events, no-subscriptions | has no event service; refuses to create a subscription |
| no-timeout, no-stop | refuses a move with a timeout; lacks Stop. No camera here ends a move by itself |
| ignores-stop | accepts Stop without effect |
| hangs-up-on-OPERATION | closes the connection instead of answering that request |
| drops-pulls | holds each request for notifications, and then closes the connection |
| denies-OPERATION | calls the login wrong for that request |
| new-password, locked | refuses every login; says that it has locked the client out |
| secret-urls | puts a hash of the password into the URLs of its streams |
| push-only | has no pull points, and posts its notifications |
| recorder | has eight channels, with the profiles main1 to main8, and allows three subscriptions |
| mute | has no back channel |
| discoverable | answers probes |
"""

import json
import os
import queue
import time
import urllib.request
from datetime import UTC, datetime, timedelta
from xml.etree.ElementTree import Element
from xml.sax.saxutils import escape

USER, PASSWORD = "admin", "p@ss&w0rd"

# A loopback address on which nothing listens.
REPORTED_HOST = "127.77.0.1"

ENVELOPE = '<s:Envelope xmlns:s="http://www.w3.org/2003/05/soap-envelope"><s:Body>{}</s:Body></s:Envelope>'

RECORDER_SUBSCRIPTIONS = 3

SERVICES = {"ver10/device": "Device", "ver10/media": "Media", "ver10/events": "Events", "ver20/ptz": "PTZ"}


class SoapFaultError(Exception):
    pass


def report(**fields: object) -> None:
    os.write(1, (json.dumps({**fields, "time": time.time()}) + "\n").encode())


class Camera:
    def __init__(self, rtsp_port: int, habits: set[str]) -> None:
        self.rtsp_port, self.habits = rtsp_port, habits
        self.clock_offset = timedelta(days=-3650 if "wrong-clock" in habits else 0)
        self.boots = 0
        self.subscriptions: dict[str, tuple[datetime, queue.Queue]] = {}
        self.presets = {"1": "<i>Gate"}
        self.is_moving = False
        self.consumer = ""
        self.states: dict[str, list[str]] = {}

    def now(self) -> datetime:
        return datetime.now(UTC) + self.clock_offset

    def control(
        self, notify: list[str] | None = None, drop_habit: str = "", add_habit: str = "", *, reboot: bool = False
    ) -> None:
        """Sends the arguments of `message`, changes a habit, or forgets time, nonce and subscriptions."""
        self.habits = (self.habits | {add_habit}) - {drop_habit}
        if reboot:
            self.boots += 1
            self.clock_offset -= timedelta(days=365)
            self.subscriptions.clear()
        if notify and self.consumer:
            body = ENVELOPE.format(f"<Notify>{message('Changed', *notify)}</Notify>").encode()
            urllib.request.build_opener(urllib.request.ProxyHandler({})).open(self.consumer, body, 10).close()
        elif notify:
            self.states[notify[0]] = notify
            for _, pending in list(self.subscriptions.values()):
                pending.put(message("Changed", *notify))

    def call(self, operation: str, request: Element, envelope: Element) -> str:
        if operation in ["CreatePullPointSubscription", "Subscribe"]:
            return self.subscribe(request, envelope)
        if operation in ["PullMessages", "SetSynchronizationPoint", "Renew", "Unsubscribe"]:
            return self.manage(operation, request, envelope.findtext(".//{urn:camera}Id"))
        if "ptz" in request.tag:
            return self.steer(operation, request)
        return self.describe(operation, request)

    def describe(self, operation: str, request: Element) -> str:
        address = f"<XAddr>http://{REPORTED_HOST}/onvif/service</XAddr>"
        services = {name: it for name, it in SERVICES.items() if it != "Events" or "no-events" not in self.habits}
        match operation:
            case "GetSystemDateAndTime":
                names = ["Year", "Month", "Day", "Hour", "Minute", "Second"]
                fields = "".join(f"<{name}>{getattr(self.now(), name.lower())}</{name}>" for name in names)
                return f"<SystemDateAndTime><UTCDateTime>{fields}</UTCDateTime></SystemDateAndTime>"
            case "GetServices" if "old" not in self.habits:
                service = "<Service><Namespace>http://www.onvif.org/{}/wsdl</Namespace>{}</Service>"
                return "".join(service.format(name, address) for name in [*services, "ver20/media"])
            case "GetCapabilities":
                return f"<Capabilities>{''.join(f'<{it}>{address}</{it}>' for it in services.values())}</Capabilities>"
            case "GetProfiles" if "recorder" in self.habits:
                return "".join(profile(f"main{n}", 160, f"lens{n}", is_media2=True) for n in range(1, 9))
            case "GetStreamUri" if "recorder" in self.habits:
                return f"<Uri>rtsp://{REPORTED_HOST}:{self.rtsp_port}/channel</Uri>"
            case "GetProfiles":
                return "".join(profile(*it, is_media2="ver20" in request.tag) for it in [("sub", 320), ("main", 640)])
            case "GetStreamUri":
                name = request.findtext("{*}ProfileToken")
                query = "?password=h4sh" if "secret-urls" in self.habits else ""
                return f"<Uri>rtsp://{REPORTED_HOST}:{self.rtsp_port}/{name}{query}</Uri>"
            case "GetDeviceInformation":
                return "<Manufacturer>Acme</Manufacturer><Model>M1</Model><FirmwareVersion>1.2</FirmwareVersion>"
        raise SoapFaultError("ActionNotSupported")

    def subscribe(self, request: Element, envelope: Element) -> str:
        consumer = request.findtext(".//{*}Address", "")
        if "no-subscriptions" in self.habits or bool(consumer) != ("push-only" in self.habits):
            raise SoapFaultError("ActionNotSupported")
        is_addressed = all(envelope.findtext(f".//{{*}}{name}") for name in ["Action", "To", "MessageID"])
        if not is_addressed or request.findtext("{*}InitialTerminationTime") != "PT600S":
            raise SoapFaultError("InvalidArgVal")
        if "recorder" in self.habits and len(self.subscriptions) >= RECORDER_SUBSCRIPTIONS:
            raise SoapFaultError("SubscribeCreationFailedFault")
        key = str(time.time_ns())
        times = self.extend(key, queue.Queue())
        self.consumer = consumer
        report(event="subscribed")
        reference = f'<ReferenceParameters><c:Id xmlns:c="urn:camera">{key}</c:Id></ReferenceParameters>'
        url = f"<Address>http://{REPORTED_HOST}/subscription</Address>"
        return f"<SubscriptionReference>{url}{reference}</SubscriptionReference>{times}"

    def extend(self, key: str, pending: queue.Queue) -> str:
        now = self.now()
        end = now + timedelta(seconds=10 if "brief" in self.habits else 600)
        self.subscriptions[key] = (end, pending)
        return f"<CurrentTime>{now.isoformat()}</CurrentTime><TerminationTime>{end.isoformat()}</TerminationTime>"

    def manage(self, operation: str, request: Element, key: str) -> str:
        end, pending = self.subscriptions.get(key, (None, None))
        if not end or end < self.now():
            raise SoapFaultError("ResourceUnknownFault")
        if operation == "Renew" and "no-renew" in self.habits:
            raise SoapFaultError("ActionNotSupported")
        if operation == "Renew":
            report(event="renewed")
            return self.extend(key, pending)
        if operation == "Unsubscribe":
            del self.subscriptions[key]
            report(event="unsubscribed")
            return ""
        if operation == "SetSynchronizationPoint":
            report(event="synchronized")
            for state in self.states.values():
                pending.put(message("Initialized", *state))
            return ""
        try:
            return pending.get(timeout=min(int(request.findtext("{*}Timeout")[2:-1]), 1))
        except queue.Empty:
            return ""

    def steer(self, operation: str, request: Element) -> str:
        match operation:
            case "ContinuousMove" if "no-timeout" not in self.habits or request.find("{*}Timeout") is None:
                speeds = [float(speed) for axis in request.find("{*}Velocity") for speed in axis.attrib.values()]
                if any(speeds) or self.is_moving:
                    report(event="moves" if any(speeds) else "stops", speeds=speeds)
                self.is_moving = any(speeds)
            case "Stop" if "ignores-stop" in self.habits:
                pass
            case "Stop" if "no-stop" not in self.habits:
                self.is_moving = False
                report(event="stops")
            case "GetPresets":
                preset = '<Preset token="{}"><Name>{}</Name></Preset>'
                return "".join(preset.format(token, escape(name)) for token, name in self.presets.items())
            case "SetPreset":
                self.presets[str(len(self.presets) + 1)] = request.findtext("{*}PresetName")
            case "GotoPreset" if request.findtext("{*}PresetToken") in self.presets:
                report(event="goes", preset=self.presets[request.findtext("{*}PresetToken")])
            case _:
                raise SoapFaultError("InvalidArgVal")
        return ""


def message(operation: str, topic: str, name: str, value: str, lens: str = "") -> str:
    source = f'<Source><SimpleItem Name="Source" Value="{lens}"/></Source>' if lens else ""
    data = f'<Data><SimpleItem Name="{name}" Value="{value}"/></Data>'
    content = f'<Message><Message PropertyOperation="{operation}">{source}{data}</Message></Message>'
    return f"<NotificationMessage><Topic>{topic}</Topic>{content}</NotificationMessage>"


def profile(token: str, width: int, lens: str = "lens", *, is_media2: bool) -> str:
    size = f"<Resolution><Width>{width}</Width><Height>{width * 9 // 16}</Height></Resolution>"
    parts = {"VideoSource": f"<SourceToken>{lens}</SourceToken>", "VideoEncoder": size, "PTZ": ""}
    suffix = "" if is_media2 else "Configuration"
    content = "".join(f"<{name}{suffix}>{part}</{name}{suffix}>" for name, part in parts.items())
    content = f"<Configurations>{content}</Configurations>" if is_media2 else content
    return f'<Profiles token="{token}"><Name>{token}</Name>{content}</Profiles>'
