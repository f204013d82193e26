// @ts-check
// Decides when frames are presented, from how late the recent ones were decoded. All times are in milliseconds.
// A frame's lateness is the page's time minus the frame's own, so only differences between them have a meaning.

/** How long the lateness of a frame is remembered, and the share of those frames that may miss their time. */
const MEMORY = 8000;
const MISSED_SHARE = 0.02;

/** A track that gains this much is catching up, as a new reader's does. It has arrived when that has stopped for as long. */
const CATCH_UP = 100;

/** A frame that is later by more than this follows an outage, which no reserve should cover. */
const RESERVE_MAX = 500;

/** The offset moves in steps, because each change is audible. It rises to this above the need, and falls from twice that. */
const MARGIN = 10;

/** The longest that video waits for audio, because decoded frames take much memory. */
const AUDIO_WAIT_MAX = 1000;

class TrackLateness {
  /** @type {{ lateness: number, at: number }[]} */
  #samples = [];
  /** The frame since which the track has neither caught up nor had an outage. */
  #anchor = { lateness: Infinity, at: Infinity };
  #hasArrived = false;
  /** The lateness that nearly all recent frames stay within. */
  usual = -Infinity;

  /** @type {(lateness: number, now: number) => void} */
  observe(lateness, now) {
    const change = lateness - this.#anchor.lateness;
    if (change < -CATCH_UP || change > RESERVE_MAX) {
      this.#anchor = { lateness, at: now };
      this.#samples = [];
    }
    this.#samples = this.#samples.filter(({ at }) => now - at < MEMORY);
    this.#samples.push({ lateness, at: now });
    const latestFirst = this.#samples.map((sample) => sample.lateness).sort((a, b) => b - a);
    this.usual = latestFirst[Math.floor(latestFirst.length * MISSED_SHARE)];
    if (this.#hasArrived || now - this.#anchor.at < CATCH_UP) return;
    // The last frames of the catch-up say nothing about the jitter.
    this.#hasArrived = true;
    this.#samples = [];
    this.usual = lateness;
  }

  isLive(/** @type {number} */ now) {
    return this.#hasArrived && now - (this.#samples.at(-1)?.at ?? this.#anchor.at) < MEMORY;
  }
}

export class PlayoutClock {
  /** The page's time minus the time of the media that is due. It is null until a track is live. @type {number | null} */
  offset = null;
  #tracks = { video: new TrackLateness(), audio: new TrackLateness() };

  /**
   * Notes that a frame can be presented from `now` on. Returns false while its track has yet to reach the live edge.
   * @type {(kind: 'video' | 'audio', time: number, now: number) => boolean}
   */
  observe(kind, time, now) {
    this.#tracks[kind].observe(now - time, now);
    if (!this.#tracks[kind].isLive(now)) return false;
    const { video, audio } = this.#tracks;
    let needed = this.#tracks[kind].usual;
    if (video.isLive(now) && audio.isLive(now)) {
      needed = Math.min(Math.max(video.usual, audio.usual), video.usual + AUDIO_WAIT_MAX);
    }
    if (this.offset === null || needed > this.offset || needed < this.offset - 2 * MARGIN)
      this.offset = needed + MARGIN;
    return true;
  }

  /**
   * How long it is until a frame is due.
   * @type {(time: number, now: number) => number}
   */
  wait(time, now) {
    return time + (this.offset ?? Infinity) - now;
  }
}
