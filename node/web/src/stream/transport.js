// @ts-check
// MP4 and M-JPEG over WebSocket, for `<weft-player>`. websocket.rs describes the subprotocol.

/** The names for `?codecs=`, with a typical codec string of each. */
const SOCKET_CODECS = {
  h264: 'avc1.42e01e', h265: 'hvc1.1.6.L93.B0', av1: 'av01.0.04M.08', vp9: 'vp09.00.10.08', aac: 'mp4a.40.2', opus: 'opus', flac: 'flac', ac3: 'ac-3',
};

/** Seconds of media to keep ahead. Each stall adds a step, and time takes it off again. */
const RESERVE = { min: 0.15, step: 0.15, max: 2, decayPerSecond: 0.01 };

/** Seconds beyond the reserve from which playback speeds up, and from which it skips. */
const [CATCH_UP_FROM, SKIP_FROM] = [0.15, 1];

/** Seconds of media that stay buffered. It must exceed a group, or the frames being played would be removed too. */
const SOCKET_HISTORY = 30;

/** Milliseconds for which fragments may arrive without adding playable time. That happens when one track has no frames. */
const STARVATION_TIMEOUT = 2500;

/** Seconds by which the newest fragment may fall behind. The node cannot skip what a proxy has already buffered. */
const LAG_MAX = 5;

class StarvedTrack extends Error {}
class LaggingSocket extends Error {}

/** Bytes that may wait for a decoder that cannot keep up. */
const SOCKET_BACKLOG_MAX = 32e6;

/**
 * Reads a stream until the connection fails.
 * @param {TransportHost} host
 * @param {URL} url
 * @param {(data: ArrayBuffer | string) => void} receive gets media, and the type of the media that follows
 * @returns {Promise<never>}
 */
function readSocket({ signal, headers, leaveOut }, url, receive) {
  return new Promise((_, fail) => {
    if (isMixed(url)) throw Trouble.unanswered(url);
    const login = headers.Authorization && btoa(headers.Authorization).replace(/=/g, '').replace(/\+/g, '-').replace(/\//g, '_');
    const socket = new WebSocket(url.href.replace(/^http/, 'ws'), ['weft', ...(login ? [`weft.authorization.${login}`] : [])]);
    socket.binaryType = 'arraybuffer';
    socket.onclose = () => fail(socket.protocol ? Trouble.of('ended') : Trouble.unanswered(url));
    socket.onmessage = ({ data }) => {
      const { type, value, status } = typeof data === 'string' ? JSON.parse(data) : { type: 'media', value: data, status: 0 };
      try {
        if (type === 'error') throw socketTrouble(status, value, Boolean(login) || /[?&](token|jwt|pass)=/.test(url.search));
        if (type === 'leftOut') leaveOut(value);
        else if (type === 'mse' || type === 'media') receive(value);
      } catch (error) {
        fail(error);
      }
    };
    signal.addEventListener('abort', () => Object.assign(socket, { onmessage: null }).close());
  });
}

/** @type {(status: number, message: string, hasCredentials: boolean) => Trouble} */
function socketTrouble(status, message, hasCredentials) {
  const [, codecs] = message.match(/none of the codecs \(([^)]*)\)/) || [];
  return codecs ? Object.assign(Trouble.of('unplayable'), { codecs: codecs.split(', ') }) : Trouble.answered(status, message, hasCredentials);
}

/** Feeds fragments to a video element, and keeps it just behind the newest. */
class LiveBuffer {
  /** @type {(ArrayBuffer | string)[]} */
  #queue = [];
  #queuedBytes = 0;
  /** @type {SourceBuffer | null} */
  #buffer = null;
  #reserve = RESERVE.min;
  #steeredAt = performance.now();
  #bufferedEnd = 0;
  /** The arrival of the first fragment that has not moved the end. */
  #starvedSince = Infinity;
  /** The least difference between the clock and the end of the media, in seconds. */
  #leastOffset = Infinity;
  /** The position of the last stall. A browser reports one stall many times. */
  #stalledAt = -Infinity;

  /**
   * @param {TransportHost} host
   * @param {MediaSource} source
   * @param {(error: unknown) => void} fail
   */
  constructor({ video, signal, keepFrame }, source, fail) {
    this.video = video;
    this.source = source;
    this.fail = fail;
    keepFrame();
    // ManagedMediaSource requires either an AirPlay alternative or remote playback to be disabled.
    video.disableRemotePlayback = !window.MediaSource;
    const url = URL.createObjectURL(source);
    video.src = url;
    source.addEventListener('sourceopen', () => this.#feed(), { signal });
    video.addEventListener('waiting', () => {
      if (video.seeking || !video.played.length || video.currentTime - this.#stalledAt < RESERVE.step) return;
      [this.#stalledAt, this.#reserve] = [video.currentTime, Math.min(this.#reserve + RESERVE.step, RESERVE.max)];
    }, { signal });
    signal.addEventListener('abort', () => {
      this.#queue = [];
      URL.revokeObjectURL(url);
    });
  }

  push(/** @type {ArrayBuffer | string} */ data) {
    this.#queue.push(data);
    this.#queuedBytes += typeof data === 'string' ? 0 : data.byteLength;
    if (this.#queuedBytes > SOCKET_BACKLOG_MAX) throw Trouble.of('still');
    const isFed = this.#buffer?.updating === false && this.#queue.length === 1;
    if (isFed && performance.now() - this.#starvedSince > STARVATION_TIMEOUT) throw new StarvedTrack();
    if (isFed) this.#starvedSince = Math.min(this.#starvedSince, performance.now());
    this.#feed();
  }

  #feed() {
    if (this.source.readyState !== 'open' || this.#buffer?.updating) return;
    try {
      while (typeof this.#queue[0] === 'string') this.#setType(String(this.#queue.shift()));
      if (!this.#buffer || this.#steer(this.#buffer)) return;
      const typeAt = this.#queue.findIndex((data) => typeof data === 'string');
      const pieces = /** @type {ArrayBuffer[]} */ (this.#queue.splice(0, typeAt < 0 ? Infinity : typeAt));
      const joined = new Uint8Array(pieces.reduce((bytes, piece) => bytes + piece.byteLength, 0));
      pieces.reduce((at, piece) => {
        joined.set(new Uint8Array(piece), at);
        return at + piece.byteLength;
      }, 0);
      this.#queuedBytes -= joined.length;
      if (joined.length) this.#buffer.appendBuffer(joined);
    } catch (error) {
      this.fail(error instanceof Trouble || error instanceof LaggingSocket ? error : Trouble.of('undecodable'));
    }
  }

  #setType(/** @type {string} */ type) {
    const Source = /** @type {typeof MediaSource} */ (this.source.constructor);
    const codecs = type.split('"')[1].split(',').filter((codec) => !Source.isTypeSupported(mediaType([codec])));
    if (codecs.length) throw Object.assign(Trouble.of('unplayable'), { codecs });
    this.#buffer?.changeType(type);
    this.#buffer ??= Object.assign(this.source.addSourceBuffer(type), { onupdateend: () => this.#feed() });
  }

  /** Adjusts the position and the rate. Returns true if it has begun to remove old media. */
  #steer(/** @type {SourceBuffer} */ buffer) {
    const { video } = this;
    const { buffered, currentTime } = video;
    if (!buffered.length) return false;
    const [start, end] = [buffered.start(buffered.length - 1), buffered.end(buffered.length - 1)];
    const now = performance.now();
    if (end !== this.#bufferedEnd) {
      const offset = now / 1000 - end;
      [this.#bufferedEnd, this.#starvedSince, this.#leastOffset] = [end, Infinity, Math.min(this.#leastOffset, offset)];
      if (offset - this.#leastOffset > LAG_MAX) throw new LaggingSocket();
    }
    this.#reserve = Math.max(RESERVE.min, this.#reserve - ((now - this.#steeredAt) / 1000) * RESERVE.decayPerSecond);
    this.#steeredAt = now;
    const excess = end - currentTime - this.#reserve;
    if (currentTime < start && (!video.paused || video.readyState < 2)) video.currentTime = Math.max(start, end - this.#reserve);
    else if (excess > SKIP_FROM && !video.paused && !video.seeking) video.currentTime = end - this.#reserve;
    else if (excess > CATCH_UP_FROM || excess < 0) video.playbackRate = excess > 0 ? 1.1 : 1;
    if (end - buffered.start(0) < 2 * SOCKET_HISTORY) return false;
    buffer.remove(0, end - SOCKET_HISTORY);
    return true;
  }
}

/** @type {Transport} */
const playSocket = (host) => new Promise((_, fail) => {
  const Source = window.MediaSource || window.ManagedMediaSource;
  if (!Source) throw Trouble.of('incapable');
  const isTaken = (/** @type {string} */ codec) => (host.wantsAudio || isVideo(codec)) && Source.isTypeSupported(mediaType([codec]));
  const url = host.url('stream.mp4');
  url.searchParams.set('codecs', Object.entries(SOCKET_CODECS).filter(([, codec]) => isTaken(codec)).map(([name]) => name).join());
  /** @type {LiveBuffer | null} */
  let buffer = null;
  readSocket(host, url, (data) => (buffer ??= new LiveBuffer(host, new Source(), fail)).push(data)).catch(fail);
});

TRANSPORTS.set('websocket', async (host) => {
  for (let { wantsAudio, leaveOut } = host; !host.signal.aborted;) {
    const connection = new AbortController();
    host.signal.addEventListener('abort', () => connection.abort(), { signal: connection.signal });
    const error = await playSocket({ ...host, wantsAudio, leaveOut, signal: connection.signal }).catch((failure) => failure);
    // Cameras announce audio that they never send, and a browser plays only while all tracks have frames.
    if (error instanceof StarvedTrack && wantsAudio) [wantsAudio, leaveOut] = [false, () => {}];
    else if (!(error instanceof LaggingSocket)) throw error instanceof StarvedTrack ? Trouble.of('still') : error;
    connection.abort();
  }
});

TRANSPORTS.set('mjpeg', async (host) => {
  const canvas = document.createElement('canvas');
  let isDecoding = false;
  const draw = (/** @type {ImageBitmap} */ image) => {
    if (host.signal.aborted) return;
    if (canvas.width !== image.width || canvas.height !== image.height) Object.assign(canvas, { width: image.width, height: image.height });
    canvas.getContext('2d')?.drawImage(image, 0, 0);
    image.close();
    if (host.video.srcObject) return;
    host.keepFrame();
    host.video.srcObject = canvas.captureStream();
  };
  // A message has whole parts. Any after the first are a backlog, and are skipped.
  const receive = (/** @type {ArrayBuffer | string} */ data) => {
    if (isDecoding || typeof data === 'string') return;
    const head = /^[^]*?Content-Length: (\d+)\r\n\r\n/.exec(String.fromCharCode(...new Uint8Array(data.slice(0, 100))));
    if (!head) return;
    isDecoding = true;
    const file = new Blob([data.slice(head[0].length, head[0].length + Number(head[1]))], { type: 'image/jpeg' });
    createImageBitmap(file).then(draw, () => {}).finally(() => { isDecoding = false; });
  };
  try {
    await readSocket({ ...host, leaveOut: () => {} }, host.url('stream.mjpeg'), receive);
  } catch (error) {
    // That a stream is no M-JPEG says nothing about why the other transports have failed.
    throw error instanceof Trouble && error.kind === 'unplayable' ? Trouble.of('off') : error;
  }
});
