"""An SRT caller on the system's libsrt, which PyAV's libavformat lacks."""

import ctypes
import ctypes.util
import socket
import struct
from functools import cache

from web import Refused

SRTO_CONNTIMEO = 36
SRTO_RCVLATENCY = 43
SRTO_STREAMID = 46

# A busy machine delays packets, which must not count as loss. Switching off their dropping is no way out: libsrt 1.5.1
# then spins at a missing packet, and may never receive again.
LATENCY_MILLIS = 2000


@cache
def library():
    name = ctypes.util.find_library("srt-gnutls") or ctypes.util.find_library("srt")
    assert name, "libsrt is missing: apt-get install srt-tools"
    return ctypes.CDLL(name)


def chunks(port, stream_id):
    srt = library()
    srt.srt_startup()
    srt.srt_setloglevel(0)
    caller = srt.srt_create_socket()
    try:
        options = {
            SRTO_STREAMID: stream_id.encode(),
            SRTO_CONNTIMEO: struct.pack("i", 20_000),
            SRTO_RCVLATENCY: struct.pack("i", LATENCY_MILLIS),
        }
        for option, value in options.items():
            srt.srt_setsockflag(caller, option, value, len(value))
        address = struct.pack("HH4s8x", socket.AF_INET, socket.htons(port), socket.inet_aton("127.0.0.1"))
        if srt.srt_connect(caller, address, len(address)) < 0:
            raise Refused(f"SRT rejection {srt.srt_getrejectreason(caller)}")
        buffer = ctypes.create_string_buffer(1500)
        while (length := srt.srt_recvmsg(caller, buffer, len(buffer))) > 0:
            yield buffer[:length]
    finally:
        srt.srt_close(caller)
