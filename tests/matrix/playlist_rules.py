"""Checks playlists against RFC 8216bis ("RFC") and Apple's HLS authoring specification ("Apple").

Each function yields the rules that are broken. Apple's rules, and the RFC's rule that target durations never change,
apply only to native players: the low-latency playlists of other clients raise their targets after a long frame.
Rules on the timing of updates are not checked, because the load on the machine would decide them.
"""

# Durations are rounded in a playlist.
ROUNDING = 0.001

# `hlsPartDuration`. The lower bound on parts stays with it when the part target rises, which departs from the RFC.
PART_SECONDS = 0.2

SINGLE_TAGS = ("VERSION", "TARGETDURATION", "MEDIA-SEQUENCE", "DISCONTINUITY-SEQUENCE", "PART-INF", "SERVER-CONTROL")


def multivariant(playlist, is_native):
    yield from _basics(playlist)
    if not playlist.variants or "TARGETDURATION" in playlist.tags:
        yield "RFC 4.4.6: not a multivariant playlist"
    names = [(media.get("TYPE"), media.get("GROUP-ID"), media.get("NAME")) for media in playlist.renditions]
    if len(set(names)) < len(names) or not all(map(all, names)):
        yield "RFC 4.4.6.1: a rendition needs a TYPE, a GROUP-ID and a unique NAME"
    for variant in playlist.variants:
        if int(variant.get("BANDWIDTH", 0)) <= 0 or variant["URI"][:1] in "#":
            yield "RFC 4.4.6.2: a variant needs a BANDWIDTH and a URI"
        if "AUDIO" in variant and ("AUDIO", variant["AUDIO"]) not in [name[:2] for name in names]:
            yield "RFC 4.4.6.2: a variant names an unknown audio group"
        for name in ("CODECS", "RESOLUTION", "AVERAGE-BANDWIDTH", "FRAME-RATE"):
            if is_native and name not in variant:
                yield f"Apple 9: a variant has no {name}"
    if is_native and any(media.get("TYPE") != "VIDEO" and "LANGUAGE" not in media for media in playlist.renditions):
        yield "Apple 8.10: a rendition has no LANGUAGE"


def media(playlist, is_native):
    yield from _basics(playlist)
    if not playlist.value("TARGETDURATION").isdigit() or playlist.target < 1:
        yield "RFC 4.4.3.1: the target duration is not a positive integer"
    if "MAP" in playlist.tags and int(playlist.value("VERSION", 1)) < 6:
        yield "RFC 8: EXT-X-MAP needs version 6"
    for segment in playlist.complete:
        if segment.duration is None:
            yield "RFC 4.4.4.1: a segment has no EXTINF"
        elif segment.duration >= playlist.target + 0.5:
            yield "RFC 4.4.3.1: a segment exceeds the target duration"
    for name, factor in (("HOLD-BACK", 3), ("CAN-SKIP-UNTIL", 6)):
        if float(playlist.control.get(name, "inf")) < factor * playlist.target:
            yield f"RFC 4.4.3.8: {name} is under {factor} target durations"
    if "PART" in playlist.tags or playlist.part_target:
        yield from _parts(playlist)
    if is_native:
        if playlist.tags.keys() & {"PART", "PART-INF", "PRELOAD-HINT"}:
            yield "a native player got parts"
        if len(playlist.complete) < 6:
            yield "Apple 8.11: fewer than six segments"
        if "PROGRAM-DATE-TIME" not in playlist.tags:
            yield "Apple 8.4: no EXT-X-PROGRAM-DATE-TIME"


def update(old, new, is_native):
    """Compares two successive versions of a media playlist."""
    if new.sequence < old.sequence:
        yield "RFC 6.2.2: the media sequence went back"
    if new.sequence + len(new.complete) < old.sequence + len(old.complete):
        yield "RFC 6.2.1: a segment was removed from the end"
    if new.sequence > old.sequence and new.duration + ROUNDING < 3 * new.target and "ENDLIST" not in new.tags:
        yield "RFC 6.2.2: a removal left less than three target durations"
    if "ENDLIST" in old.tags and new.lines != old.lines:
        yield "RFC 6.2.1: the playlist changed after its end"
    if is_native and new.target != old.target:
        yield "RFC 6.2.1: the target duration changed"
    if is_native and (new.part_target, new.control) != (old.part_target, old.control):
        yield "RFC 6.2.1: the part target or the server control changed"
    earlier = {segment.number: segment for segment in old.segments}
    for segment in new.segments:
        if segment.number in earlier:
            yield from _same_segment(earlier[segment.number], segment)


def siblings(first, second, is_native):
    """Compares two media playlists of one multivariant playlist."""
    if is_native and first.target != second.target:
        yield "RFC 6.2.4: the playlists have different target durations"
    dated = {segment.date: segment.discontinuity for segment in first.complete if segment.date}
    if any(dated.get(segment.date, segment.discontinuity) != segment.discontinuity for segment in second.complete):
        yield "RFC 6.2.4: matching content has different discontinuity numbers"


def _basics(playlist):
    if playlist.lines[:1] != ["#EXTM3U"]:
        yield "RFC 4.4.1.1: the first line is not EXTM3U"
    for tag in SINGLE_TAGS:
        if len(playlist.tags.get(tag, [])) > 1:
            yield f"RFC 4.4: EXT-X-{tag} is repeated"


def _parts(playlist):
    if not playlist.part_target:
        yield "RFC 4.4.3.7: parts without a part target"
        return
    if float(playlist.control.get("PART-HOLD-BACK", 0)) + ROUNDING < 2 * playlist.part_target:
        yield "RFC 4.4.3.8: PART-HOLD-BACK is under two part targets"
    for segment in playlist.segments:
        if any(float(part["DURATION"]) > playlist.part_target + ROUNDING for part in segment.parts):
            yield "RFC 4.4.4.9: a part exceeds the part target"
        for part, following in zip(segment.parts, segment.parts[1:], strict=False):
            is_exempt = "INDEPENDENT" in part or "GAP" in part or "GAP" in following
            if not is_exempt and float(part["DURATION"]) + ROUNDING < 0.85 * min(playlist.part_target, PART_SECONDS):
                yield "RFC 4.4.4.9: a part is under 85% of the part target"


def _same_segment(old, new):
    if old.discontinuity != new.discontinuity:
        yield "RFC 6.2.2: a segment's discontinuity number changed"
    for name in ("uri", "duration", "is_gap", "map", "date"):
        values = {getattr(old, name), getattr(new, name)} - {None}
        if old.uri and len(values) > 1:
            yield f"RFC 6.2.1: a segment's {name} changed"
    if new.parts and new.parts[: len(old.parts)] != old.parts:
        yield "RFC 6.2.1: a segment's parts changed"
