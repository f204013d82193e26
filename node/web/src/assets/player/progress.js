// @ts-check
// Judges from a counter of frames whether a picture is live. All times are in milliseconds.

/** A picture is stale after three of its frame intervals, within these bounds. */
export const STALE_MIN = 2000;
const STALE_MAX = 4000;

/** The time without a frame after which an attempt fails. */
const FRAME_TIMEOUT = 15000;

/** A stalled stream still sends its last group to a new reader. After a stall, frames must therefore keep coming for this long. */
const PROOF_DURATION = 1000;

export class FrameProgress {
  #count = 0;
  #firstAt = Infinity;
  #staleAfter = STALE_MAX;

  /**
   * @param {number} now
   * @param {boolean} followsStall
   */
  constructor(now, followsStall) {
    this.lastAt = now;
    this.proof = followsStall ? PROOF_DURATION : 0;
  }

  /** Restarts the timeouts, because no frames are expected. */
  excuse(/** @type {number} */ now) {
    this.lastAt = now;
  }

  /**
   * @param {number | null} count null while the video shows nothing new, whatever it decodes
   * @param {number} now
   * @returns {'moved' | 'unchanged' | 'stale' | 'dead'}
   */
  observe(count, now) {
    const age = now - this.lastAt;
    if (count === null || count === this.#count) return age > FRAME_TIMEOUT ? 'dead' : age > this.#staleAfter ? 'stale' : 'unchanged';
    this.#count = count;
    this.#firstAt = Math.min(this.#firstAt, now);
    this.#staleAfter = Math.min(Math.max(3 * age, STALE_MIN), STALE_MAX);
    this.lastAt = now;
    return now - this.#firstAt >= this.proof ? 'moved' : 'unchanged';
  }
}
