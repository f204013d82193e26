"""Runs the tutorials' own commands, and compares their output with the pages. Start it with tests/manual/run."""

import json
import re
import shutil
import tempfile
import time
import unittest
from pathlib import Path

from kit import ROOT
from tutorial import Machine, Tutorial

CONSOLE = "http://127.0.0.1:9997/"
LOGIN = "admin change-me"
CAMERA_FPS = 10


def add_address(machine: Machine, address: str) -> None:
    """WebRTC needs an interface other than loopback, and a default route. This one leads nowhere."""
    machine.run(
        f"ip link add lan type veth peer name switch; ip address add {address}/24 dev lan;"
        "ip link set lan up; ip link set switch up; ip route add default dev lan"
    )


def start_camera(machine: Machine) -> None:
    add_address(machine, "192.168.1.64")
    machine.start(f"/usr/bin/python3 -B '{ROOT}/tests/kit/cameras/camera.py' 192.168.1.64 80 554")
    machine.run("grep ready background.log")


def start_authority(machine: Machine) -> None:
    """Starts Pebble, and makes Weft order from it and curl trust it."""
    machine.run(
        "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=ca -keyout test.key -out ca.crt;"
        "openssl req -x509 -CA ca.crt -CAkey test.key -key test.key -subj /CN=test -out test.crt"
        " -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE"
    )
    settings = {
        "listenAddress": "127.0.0.1:14000",
        "managementListenAddress": "127.0.0.1:15000",
        "certificate": "test.crt",
        "privateKey": "test.key",
        "httpPort": 80,
    }
    (machine.folder / "pebble.json").write_text(json.dumps({"pebble": settings}))
    machine.start("PEBBLE_VA_NOSLEEP=1 PEBBLE_WFE_NONCEREJECT=0 pebble -config pebble.json")
    machine.run("curl --fail --cacert ca.crt -o root.crt https://127.0.0.1:15000/roots/0")
    machine.env.update(
        WEFT_ACMEDIRECTORY="https://127.0.0.1:14000/dir", WEFT_ACMECAFILE="ca.crt", CURL_CA_BUNDLE="root.crt"
    )


def connect(office: Machine, shop: Machine) -> None:
    """Gives the shop an uplink that admits no inbound connection."""
    add_address(office, "192.168.2.1")
    office.run(
        f"ip link add uplink type veth peer name uplink netns {shop.pid};"
        "ip address add 192.0.2.1/24 dev uplink; ip link set uplink up"
    )
    shop.run(
        "ip address add 192.0.2.2/24 dev uplink; ip link set uplink up; nft 'add table ip router;"
        "add chain ip router input { type filter hook input priority 0; };"
        "add rule ip router input iifname uplink ct state new drop'"
    )


def decoded_seconds(machine: Machine, file: str) -> float:
    frames = machine.run(f"ffprobe -v error -count_frames -show_entries stream=nb_read_frames -of csv=p=0 {file}")
    return int(frames) / CAMERA_FPS


class Tutorials(unittest.TestCase):
    def machine(self, name: str) -> Machine:
        folder = tempfile.mkdtemp()
        self.addCleanup(shutil.rmtree, folder, ignore_errors=True)
        machine = Machine(Path(folder) / name)
        self.addCleanup(machine.stop)
        return machine

    def test_record_a_camera(self) -> None:
        page = Tutorial("record-a-camera")
        node = self.machine("node")
        start_camera(node)
        page.step(node, "weft inspect")
        page.step(node, "weft config check")
        page.step(node, "weft")
        page.step(node, "weft paths")
        # The clip starts ten seconds in the past.
        time.sleep(12)
        page.watch(node, CONSOLE, LOGIN)
        page.step(node, "weft recordings export")
        self.assertAlmostEqual(decoded_seconds(node, "clip.mp4"), 5, delta=1)
        self.assertEqual(page.steps, [])

    def test_obs_to_your_site(self) -> None:
        page = Tutorial("obs-to-your-site")
        server = self.machine("server")
        add_address(server, "192.0.2.1")
        start_authority(server)
        page.step(server, "weft config check")
        page.step(server, "weft")
        page.step(server, "curl")
        # ffmpeg must use the server and the stream key that the page gives for OBS.
        page.step(server, "/".join(re.findall(r"\| (?:Server|Stream Key) \| `(.*)`", page.text)))
        page.step(server, "weft paths")
        (server.folder / "show.html").write_text(re.findall(r"```html\n(.*?)```", page.text, re.DOTALL)[0])
        server.start("openssl s_server -WWW -accept 8443 -cert test.crt -key test.key")
        page.watch(server, "https://www.example.com:8443/show.html")
        self.assertEqual(page.steps, [])

    def test_draw_detections(self) -> None:
        page = Tutorial("draw-detections")
        node = self.machine("node")
        node.env["PATH"] = f"{ROOT}/tests/.venv/bin:{node.env['PATH']}"
        add_address(node, "192.0.2.1")
        page.step(node, "weft config check")
        page.step(node, "weft")
        node.run("grep 'RTMP listening' background.log")
        page.step(node, "ffmpeg")
        node.run("curl --silent --fail -o still.jpg http://127.0.0.1:8888/cam/snapshot.jpg")
        page.step(node, "python3 detector.py")
        page.step(node, "http.server")
        node.run("curl --silent --fail http://127.0.0.1:8000/")
        node.run(f"node '{ROOT}/tests/browser/detections.mjs' '{ROOT}/target/screenshots' http://127.0.0.1:8000/")
        self.assertEqual(page.steps, [])

    def test_add_a_shop(self) -> None:
        page = Tutorial("add-a-shop")
        office = self.machine("office")
        shop = self.machine("shop")
        connect(office, shop)
        start_camera(shop)
        page.step(office, "node: office")
        page.step(office, "weft cluster token")
        shutil.copy(office.folder / "shop.token", shop.folder)
        page.step(shop, "weft --join")
        page.step(office, "weft cluster nodes")
        page.step(office, "paths/add")
        page.step(office, "weft paths")
        recording_since = time.monotonic()
        page.watch(office, CONSOLE, LOGIN)
        office.run("ip link set uplink down")
        page.step(office, "weft problems", exit_code=6)
        office.run("ip link set uplink up")
        page.step(office, "weft problems")
        recorded_seconds = time.monotonic() - recording_since
        page.step(office, "weft recordings export")
        # The newest part is not on disk yet. The outage is longer than this margin.
        self.assertGreater(decoded_seconds(office, "outage.mp4"), recorded_seconds - 3)
        self.assertEqual(page.steps, [])
