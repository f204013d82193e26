// @ts-check
// Tries the transports of `<weft-player>` in order, watches the one that plays, and finds the cause if none does.

/** Milliseconds without a frame: until an attempt fails, until the viewer is told, and until playback restarts. */
const [FIRST_FRAME_TIMEOUT, FROZEN_NOTICE, FROZEN_TIMEOUT] = [15000, 4000, 15000];

/** Causes that no other transport can help with. */
const COMMON_CAUSES = new Set(['nobody', 'unknown', 'full', 'throttled', 'stopping']);

/** For how many milliseconds a tab tries a transport last, after the network has blocked it. */
const AVOIDANCE = 600000;

/**
 * @typedef {object} PlayerDisplay
 * @property {HTMLVideoElement} video
 * @property {(trouble: Trouble | null, transport: string) => void} tell shows a message, or that the transport plays
 * @property {(codecs: string[]) => void} notice shows the codecs that are left out
 * @property {() => void} keepFrame
 * @property {() => boolean} isPaused whether the viewer has paused
 * @property {() => void} play
 *
 * @typedef {object} PlayerRequest
 * @property {URL} source
 * @property {Record<string, string>} headers
 * @property {string[]} transports
 * @property {string} rendition preferred to the original
 * @property {boolean} wantsAudio
 *
 * @typedef {{ name: string, trouble: Trouble, hasPlayed: boolean, hasAudioOnly: boolean }} TransportOutcome
 */

class TransportFallback {
  #backoff = new Backoff();

  /**
   * @param {PlayerDisplay} display
   * @param {PlayerRequest} request
   * @param {AbortSignal} signal
   */
  constructor(display, request, signal) {
    this.display = display;
    this.request = request;
    this.signal = signal;
  }

  /** Plays until it is aborted, or the credentials are refused. */
  async run() {
    const { display, request, signal } = this;
    const aborted = new Promise((done) => { signal.addEventListener('abort', done); });
    while (!signal.aborted) {
      let outcome = await this.#round(request.rendition);
      if (request.rendition && !outcome.hasPlayed && !outcome.trouble.needsLogin) outcome = await this.#round('');
      if (signal.aborted) return;
      display.tell(outcome.trouble, '');
      if (outcome.trouble.needsLogin) return;
      await this.#backoff.pause(outcome.trouble, aborted);
    }
  }

  /** @type {(rendition: string) => Promise<TransportOutcome>} */
  async #round(rendition) {
    const isAvoided = (/** @type {string} */ name) => Number(Date.now() - Number(this.#blockedAt(name).text) < AVOIDANCE);
    /** @type {TransportOutcome[]} */
    const failures = [];
    const knownVideo = () => [...new Set(failures.flatMap(({ trouble }) => trouble.codecs.map(codecName)).filter(isVideoName))];
    const noteBlocked = () => {
      for (const { name, trouble } of failures) if (trouble.elsewhere) this.#blockedAt(name).text = String(Date.now());
    };
    for (const name of [...this.request.transports].sort((a, b) => isAvoided(a) - isAvoided(b))) {
      const outcome = await this.#attempt(name, { rendition, knownVideo: knownVideo(), acceptsAudioOnly: false }, noteBlocked);
      const { hasPlayed, trouble } = outcome;
      if (this.signal.aborted || COMMON_CAUSES.has(trouble.kind) || (hasPlayed && trouble.kind !== 'undecodable')) return outcome;
      failures.push(outcome);
    }
    const audible = !rendition && this.request.wantsAudio && failures.find(({ hasAudioOnly }) => hasAudioOnly);
    if (audible) return this.#attempt(audible.name, { rendition, knownVideo: knownVideo(), acceptsAudioOnly: true }, () => {});
    const weight = (/** @type {TransportOutcome} */ { trouble }) => (
      [trouble.needsLogin, trouble.codecs.length > 0, !trouble.elsewhere && !['off', 'incapable'].includes(trouble.kind), trouble.kind !== 'off', true].indexOf(true));
    return failures.sort((a, b) => weight(a) - weight(b))[0] || { name: '', trouble: Trouble.of('off'), hasPlayed: false, hasAudioOnly: false };
  }

  #blockedAt(/** @type {string} */ name) {
    return new StoredText('sessionStorage', `weft-blocked ${name} ${this.request.source.origin}`);
  }

  /**
   * Runs one transport until it fails.
   * @param {string} name
   * @param {{ rendition: string, knownVideo: string[], acceptsAudioOnly: boolean }} choice
   * @param {() => void} started called at the first frame
   */
  async #attempt(name, { rendition, knownVideo, acceptsAudioOnly }, started) {
    const { display, request: { source, headers, wantsAudio } } = this;
    const { video } = display;
    const outcome = { name, trouble: Trouble.of('ended'), hasPlayed: false, hasAudioOnly: false };
    if (this.signal.aborted) return outcome;
    const attempt = new AbortController();
    const { signal } = attempt;
    /** @type {string[]} */
    let leftOut = [];
    try {
      await new Promise((done, fail) => {
        this.signal.addEventListener('abort', done, { signal });
        video.addEventListener('error', () => fail(Trouble.of('undecodable')), { signal });
        this.#watch(outcome, signal, started, fail);
        const url = (/** @type {string} */ file) => {
          const own = fileBelow(source, file);
          if (rendition) own.searchParams.set('rendition', rendition);
          return own;
        };
        const leaveOut = (/** @type {string[]} */ codecs) => {
          leftOut = codecs.map(codecName).filter((codec) => wantsAudio || isVideoName(codec));
          outcome.hasAudioOnly = leftOut.some(isVideoName);
          if (outcome.hasAudioOnly && !acceptsAudioOnly) fail(Trouble.of('unplayable'));
          else display.notice(leftOut);
        };
        const transport = TRANSPORTS.get(name) || (() => Promise.reject(Trouble.of('off')));
        transport({ video, signal, url, headers, wantsAudio, knownVideo, leaveOut, keepFrame: display.keepFrame }).then(done, fail);
      });
    } catch (error) {
      if (!(error instanceof Trouble)) console.error(error);
      outcome.trouble = error instanceof Trouble ? error : Trouble.of('other');
      if (outcome.trouble.kind === 'unplayable' && leftOut.length) outcome.trouble.codecs = leftOut;
    }
    display.keepFrame();
    attempt.abort();
    video.srcObject = null;
    video.removeAttribute('src');
    video.load();
    return outcome;
  }

  /**
   * Counts frames, because the time of a `MediaStream` runs on without them.
   * @type {(outcome: TransportOutcome, signal: AbortSignal, started: () => void, fail: (trouble: Trouble) => void) => void}
   */
  #watch(outcome, signal, started, fail) {
    const { display } = this;
    const { video } = display;
    let last = { progress: 0, at: performance.now() };
    const timer = setInterval(() => {
      const hasFrame = video.readyState >= 2;
      if (video.readyState > 0 && video.paused && !display.isPaused()) display.play();
      // A hidden page decodes no video, and Firefox counts no frames of a `MediaStream`.
      const frames = document.hidden ? 0 : video.getVideoPlaybackQuality().totalVideoFrames;
      const progress = frames || video.currentTime;
      if (hasFrame && (progress !== last.progress || display.isPaused())) {
        last = { progress, at: performance.now() };
        if (!outcome.hasPlayed) started();
        outcome.hasPlayed = true;
        this.#backoff.reset();
        display.tell(null, outcome.name);
      }
      const frozen = performance.now() - last.at;
      if (frozen > (outcome.hasPlayed ? FROZEN_TIMEOUT : FIRST_FRAME_TIMEOUT)) fail(Trouble.of('still'));
      else if (outcome.hasPlayed && frozen > FROZEN_NOTICE) display.tell(Trouble.of('still'), outcome.name);
    }, 100);
    signal.addEventListener('abort', () => clearInterval(timer));
  }
}
