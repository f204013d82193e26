// @ts-check
// Takes a player into the past and back to live: after a pause, for a seek, or for its attribute `from`. The live
// transports know nothing of it, because a replay takes their place. Dates are milliseconds of Unix time.

/** @import { WeftPlayer } from './element.js' */
/** @import { PlayerRequest } from './live.js' */
import { MINUTE, SECOND } from '../common/time.js';
import { Trouble } from '../common/trouble.js';
import { every } from '../common/waiting.js';
import { LIVE_WITHIN, Replay } from '../timeline/replay.js';
import { PlayerFootage } from './footage.js';

/** The assumed age of a live frame that has no date. It is rather too high, so that a pause skips nothing. */
const LIVE_LAG = SECOND / 2;

/** A show's first footage takes a moment. The delay before the next look for it doubles up to a minute. */
const FIRST_LOOK_AFTER = 2 * SECOND;

/** A player that is this far ahead of another with the same `from` slows down, or waits. */
const SLOW_DOWN_AHEAD = 30;
const WAIT_AHEAD = 150;
const SLOW_RATE = 0.8;
const STEP_INTERVAL = 100;

/** The rewinders of this page whose player has `from`. @type {Set<Rewinder>} */
const dated = new Set();

export class Rewinder {
  /** The attribute `from`. @type {number | null} */
  #from = null;
  /** The date of the frame at which the viewer has paused the live stream. @type {number | null} */
  #pausedAt = null;
  #wasPlayingLive = false;
  /** The date at which the replay has last given up. */
  #failedAt = -Infinity;
  #lookAt = 0;
  #lookAfter = FIRST_LOOK_AFTER;

  /**
   * @param {WeftPlayer} player
   * @param {() => PlayerRequest} request
   * @param {AbortSignal} signal ends it, when the player gets another path or `from`, or leaves the page
   */
  constructor(player, request, signal) {
    this.player = player;
    this.request = request;
    this.signal = signal;
    this.footage = new PlayerFootage(request);
    this.replay = new Replay(this.footage, player);
    signal.addEventListener('abort', () => {
      dated.delete(this);
      this.replay.stop();
    });
  }

  /** Applies the attribute `from`. Without it, a viewer stays within the window even if it may play back. */
  start(/** @type {string} */ from) {
    if (!from) {
      this.footage.mayPlayBack = false;
      return;
    }
    const date = /^\d+$/.test(from) ? new Date(Number(from)).getTime() : Date.parse(from);
    if (Number.isNaN(date)) {
      // Live video could be taken for that of the date.
      this.replay.isActive = true;
      this.player.playRecording(() => Promise.reject(new Trouble('The attribute “from” is no date', { final: true })));
      return;
    }
    this.#from = date;
    const joinedAt = this.#slowestDate();
    dated.add(this);
    every(STEP_INTERVAL, this.signal, () => this.#keepInStep());
    this.replay.seek(joinedAt ?? date);
  }

  /** The date that is being replayed. Null while the player is live. */
  get date() {
    return this.replay.isActive ? this.replay.date : this.#pausedAt;
  }

  /** The oldest date to offer. Null if there is none. */
  get earliest() {
    const { footage, replay } = this;
    if (footage.mayPlayBack) return this.#from;
    return footage.isLive || replay.isActive ? footage.windowStart : null;
  }

  seek(/** @type {number} */ date) {
    if (date > this.footage.now() - LIVE_WITHIN) this.goLive();
    else if (Number.isFinite(date)) for (const member of this.#group()) member.#replayAt(date);
  }

  goLive() {
    for (const member of this.#group()) member.#leaveReplay();
  }

  /** Follows the player's state. The player calls it after each change, and once a second. */
  observe() {
    const { player, footage, replay } = this;
    const isPlayingLive = !replay.isActive && player.state === 'playing' && !player.paused;
    const hasPaused = this.#wasPlayingLive && player.paused;
    const hasStarted = isPlayingLive && !this.#wasPlayingLive;
    this.#wasPlayingLive = isPlayingLive;

    const awaitsShow = isPlayingLive && !footage.isLive && performance.now() >= this.#lookAt;
    // A path without a window is asked again only at a pause, in case it has got one.
    if (hasPaused || (footage.length !== 0 && (hasStarted || awaitsShow))) this.#look();

    const pausedAt = hasPaused ? this.#liveDate() : this.#pausedAt;
    this.#pausedAt = player.paused ? pausedAt : null;
    // Until then, the recording may lack the frame, and little is lost by resuming live.
    const isRecorded = pausedAt !== null && pausedAt <= footage.now() - LIVE_WITHIN;
    if (isRecorded) this.#replayAt(pausedAt);
    else if (replay.isActive && player.trouble?.final) queueMicrotask(() => this.#recover());
  }

  #look() {
    this.#lookAt = performance.now() + this.#lookAfter;
    this.#lookAfter = Math.min(2 * this.#lookAfter, MINUTE);
    this.footage.loadWindow(this.signal).catch((error) => {
      // The live stream reports failures. Repeating a refused login would get the viewer throttled.
      if (error.isFinal) this.#lookAt = Infinity;
    });
  }

  #liveDate() {
    const { frameDate, facts, video } = this.player;
    return (
      frameDate ?? facts.date?.(video.currentTime) ?? this.footage.now() - LIVE_LAG - this.request().delay * SECOND
    );
  }

  #replayAt(/** @type {number} */ date) {
    const earliest = this.footage.mayPlayBack ? 0 : this.earliest;
    if (earliest === null) return;
    this.#pausedAt = null;
    this.#wasPlayingLive = false;
    this.replay.seek(Math.max(date, earliest));
  }

  #leaveReplay() {
    this.#pausedAt = null;
    this.replay.stop();
    this.player.play();
  }

  /** A session may have ended with its JWT, so a replay gets a second try. Its show is over if that gets no further. */
  #recover() {
    const { player, footage, replay } = this;
    const isForRecordings = footage.mayPlayBack || (player.hasAttribute('from') && footage.windowStart === null);
    if (!replay.isActive || !player.trouble?.final || isForRecordings) return;
    const hasAdvanced = Math.abs(replay.date - this.#failedAt) > LIVE_WITHIN;
    this.#failedAt = replay.date;
    if (hasAdvanced) player.reload();
    else this.#leaveReplay();
  }

  /** This rewinder, and those with the same `from`. */
  #group() {
    return [this, ...[...dated].filter((other) => other !== this && other.#from === this.#from)];
  }

  /** A camera that fails, or whose footage has ended, holds nobody back. */
  #slowestDate() {
    const playing = this.#group().filter(({ replay, player }) => replay.isActive && !player.trouble);
    return playing.length ? Math.min(...playing.map(({ replay }) => replay.date)) : null;
  }

  #keepInStep() {
    const { replay, player } = this;
    if (!replay.isActive) return;
    const lead = replay.date - (this.#slowestDate() ?? replay.date);
    let rate = 1;
    if (lead > WAIT_AHEAD) rate = 0;
    else if (lead > SLOW_DOWN_AHEAD) rate = SLOW_RATE;
    if (player.video.playbackRate !== rate) player.video.playbackRate = rate;
  }
}
