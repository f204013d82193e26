// @ts-check
// MP4, M-JPEG and closed captions over WebSocket, for `<weft-player>`. stream/websocket.rs describes the subprotocol.

/** @import { LiveHost } from './live.js' */
import { TYPICAL_CODECS, isVideo, kindsOf } from '../common/codecs.js';
import { Trouble, isMixed, serverError } from '../common/trouble.js';
import { childOf, delay, unlessAborted } from '../common/waiting.js';
import { CAPTION_CHANNELS } from './captions.js';
import { Feeder, bufferedRanges, canFeed, hasMse, openSource } from './mse.js';
import { steerLive } from './steering.js';

/** Seconds of media to keep ahead. Each stall adds a step, and time takes it off again. */
const RESERVE = { min: 0.15, step: 0.15, max: 2, decayPerSecond: 0.01 };

/** Seconds beyond the reserve from which playback skips. */
const SKIP_FROM = 1;

/** The same after a change of transport. The viewer has missed those seconds, so playback catches up instead. */
const TAKEOVER_SKIP_FROM = 4;

/** Seconds for which fragments may arrive without adding playable time. That happens when one track has no frames. */
const STARVATION_TIMEOUT = 2.5;

/** Seconds by which the newest fragment may fall behind. The node cannot skip what a proxy has already buffered. */
const LAG_MAX = 5;

/** Bytes that may wait for a decoder that cannot keep up. */
const SOCKET_BACKLOG_MAX = 32e6;

/** Milliseconds between two requests for closed captions. */
const CAPTIONS_RETRY = 3000;

/**
 * Reads a stream until the connection fails.
 * @param {LiveHost} host
 * @param {URL} url
 * @param {(data: ArrayBuffer | string) => void} receive gets media, and the type of the media that follows
 * @returns {Promise<never>}
 */
function readSocket({ signal, headers, leaveOut, report }, url, receive) {
  return new Promise((_, fail) => {
    if (isMixed(url)) throw Trouble.unanswered(url);
    const login = headers.Authorization && btoa(headers.Authorization).replace(/=/g, '').replace(/\+/g, '-').replace(/\//g, '_');
    const hasCredentials = Boolean(login) || /[?&](token|jwt|pass)=/.test(url.search);
    const socket = new WebSocket(url.href.replace(/^http/, 'ws'), ['weft', ...(login ? [`weft.authorization.${login}`] : [])]);
    socket.binaryType = 'arraybuffer';
    // A socket that the page's policy blocks reports only an error.
    socket.onerror = socket.onclose = () => fail(socket.protocol ? Trouble.of('ended') : Trouble.unanswered(url));
    socket.onmessage = ({ data }) => {
      const { type, value, status, code, leftOut, languages = [] } = typeof data === 'string' ? JSON.parse(data) : /** @type {any} */ ({ type: 'media', value: data });
      try {
        if (type === 'error') throw Trouble.answered(serverError({ status, code, message: value, codecs: leftOut }), hasCredentials);
        if (type === 'leftOut') {
          report({ languages });
          leaveOut(value);
        } else if (type === 'languages') report({ languages: value });
        else if (type === 'mse' || type === 'media') receive(value);
      } catch (error) {
        fail(error);
      }
    };
    signal.addEventListener('abort', () => Object.assign(socket, { onmessage: null }).close());
  });
}

/** Judges the flow of one connection. All times are in seconds. */
export class SocketFlow {
  #reserve = RESERVE.min;
  #stall = { at: 0, position: -Infinity };
  #end = 0;
  /** The arrival of the first fragment that has not moved the end. */
  #starvedSince = Infinity;
  /** The least difference between the clock and the end of the media. */
  #leastOffset = Infinity;

  reserve(/** @type {number} */ now) {
    return Math.max(RESERVE.min, this.#reserve - (now - this.#stall.at) * RESERVE.decayPerSecond);
  }

  /** @type {(position: number, now: number) => void} */
  stalled(position, now) {
    // A browser reports one stall many times.
    if (position - this.#stall.position < RESERVE.step) return;
    this.#reserve = Math.min(this.reserve(now) + RESERVE.step, RESERVE.max);
    this.#stall = { at: now, position };
  }

  /** @type {(end: number, now: number) => 'starved' | 'lagging' | null} */
  appended(end, now) {
    if (end === this.#end) {
      this.#starvedSince = Math.min(this.#starvedSince, now);
      return now - this.#starvedSince > STARVATION_TIMEOUT ? 'starved' : null;
    }
    this.#end = end;
    this.#starvedSince = Infinity;
    this.#leastOffset = Math.min(this.#leastOffset, now - end);
    return now - end - this.#leastOffset > LAG_MAX ? 'lagging' : null;
  }
}

/** Holds messages for the player's delay, and while the feeder is busy. */
class SocketInbox {
  /** @type {(ArrayBuffer | string)[]} */
  #queue = [];
  #bytes = 0;
  #wake = () => {};

  constructor(/** @type {number} */ seconds) {
    this.delay = seconds;
  }

  push(/** @type {ArrayBuffer | string} */ data) {
    this.#bytes += typeof data === 'string' ? 0 : data.byteLength;
    if (this.#bytes > SOCKET_BACKLOG_MAX) throw Trouble.of('still');
    const enqueue = () => {
      this.#queue.push(data);
      this.#wake();
    };
    if (this.delay) setTimeout(enqueue, this.delay * 1000);
    else enqueue();
  }

  /** Returns a media type, or all media up to the next one. */
  async take() {
    if (!this.#queue.length) await new Promise((done) => { this.#wake = () => done(null); });
    const typeAt = this.#queue.findIndex((data) => typeof data === 'string');
    if (typeAt === 0) return String(this.#queue.shift());
    const pieces = /** @type {ArrayBuffer[]} */ (this.#queue.splice(0, typeAt < 0 ? Infinity : typeAt));
    const joined = new Uint8Array(pieces.reduce((bytes, piece) => bytes + piece.byteLength, 0));
    let at = 0;
    for (const piece of pieces) {
      joined.set(new Uint8Array(piece), at);
      at += piece.byteLength;
    }
    this.#bytes -= joined.length;
    return joined;
  }
}

/** Plays the messages of one connection, and returns the reason for replacing it. */
async function feedSocket(/** @type {LiveHost} */ host, /** @type {SocketInbox} */ inbox) {
  const { video, signal } = host;
  const skipFrom = host.takesOver ? TAKEOVER_SKIP_FROM : SKIP_FROM;
  const flow = new SocketFlow();
  const now = () => performance.now() / 1000;
  video.addEventListener('waiting', () => !video.seeking && video.played.length && flow.stalled(video.currentTime, now()), { signal });
  /** @type {Feeder | undefined} */
  let feeder;
  for (;;) {
    const data = await inbox.take();
    if (typeof data === 'string') {
      const codecs = data.split('"')[1].split(',');
      if (!codecs.every(canFeed)) throw Object.assign(Trouble.of('unplayable'), { codecs: codecs.filter((codec) => !canFeed(codec)) });
      host.report(kindsOf(codecs));
      feeder?.changeCodecs(codecs);
      feeder ??= new Feeder(await openSource(host), codecs, signal);
    } else if (feeder) {
      await feeder.append(data);
      const fault = flow.appended(feeder.end, now());
      if (fault) return fault;
      // Steering would start at the newest frame.
      if (host.takesOver && !video.currentTime && video.buffered.length) video.currentTime = video.buffered.start(0) + 0.001;
      steerLive(video, bufferedRanges(video), { reserve: flow.reserve(now()), skipFrom });
    }
  }
}

export async function playSocket(/** @type {LiveHost} */ host) {
  if (!hasMse()) throw Trouble.of('incapable');
  let { wantsAudio, leaveOut, takesOver } = host;
  while (!host.signal.aborted) {
    const url = host.url('stream.mp4');
    const taken = Object.entries(TYPICAL_CODECS).filter(([, codec]) => (wantsAudio || isVideo(codec)) && canFeed(codec));
    url.searchParams.set('codecs', taken.map(([name]) => name).join());
    if (host.language) url.searchParams.set('language', host.language);
    if (host.wantsData) url.searchParams.set('data', '1');
    // WebRTC ends at the first B-frame of a show that follows a filler. The newest group is then the show's start.
    if (takesOver && !url.searchParams.has('start')) url.searchParams.set('start', 'whole');
    const connection = childOf(host.signal);
    const own = { ...host, leaveOut, takesOver, signal: connection.signal };
    takesOver = false;
    const inbox = new SocketInbox(host.delay);
    const receive = (/** @type {ArrayBuffer | string} */ data) => {
      if (typeof data !== 'string') host.data?.readMp4(new Uint8Array(data));
      inbox.push(data);
    };
    const fault = await Promise.race([readSocket(own, url, receive), feedSocket(own, inbox)]);
    connection.abort();
    if (fault === 'lagging') continue;
    if (!wantsAudio) throw Trouble.of('still');
    // The owner cannot fill absent audio of every codec, and a browser plays only while all tracks have frames.
    wantsAudio = false;
    leaveOut = () => {};
  }
}

/** Reads the CEA-608 that the server decodes, beside any transport. A failure leaves the video alone. */
export async function followClosedCaptions(/** @type {LiveHost} */ host) {
  const url = host.url('data.sse');
  url.searchParams.set('name', CAPTION_CHANNELS.join());
  // A message has whole events.
  const receive = (/** @type {ArrayBuffer | string} */ data) => {
    const lines = typeof data === 'string' ? [] : new TextDecoder().decode(data).split('\n');
    for (const line of lines) if (line.startsWith('data: ')) host.data?.readLine(line.slice('data: '.length));
  };
  while (!host.signal.aborted) {
    const connection = childOf(host.signal);
    const own = { ...host, signal: connection.signal, leaveOut: () => {}, report: () => {} };
    const failure = await unlessAborted(readSocket(own, url, receive), host.signal).catch((error) => error);
    connection.abort();
    // Repeating a refused login would get the viewer's address throttled.
    if (failure?.needsLogin) return;
    await delay(CAPTIONS_RETRY, host.signal).catch(() => {});
  }
}

export async function playMjpeg(/** @type {LiveHost} */ host) {
  let frames = 0;
  const canvas = document.createElement('canvas');
  let isDecoding = false;
  const draw = (/** @type {ImageBitmap} */ image) => {
    if (host.signal.aborted) return;
    if (canvas.width !== image.width || canvas.height !== image.height) Object.assign(canvas, { width: image.width, height: image.height });
    canvas.getContext('2d')?.drawImage(image, 0, 0);
    image.close();
    frames += 1;
    if (host.video.srcObject) return;
    host.report({ hasVideo: true, hasAudio: false, frames: () => frames });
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
}
