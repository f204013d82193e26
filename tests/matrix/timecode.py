"""Writes the source time into video and audio, and reads it back after any codec and scaling.

A frame is a grid of 16 black or white blocks. Audio is a tone whose frequency rises steadily.
"""

import zlib

import av
import numpy as np

GRID = 4
TIME_BITS = 10
TICKS_PER_SECOND = 10
START_HERTZ = 400
HERTZ_PER_SECOND = 50

# This much audio gives its time to within a few milliseconds.
WINDOW_SECONDS = 0.25


def draw(seconds, width, height):
    word = _with_checksum(round(seconds * TICKS_PER_SECOND))
    blocks = np.array([210 if word >> bit & 1 else 40 for bit in range(GRID * GRID)], np.uint8).reshape(GRID, GRID)
    luma = blocks.repeat(height // GRID, 0).repeat(width // GRID, 1)
    # The noise makes a keyframe span several packets, and the original heavier than its smaller versions.
    chroma = np.random.default_rng(0).integers(96, 160, (height // 2, width), np.uint8)
    return av.VideoFrame.from_ndarray(np.vstack([luma, chroma]), format="yuv420p")


def frame_time(frame):
    """Returns the source time of a decoded frame, or None if it is damaged."""
    plane = frame.planes[0]
    return luma_time(memoryview(plane), frame.width, frame.height, plane.line_size)


def luma_time(luma, width, height, stride):
    word = 0
    for bit in range(GRID * GRID):
        row, column = divmod(bit, GRID)
        value = luma[int((row + 0.5) * height / GRID) * stride + int((column + 0.5) * width / GRID)]
        if 100 < value < 150:
            return None
        word |= (value >= 150) << bit
    ticks = word % (1 << TIME_BITS)
    return ticks / TICKS_PER_SECOND if word == _with_checksum(ticks) else None


def tone(seconds, rate):
    times = np.arange(seconds * rate) / rate
    return (0.4 * np.sin(2 * np.pi * (START_HERTZ + HERTZ_PER_SECOND * times / 2) * times)).astype(np.float32)


def tone_time(samples, rate):
    """Returns the source time at the middle of the samples, or None unless they are one unbroken tone."""
    levels = np.abs(samples[: len(samples) // 8 * 8]).reshape(8, -1).mean(1)
    if levels.min() < max(0.02, levels.max() / 2):
        return None
    power = np.abs(np.fft.rfft(samples * np.hanning(len(samples)))) ** 2
    bins = np.arange(len(power))
    near = abs(bins - power.argmax()) <= 4
    if power[near].sum() < 0.98 * power.sum():
        return None
    hertz = np.average(bins[near], weights=power[near]) * rate / len(samples)
    return float(hertz - START_HERTZ) / HERTZ_PER_SECOND


def _with_checksum(ticks):
    return (ticks | zlib.crc32(ticks.to_bytes(2, "big")) << TIME_BITS) & 0xFFFF
