"""A detector that uses only a client which has been generated from /openapi.json.

event_client.py API PLAYBACK HLS INDEX    labels the recorded frame with this index, and prints its number
event_client.py API PLAYBACK HLS fetch    saves each event's still and clip under that number, and prints it
"""

import base64
import sys
from pathlib import Path

from weft_client import AuthenticatedClient, Client
from weft_client.api.data import post_data_json_path
from weft_client.api.playback import get_data, get_events_search, get_snapshot_jpg
from weft_client.api.recordings import post_v3_recordings_events_start_name
from weft_client.models import EventLabelBody, TimedMessage

api_url, playback_url, hls_url, step = sys.argv[1:]
playback = Client(playback_url)


def label(index):
    telemetry = get_data.sync(client=playback, path="cam", name="klv")[index]
    number = base64.b64decode(telemetry.base64)[-1]
    body = EventLabelBody(label="person", score=0.9, date=telemetry.date, data={"number": number})
    event = post_v3_recordings_events_start_name.sync("cam", client=Client(api_url), body=body, before=0.5, after=0.5)
    assert event.id, event
    detector = AuthenticatedClient(hls_url, "detector:secret")
    posted = post_data_json_path.sync_detailed("cam", client=detector, body=TimedMessage(name="boxes", data=[]))
    assert posted.status_code == 204, posted
    print(number)


def fetch():
    cursor = ""
    while cursor is not None:
        page = get_events_search.sync(client=playback, label="person", limit=1, cursor=cursor)
        for event in page.items:
            number = event.data["number"]
            still = get_snapshot_jpg.sync(client=playback, path=event.path, start=event.date, exact=True)
            Path(f"{number}.jpg").write_bytes(still.payload.read())
            clip = playback.get_httpx_client().get(event.clip).raise_for_status()
            Path(f"{number}.mp4").write_bytes(clip.content)
            print(number)
        cursor = page.next_


if step == "fetch":
    fetch()
else:
    label(int(step))
