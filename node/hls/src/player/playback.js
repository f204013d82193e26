// @ts-check
// Plays a path as low-latency HLS, through Media Source Extensions or natively on Safari.
//
// Player coordinates the tracks, stays near the live edge by adjusting the playback rate, and skips gaps.

/** Seconds without progress before the viewer is told about a stall. */
const STALL_SECONDS = 1;
/** Seconds without progress before native playback is restarted. */
const STALL_NATIVE = 6;
/** The largest playback rate change that is inaudible. */
const RATE_MAX = 0.08;
/** Milliseconds between two requests for the renditions that are missing, and for others while the stream has stalled. */
const MISSING_POLL = 4000;
const STALLED_POLL = 1000;

/**
 * @typedef {object} PlaybackHost the page or the player element
 * @property {HTMLVideoElement} video
 * @property {Pick<PlayerScreen, 'has' | 'tell' | 'well' | 'keepFrame'> & { leaveOut: (codecs: string[]) => void }} stage
 * @property {{ text: string }} session the viewer's token
 * @property {() => URL} multivariant
 * @property {() => Record<string, string>} headers
 * @property {() => void} progressed called while the video plays
 * @property {() => void} resume starts the video, unless the viewer has paused it
 * @property {(player: Player) => void} [created]
 */

function index(/** @type {PlaybackHost} */ { multivariant, session }) {
  const url = multivariant();
  if (session.text) url.searchParams.set('session', session.text);
  return url;
}

/**
 * Fetches and parses the multivariant playlist. If the path has renditions, the result says whether `all` or `some` are listed,
 * and whether one of them stands in for the path.
 * @param {PlaybackHost} host
 * @param {AbortSignal} signal
 */
async function fetchMultivariant(host, signal) {
  const { session } = host;
  const headers = host.headers();
  let response;
  try {
    response = await get(index(host), signal, headers);
  } catch (error) {
    // The session has ended, so start a new one.
    if (!session.text || !(error instanceof Trouble) || !error.needsLogin) throw error;
    session.text = '';
    response = await get(index(host), signal, headers);
  }
  const list = parseMultivariant(await response.text(), new URL(response.url));
  session.text = (list.variants[0] && list.variants[0].url.searchParams.get('session')) || '';
  const isFallback = new URL(response.url).searchParams.has('rendition') && !index(host).searchParams.has('rendition');
  return { ...list, isFallback, renditions: isFallback ? 'some' : response.headers.get('weft-renditions') };
}

/**
 * Returns the unplayed codecs for which no other track of the same kind is played.
 * @param {string[]} all
 * @param {string[]} played
 */
const lacking = (all, played) => all.filter((one) => !played.some((other) => isVideo(other) === isVideo(one)));

class Player {
  Source = window.MediaSource || window.ManagedMediaSource;
  /** @type {Track[]} */
  tracks = [];
  abort = new AbortController();
  signal = this.abort.signal;
  /** @type {number | null} */
  shift = null;

  /** @param {PlaybackHost} host */
  constructor(host) {
    this.host = host;
    this.video = host.video;
  }

  /** @param {string} codec */
  canPlay(codec) {
    return this.Source.isTypeSupported(mediaType([codec.toLowerCase()]));
  }

  /** Plays until an error occurs. */
  async run() {
    const { video, stage } = this.host;
    const list = await fetchMultivariant(this.host, this.signal);
    const { qualities, sounds } = choose(list, (codec) => this.canPlay(codec));
    const quality = new Quality(qualities, video);
    const track = new Track(this, quality.current.url);
    if (list.renditions) track.variants = new VariantSwitch(quality, this.signal);
    const [isPlayed, sound] = await Promise.all([track.open(), this.firstOf(sounds)]);
    this.tracks = [...(isPlayed ? [track] : []), ...(sound ? [sound] : [])];
    const played = this.tracks.flatMap(({ codecs }) => codecs);
    const all = [...list.variants.flatMap(({ codecs }) => codecs), ...track.leftOut.map(({ codec }) => codec)];
    const lacks = lacking(all, played);
    stage.leaveOut(lacks);
    if (!played.length) throw Trouble.of('unplayable');
    this.signal.throwIfAborted();
    stage.has({ picture: played.some(isVideo), sound: !played.every(isVideo) });
    await Promise.race([this.play(), ...(list.renditions ? [this.followRenditions(list, quality, track)] : [])]);
  }

  /**
   * Learns of renditions that start. Restarts playback when one has to stand in for the path, or no longer has to.
   * @param {Awaited<ReturnType<typeof fetchMultivariant>>} first
   * @param {Quality} quality
   * @param {Track} track
   */
  async followRenditions(first, quality, track) {
    let [list, asked] = [first, performance.now()];
    while (!this.signal.aborted) {
      await new Promise((done) => { setTimeout(done, 100); });
      const patienceMs = track.list.blocking ? STALLED_POLL : track.list.target * 2000;
      const isStalled = performance.now() - Math.max(track.advanced, asked) > patienceMs;
      if (!isStalled && (list.renditions === 'all' || performance.now() - asked < MISSING_POLL)) continue;
      list = await fetchMultivariant(this.host, this.signal).catch(() => list);
      asked = performance.now();
      if (list.isFallback !== first.isFallback) throw new Trouble('');
      if (list.renditions && !list.isFallback) quality.offer(choose(list, (codec) => this.canPlay(codec)).qualities);
    }
  }

  /**
   * Returns the first track that this browser can play.
   * @param {URL[]} urls
   */
  async firstOf(urls) {
    for (const url of urls) {
      const track = new Track(this, url);
      if (await track.open()) return track;
    }
    return null;
  }

  async play() {
    const { video, stage } = this.host;
    const source = new this.Source();
    const opened = new Promise((done) => { source.addEventListener('sourceopen', done, { once: true }); });
    stage.keepFrame();
    // ManagedMediaSource requires either an AirPlay alternative or remote playback to be disabled.
    if (!window.MediaSource) video.disableRemotePlayback = true;
    video.src = URL.createObjectURL(source);
    await opened;
    source.duration = Infinity;
    // All source buffers must be added before the first append.
    for (const track of this.tracks) track.buffer = source.addSourceBuffer(mediaType(track.codecs));
    const steering = setInterval(() => this.steer(), 100);
    const unwatch = watch(this.host);
    const failed = new Promise((_, fail) => {
      video.onerror = () => {
        console.warn(`decoder: ${video.error && video.error.message}`);
        fail(Trouble.of('undecodable'));
      };
    });
    try {
      await Promise.race([failed, ...this.tracks.map((track) => track.run())]);
    } finally {
      clearInterval(steering);
      unwatch();
      video.onerror = null;
      URL.revokeObjectURL(video.src);
    }
  }

  /**
   * Records the offset between wall-clock time and media time, after a segment with this date was appended.
   * @param {number} date
   * @param {number} before
   * @param {TimeRanges} ranges
   */
  dated(date, before, ranges) {
    let start = before;
    for (let at = 0; at < ranges.length; at += 1) if (ranges.end(at) > before + 0.001) start = Math.max(before, ranges.start(at));
    if (start > 0) this.shift = date / 1000 - start;
  }

  /** Seconds from capture to display according to the local clock, or null if unknown. */
  latency() {
    return this.shift === null ? null : Date.now() / 1000 - (this.video.currentTime + this.shift);
  }

  /** Stays near the live edge and skips gaps in the buffer. */
  steer() {
    const { video } = this;
    const { buffered } = video;
    if (!buffered.length) return;
    const end = buffered.end(buffered.length - 1);
    const { list } = this.tracks[0];
    const wanted = list.holdBack || list.target * 1.5;
    const now = video.currentTime;
    let inside = false;
    /** @type {number | null} */
    let ahead = null;
    for (let at = 0; at < buffered.length; at += 1) {
      if (now >= buffered.start(at) - 0.05 && now < buffered.end(at) - 0.03) inside = true;
      else if (buffered.start(at) > now && ahead === null) ahead = buffered.start(at);
    }
    const far = end - now;
    if (!inside && ahead !== null) video.currentTime = ahead + 0.01;
    else if (!video.paused && far > wanted * 2 + 2) video.currentTime = Math.max(buffered.start(buffered.length - 1) + 0.01, end - wanted);
    const drift = (far - wanted) / 2;
    const rate = 1 + Math.max(-RATE_MAX, Math.min(RATE_MAX, Math.abs(drift) < 0.05 ? 0 : drift * 0.2));
    if (!video.paused && Math.abs(video.playbackRate - rate) > 0.005) video.playbackRate = rate;
    if (inside && video.readyState >= 2 && video.paused) this.host.resume();
  }
}

/**
 * Monitors playback progress and updates the status. Returns a function that stops monitoring.
 * @param {PlaybackHost} host
 * @param {(seconds: number) => void} [stands] called with the duration of the current stall
 */
function watch({ video, stage, progressed }, stands = () => {}) {
  let [at, moved, hasMoved] = [video.currentTime, performance.now(), false];
  const timer = setInterval(() => {
    const isMoving = !video.paused && video.currentTime !== at;
    if (isMoving || (video.paused && video.readyState >= 2)) {
      [at, moved, hasMoved] = [video.currentTime, performance.now(), hasMoved || isMoving];
      progressed();
      stage.well();
      return;
    }
    const seconds = (performance.now() - moved) / 1000;
    if (hasMoved && !video.paused && seconds > STALL_SECONDS) stage.tell(Trouble.of('still'));
    stands(seconds);
  }, 100);
  return () => clearInterval(timer);
}

/** @type {(host: PlaybackHost, signal: AbortSignal) => Promise<void>} */
async function playWithMse(host, signal) {
  const player = new Player(host);
  signal.addEventListener('abort', () => player.abort.abort());
  host.created?.(player);
  try {
    await player.run();
  } finally {
    player.abort.abort();
  }
}

/**
 * Uses the browser's native HLS playback. Rejects on a stall or decoding error so that the caller restarts it.
 * @param {PlaybackHost} host
 * @param {AbortSignal} signal
 */
async function playNatively(host, signal) {
  const { video, stage } = host;
  const list = await fetchMultivariant(host, signal);
  const canPlay = (/** @type {string} */ codec) => video.canPlayType(mediaType([codec])) !== '';
  const codecs = list.variants.flatMap((one) => one.codecs);
  stage.leaveOut(lacking(codecs, codecs.filter(canPlay)));
  if (codecs.length && !codecs.some(canPlay)) throw Trouble.of('unplayable');
  stage.has({ picture: codecs.some(isVideo), sound: !codecs.every(isVideo) });
  stage.keepFrame();
  let unwatch = () => {};
  try {
    await new Promise((_, fail) => {
      unwatch = watch(host, (seconds) => { if (seconds > STALL_NATIVE) fail(Trouble.of('still')); });
      video.onerror = () => fail(Trouble.of('undecodable'));
      signal.addEventListener('abort', () => {
        video.removeAttribute('src');
        video.load();
        fail(signal.reason);
      });
      video.src = index(host).href;
      host.resume();
    });
  } finally {
    unwatch();
    video.onerror = null;
  }
}

/** Returns the function that plays HLS in this browser, if it can. */
function playbackMethod(/** @type {HTMLVideoElement} */ video) {
  const hasParts = Boolean(window.MediaSource || window.ManagedMediaSource);
  const isNative = video.canPlayType('application/vnd.apple.mpegurl') !== '';
  if (isNative && (/^Apple/.test(navigator.vendor || '') || !hasParts)) return playNatively;
  return hasParts ? playWithMse : null;
}

/** Frees the viewer's slot. */
function endSession(/** @type {PlaybackHost} */ host) {
  // Over TLS, the token is in a cookie.
  if (host.session.text || location.protocol === 'https:') fetch(index(host), { method: 'DELETE', keepalive: true }).catch(() => {});
}
