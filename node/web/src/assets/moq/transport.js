// @ts-check
// Media over QUIC for `<weft-player>`: follows the catalog, and connects its tracks to decoders and the video.

/** @import { LiveHost } from '../player/live.js' */
/** @import { Decode, Rendition } from './decoding.js' */
import { isVideo, TYPICAL_CODECS } from '../common/codecs.js';
import { Trouble } from '../common/trouble.js';
import { childOf } from '../common/waiting.js';
import { PlayoutClock } from './clock.js';
import { connect } from './connection.js';
import { audioDecoder, canDecode, videoDecoder } from './decoding.js';
import { AudioOutput, VideoOutput } from './output.js';
import { Subscriber } from './subscriber.js';

/** Smaller tracks are sent first. */
const PRIORITIES = { catalog: 4, data: 3, audio: 2, video: 1 };

/**
 * @typedef {{ renditions: Record<string, Rendition> }} Section
 * @typedef {{ video?: Section, audio?: Section, json?: { tracks?: { data?: object } }, leftOut?: string[], languages?: string[] }} Catalog
 * @typedef {{ name: string, rendition: Rendition }} Choice
 */

const parseJson = (/** @type {Uint8Array} */ frame) => JSON.parse(new TextDecoder().decode(frame));

/** Picks the first rendition that the browser decodes. The server has already chosen by size and language. */
async function choose(/** @type {Section | undefined} */ section) {
  for (const [name, rendition] of Object.entries(section?.renditions ?? {})) {
    if (await canDecode(rendition)) return { name, rendition };
  }
}

class Playback {
  #clock = new PlayoutClock();
  #stream = new MediaStream();
  /** @type {VideoOutput | null} */
  #picture = null;
  /** The tracks that are read, by kind. @type {Map<string, { key: string, use: AbortController }>} */
  #tracks = new Map();
  #frames = 0;

  /**
   * @param {LiveHost} host
   * @param {WebTransport} transport
   * @param {(error: unknown) => void} fail
   */
  constructor(host, transport, fail) {
    this.host = host;
    this.fail = fail;
    this.subscriber = new Subscriber(transport, fail);
    let applied = Promise.resolve();
    const receive = (/** @type {Uint8Array} */ frame) => {
      applied = applied.then(() => this.#apply(parseJson(frame))).catch(fail);
    };
    this.subscriber.subscribe('catalog.json', host.signal, { priority: PRIORITIES.catalog, isOrdered: true, receive });
    host.data?.followStream((frameTime) => this.#shownSeconds(frameTime));
  }

  async #apply(/** @type {Catalog} */ catalog) {
    const { host } = this;
    const video = await choose(catalog.video);
    const audio = host.wantsAudio ? await choose(catalog.audio) : undefined;
    const unplayed = [!video && catalog.video, !audio && catalog.audio].flatMap((section) =>
      section ? Object.values(section.renditions).map(({ codec }) => codec) : [],
    );
    const leftOut = [...(catalog.leftOut ?? []), ...unplayed];
    if (!video && !audio) throw Object.assign(Trouble.of('unplayable'), { codecs: leftOut });
    host.leaveOut(leftOut);
    if (host.signal.aborted) return;
    const { languages = [] } = catalog;
    host.report({ hasVideo: Boolean(video), hasAudio: Boolean(audio), languages, frames: () => this.#frames });
    this.#follow('video', video, (rendition, signal) => this.#playVideo(rendition, signal));
    this.#follow('audio', audio, (rendition, signal) => this.#playAudio(rendition, signal));
    if (host.data) this.#readData('dates');
    if (host.data && catalog.json?.tracks?.data) this.#readData('data');
  }

  #addTrack(/** @type {MediaStreamTrack} */ track) {
    const wasActive = this.#stream.active;
    this.#stream.addTrack(track);
    // A video does not start by itself once its stream has been without tracks.
    if (!wasActive) this.host.video.srcObject = this.#stream;
  }

  /**
   * Reads the chosen track. A change of its parameters restarts it at its newest group.
   * @type {(kind: 'video' | 'audio', choice: Choice | undefined, play: (rendition: Rendition, signal: AbortSignal) => Decode) => void}
   */
  #follow(kind, choice, play) {
    const key = choice ? `${choice.name} ${choice.rendition.container.init}` : '';
    const previous = this.#tracks.get(kind);
    if (key === previous?.key) return;
    previous?.use.abort();
    const use = childOf(this.host.signal);
    this.#tracks.set(kind, { key, use });
    if (!choice) return;
    const decode = play(choice.rendition, use.signal);
    const { delay } = this.host;
    // Frames wait before the decoder, where they are small.
    /** @type {Decode} */
    const receive = delay ? (frame, isFirst) => setTimeout(decode, delay * 1000, frame, isFirst) : decode;
    this.subscriber.subscribe(choice.name, use.signal, { priority: PRIORITIES[kind], isOrdered: true, receive });
  }

  /** @type {(rendition: Rendition, signal: AbortSignal) => Decode} */
  #playVideo(rendition, signal) {
    // The output outlasts its decoders, so that the last frame stays meanwhile.
    this.#picture ??= new VideoOutput(this.#clock, this.host.signal);
    const picture = this.#picture;
    this.#addTrack(picture.track);
    const output = (/** @type {VideoFrame} */ frame) => {
      this.#frames += 1;
      picture.push(frame);
    };
    return videoDecoder(rendition, output, this.fail, signal);
  }

  /** @type {(rendition: Rendition, signal: AbortSignal) => Decode} */
  #playAudio(rendition, signal) {
    /** @type {AudioOutput | undefined} */
    let sound;
    signal.addEventListener('abort', () => sound && this.#stream.removeTrack(sound.track));
    const output = (/** @type {AudioData} */ frame) => {
      // Only the frames tell the rate of HE-AAC.
      if (!sound) {
        sound = new AudioOutput(this.#clock, signal, this.host.video, frame.sampleRate);
        this.#addTrack(sound.track);
        this.host.report({ session: { sound: sound.volume } });
      }
      if (!this.#picture) this.#frames += 1;
      sound.push(frame);
    };
    return audioDecoder(rendition, output, this.fail, signal);
  }

  #readData(/** @type {string} */ name) {
    if (this.#tracks.has(name)) return;
    const use = childOf(this.host.signal);
    this.#tracks.set(name, { key: name, use });
    const receive = (/** @type {Uint8Array} */ frame) => {
      const { timestamp, date, message } = parseJson(frame);
      if (message) this.host.data?.addMessage(timestamp / 1e6, message);
      else this.host.data?.addDate(timestamp / 1e6, date);
    };
    this.subscriber.subscribe(name, use.signal, { priority: PRIORITIES.data, isOrdered: false, receive });
  }

  /** @type {(frameTime?: number) => number | null} */
  #shownSeconds(frameTime) {
    const picture = this.#picture;
    if (picture?.keepsTimes && frameTime !== undefined) return frameTime;
    if (picture) return picture.time === null ? null : picture.time / 1000;
    const { offset } = this.#clock;
    return offset === null ? null : (performance.now() - offset) / 1000;
  }
}

export async function playMoq(/** @type {LiveHost} */ host) {
  // Browsers have neither in a page that is not secure.
  if (!window.WebTransport || !window.VideoDecoder) throw Trouble.of('incapable');
  const url = host.url('moq.json');
  const taken = [];
  for (const [name, codec] of Object.entries(TYPICAL_CODECS)) {
    if ((host.wantsAudio || isVideo(codec)) && (await canDecode({ codec }))) taken.push(name);
  }
  url.searchParams.set('codecs', taken.join());
  if (host.language) url.searchParams.set('language', host.language);
  const { transport, ended } = await connect(url, host.headers, host.signal);
  await Promise.race([ended, new Promise((_, fail) => new Playback(host, transport, fail))]);
}
