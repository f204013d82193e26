// @ts-check
// Plays recordings from a date on. With Media Source Extensions, media time is the date minus a constant, so windows
// join without a seam and gaps are holes to jump over. MPEG-TS, and browsers without MSE, use native HLS.

/** Media to keep ahead of the position, and behind it. */
const [REPLAY_AHEAD, REPLAY_BEHIND] = [12 * SECOND, 30 * SECOND];

/** The rates of playback. From `KEYFRAME_RATE` on, only keyframes are loaded, because neither link nor decoder would keep up. */
const [REPLAY_RATES, KEYFRAME_RATE] = [[1, 2, 4, 8, 16], 8];

/** How long before a gap playback of keyframes may stall. */
const KEYFRAMES_HELD_BACK = 40 * SECOND;

/** A native player stops briefly between windows, so they are longer. */
const NATIVE_WINDOW_LENGTH = 5 * MINUTE;

class Replay {
  video = element('video', '', { playsinline: '', 'aria-label': 'Recording' });
  /** Shows the last frame while the video loads another position. */
  #still = element('canvas', '', { 'aria-hidden': 'true' });
  #notice = element('p', '', { role: 'status' });
  screen = element('div', 'tl-screen', { hidden: '' }, this.#still, this.video, this.#notice);
  #abort = new AbortController();
  #Source = window.MediaSource || window.ManagedMediaSource;
  /** The position while no media is loaded. */
  #target = 0;
  /** The date of a media time in seconds, once media is loaded. @type {((time: number) => number) | null} */
  #dateAt = null;
  /** The date of media time zero, with MSE. */
  #origin = NaN;
  /** Names the codecs that are left out of the replay. */
  unplayable = '';
  rate = 1;
  #hasFailed = false;
  isActive = false;
  isPaused = false;

  /** @param {Recordings} recordings */
  constructor(recordings) {
    this.recordings = recordings;
    this.video.muted = true;
    this.video.addEventListener('click', () => this.setPaused(!this.isPaused));
    for (const event of ['seeked', 'playing']) this.video.addEventListener(event, () => this.#shown());
  }

  /** The date of the frame that is shown, or about to be. */
  get date() {
    return this.#dateAt && this.video.readyState > 0 ? this.#dateAt(this.video.currentTime) : this.#target;
  }

  /** Whether the frame for the last seek has yet to appear. */
  get isSeeking() { return this.isActive && !this.#hasFailed && (this.video.seeking || this.video.readyState < 2); }

  /** @param {number} date */
  seek(date) {
    const { video } = this;
    const time = (date - this.#origin) / SECOND;
    [this.isActive, this.screen.hidden] = [true, false];
    if (this.#ranges().some(({ start, end }) => time >= start && time < end - 0.5) && !video.ended) {
      video.currentTime = time;
      return;
    }
    this.#restart(date);
  }

  #restart(/** @type {number} */ date) {
    this.#unload(date);
    this.#tell('');
    this.#keepPlaying(this.#abort.signal);
  }

  stop() {
    this.#unload(0);
    [this.isActive, this.isPaused, this.screen.hidden, this.#still.width] = [false, false, true, 0];
    this.unplayable = '';
    this.setRate(1);
  }

  setRate(/** @type {number} */ rate) {
    const reloads = this.isActive && (rate >= KEYFRAME_RATE) !== (this.rate >= KEYFRAME_RATE);
    this.rate = rate;
    // Loading a source resets the rate to the default.
    this.video.defaultPlaybackRate = this.video.playbackRate = rate;
    if (reloads) this.#restart(this.date);
  }

  /** @param {boolean} isPaused */
  setPaused(isPaused) {
    this.isPaused = isPaused;
    if (isPaused) this.video.pause();
    else if (this.#hasFailed) this.seek(this.date);
    else this.#play();
  }

  #play() {
    if (this.isPaused) return;
    this.video.play().catch((error) => {
      if (error.name !== 'NotAllowedError') return;
      this.isPaused = this.video.muted;
      this.video.muted = true;
      this.#play();
    });
  }

  /** @param {string} words */
  #tell(words) {
    this.#hasFailed = words !== '';
    this.#notice.textContent = words;
  }

  #shown() {
    this.#tell(this.video.videoWidth ? '' : `Audio only. ${this.unplayable}`.trim());
    this.#hasFailed = false;
    this.#still.hidden = true;
  }

  /** Cancels all loading and leaves the last frame on the screen. */
  #unload(/** @type {number} */ target) {
    this.#abort.abort();
    this.#abort = new AbortController();
    this.#detach(target);
  }

  #detach(/** @type {number} */ target) {
    const { video } = this;
    if (video.readyState >= 2 && video.videoWidth) {
      Object.assign(this.#still, { width: video.videoWidth, height: video.videoHeight });
      this.#still.getContext('2d')?.drawImage(video, 0, 0);
    }
    [this.#target, this.#dateAt, this.#origin, this.#still.hidden] = [target, null, NaN, false];
    URL.revokeObjectURL(video.src);
    video.removeAttribute('src');
    video.load();
  }

  /** Plays until the recordings end or another seek cancels it. @param {AbortSignal} cancel */
  async #keepPlaying(cancel) {
    while (!cancel.aborted) {
      const attempt = new AbortController();
      cancel.addEventListener('abort', () => attempt.abort(), { signal: attempt.signal });
      try {
        const next = await this.#playFrom(this.#target, attempt.signal);
        if (cancel.aborted) return;
        this.#detach(next ?? this.date);
        if (next === null) return this.#tell('Nothing is recorded after this time.');
      } catch (error) {
        if (cancel.aborted) return;
        // Damaged media would fail again at the same place.
        this.#detach(this.date + (this.video.error ? 2 * SECOND : 0));
        if (error instanceof RecordingsError && error.isFinal) return this.#tell(error.message);
        this.#tell(`${RecordingsError.explain(error)} Trying again…`);
        attempt.abort();
        await new Promise((done) => { setTimeout(done, 2 * SECOND); });
      } finally {
        attempt.abort();
      }
    }
  }

  /**
   * Plays as far as one media source can. Returns the date at which to continue, or null at the end.
   * @param {number} date
   * @param {AbortSignal} signal
   */
  async #playFrom(date, signal) {
    const first = await RecordedWindow.open(this.recordings, date, (start) => start + WINDOW_LENGTH, signal);
    if (!first) return null;
    const chunks = loadAhead(first.follow(this.recordings, signal), () => this.rate, signal);
    const { value: chunk } = await chunks.next();
    if (!chunk) return null;
    this.#target = Math.max(date, chunk.start);
    /** @type {Promise<never>} */
    const failed = new Promise((_, fail) => {
      const undecodable = () => fail(new RecordingsError('The browser cannot decode this recording.'));
      this.video.addEventListener('error', undecodable, { signal });
      signal.addEventListener('abort', () => fail(signal.reason));
    });
    return Promise.race([failed, chunk.map && this.#Source ? this.#feed(chunk, chunks, signal) : this.#playNatively(signal)]);
  }

  /**
   * @param {LoadingChunk} first
   * @param {AsyncGenerator<LoadingChunk, void>} chunks
   * @param {AbortSignal} signal
   */
  async #feed(first, chunks, signal) {
    const { video } = this;
    const source = new this.#Source();
    // ManagedMediaSource requires either an AirPlay alternative or remote playback to be disabled.
    video.disableRemotePlayback = true;
    video.src = URL.createObjectURL(source);
    const opened = Replay.#event(source, 'sourceopen', signal);
    const steering = setInterval(() => this.#skipGap(), 100);
    signal.addEventListener('abort', () => clearInterval(steering));
    // Audio may begin before the first frame, and media time cannot be negative.
    const origin = first.start - MINUTE;
    /** @type {SourceBuffer | undefined} */
    let buffer;
    let [map, init, families] = [/** @type {URL | null} */ (null), new Uint8Array(), ''];
    /** @type {LoadingChunk | void} */
    let chunk = first;
    for (; chunk; chunk = (await chunks.next()).value) {
      if (!chunk.map) break;
      const [newInit, media] = await Promise.all([chunk.map.href !== map?.href && loadBytes(chunk.map, signal), chunk.media(), opened]);
      signal.throwIfAborted();
      [map, init] = [chunk.map, newInit || init];
      const { type, leftOut, ...tracks } = this.#playable(init, tracksWithSamples(media));
      // Decoders cannot change to other codecs or tracks.
      if (buffer && tracks.families !== families) break;
      if (!tracks.families) throw new RecordingsError(this.unplayable || 'This recording has no video: choose a lower speed.', 415);
      families = tracks.families;
      if (newInit) {
        buffer?.changeType(type);
        buffer ??= source.addSourceBuffer(type);
        const kept = newInit.slice();
        blank(kept, leftOut);
        await Replay.#append(buffer, kept, signal);
      }
      if (!buffer) break;
      if (chunk === first) {
        source.duration = (366 * DAY) / SECOND;
        video.currentTime = (this.#target - origin) / SECOND;
        [this.#origin, this.#dateAt] = [origin, (time) => origin + time * SECOND];
        this.#play();
      }
      // File dates jitter against the stream's timestamps, and following that would be audible.
      const offset = (chunk.zero - origin) / SECOND;
      if (Math.abs(offset - buffer.timestampOffset) > 0.05) buffer.timestampOffset = offset;
      blank(media, leftOut);
      await Replay.#append(buffer, media, signal);
      this.#skipGap();
      while (chunk.end - this.date > REPLAY_AHEAD * Math.max(this.rate / 2, 1)) await delay(200, signal);
      await this.#evict(buffer, signal);
    }
    source.endOfStream();
    if (!video.ended) await Replay.#event(video, 'ended', signal);
    return chunk ? Math.max(chunk.start, this.date) + 1 : null;
  }

  /**
   * Sorts the tracks of an initialization segment by whether this browser can play them. It would wait for audio that a
   * camera has stopped sending, so that is left out too.
   * @param {Uint8Array} init
   * @param {Set<number>} present the tracks that have samples
   */
  #playable(init, present) {
    const tracks = describeTracks(init);
    const unplayable = tracks.filter(({ codec }) => !this.#Source.isTypeSupported(mediaType([codec.toLowerCase()])));
    const video = tracks.find(({ codec }) => isVideo(codec));
    const isSilent = (/** @type {Described} */ { id }) => video !== undefined && !unplayable.includes(video) && !present.has(id);
    const played = tracks.filter((track) => !unplayable.includes(track) && (track === video || (this.rate < KEYFRAME_RATE && !isSilent(track))));
    this.unplayable = unplayable.length ? `This browser cannot play ${missing(unplayable.map(({ codec }) => codecName(codec)))}.` : '';
    return {
      type: mediaType(played.map(({ codec }) => codec)),
      families: played.map(({ id, codec }) => `${id} ${codec.split('.')[0]}`).join(),
      leftOut: tracks.filter((track) => !played.includes(track)).map(({ id }) => id),
    };
  }

  /** @type {(buffer: SourceBuffer, signal: AbortSignal) => Promise<void>} */
  async #evict(buffer, signal) {
    const [oldest] = this.#ranges();
    const kept = this.video.currentTime - REPLAY_BEHIND / SECOND;
    if (!oldest || oldest.start > kept - REPLAY_BEHIND / SECOND) return;
    buffer.remove(0, kept);
    await Replay.#event(buffer, 'updateend', signal);
  }

  #ranges() {
    const { buffered } = this.video;
    return Array.from({ length: buffered.length }, (_, at) => ({ start: buffered.start(at), end: buffered.end(at) }));
  }

  /** Chunks are appended in order, so a hole before buffered media never fills. */
  #skipGap() {
    const { video } = this;
    const [ranges, time] = [this.#ranges(), video.currentTime];
    const hasStalled = !video.paused && !video.seeking && video.readyState < 3;
    // The decoder holds its last frames back until more follow. With only keyframes, those are many seconds.
    const heldBack = this.rate >= KEYFRAME_RATE && video.played.length ? KEYFRAMES_HELD_BACK / SECOND : 0.3;
    const isInside = ranges.some(({ start, end }) => time >= start && time < end - (hasStalled ? heldBack : 0));
    const next = ranges.find(({ start }) => start > time);
    if (next && !isInside) video.currentTime = next.start + 0.001;
  }

  /** Plays one window that is complete. @param {AbortSignal} signal */
  async #playNatively(signal) {
    const { video, recordings } = this;
    if (!video.canPlayType('application/vnd.apple.mpegurl')) {
      throw new RecordingsError('This browser cannot play recordings in this format.', 415);
    }
    const endOf = (/** @type {number} */ start) => (
      Math.max(start + SECOND, Math.min(start + NATIVE_WINDOW_LENGTH, recordings.now() - 5 * SECOND)));
    const opened = await RecordedWindow.open(recordings, this.#target, endOf, signal);
    if (!opened?.chunks.length) return null;
    const { chunks, url } = opened;
    video.src = url.href;
    await Replay.#event(video, 'loadedmetadata', signal);
    video.currentTime = Math.max(this.#target - chunks[0].start, 0) / SECOND;
    this.#dateAt = (time) => {
      let rest = time * SECOND;
      for (const { start, end } of chunks) {
        if (rest < end - start) return start + rest;
        rest -= end - start;
      }
      return chunks[chunks.length - 1].end;
    };
    this.#play();
    await Replay.#event(video, 'ended', signal);
    return chunks[chunks.length - 1].end + 1;
  }

  /** @type {(buffer: SourceBuffer, bytes: Uint8Array<ArrayBuffer>, signal: AbortSignal) => Promise<void>} */
  static #append(buffer, bytes, signal) {
    buffer.appendBuffer(bytes);
    return Replay.#event(buffer, 'updateend', signal);
  }

  /** Waits for an event, which never comes after a cancellation. */
  static #event(/** @type {EventTarget} */ target, /** @type {string} */ name, /** @type {AbortSignal} */ signal) {
    return /** @type {Promise<void>} */ (new Promise((done) => { target.addEventListener(name, () => done(), { once: true, signal }); }));
  }
}

