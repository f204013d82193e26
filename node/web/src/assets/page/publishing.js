// @ts-check
// The page /{path}/publish, for any protocol: its settings, its preview and its status.

/** @import { Credentials } from '../common/requests.js' */
/** @import { Trouble } from '../common/trouble.js' */
/** @import { Captured } from './capture.js' */
import { write } from '../common/dom.js';
import { CAUSES } from '../common/trouble.js';
import { capture, captureErrorMessage, listCodecs, listDevices, showScreenSound } from './capture.js';
import { login } from './login.js';
import { pageName, part } from './page.js';

/**
 * @typedef {object} PublishSettings
 * @property {MediaStream} stream
 * @property {string} videoCodec
 * @property {string} audioCodec
 * @property {number} videoBitrate in kbit/s
 * @property {number} audioBitrate
 * @property {boolean} simulcast
 * @property {(state: string, words: string, trouble?: Trouble | null) => void} onState as that of `WeftPublisher`
 *
 * @typedef {PublishSettings & Credentials} PublishOptions
 *
 * @typedef {object} Figures
 * @property {object} connection the one whose `bytes` are counted
 * @property {number} bytes
 * @property {number} [width]
 * @property {number} [height]
 * @property {number} [frameRate]
 * @property {number} [roundTripSeconds]
 *
 * @typedef {{ close: () => void, figures: () => Figures | null | Promise<Figures | null> }} Publication
 *
 * @typedef {object} PublishProtocol
 * @property {boolean} isSupported
 * @property {boolean} hasSimulcast
 * @property {(kind: 'video' | 'audio') => Promise<string[]>} codecs the names of those that it can send
 * @property {(options: PublishOptions) => Publication} start
 */

/** The URL of a file of the page's path, with the page's query. */
export const besidePublisher = (/** @type {string} */ file) => new URL(file + location.search, location.href);

/**
 * @param {string} words
 * @param {string} [more]
 */
function say(words, more = '') {
  write(part('say', 'p'), words);
  write(part('more', 'p'), more);
}

class PublisherPage {
  /** The current capture. @type {Captured | null} */
  captured = null;
  /** @type {Publication | null} */
  publication = null;
  /** The previous statistics sample. @type {(Figures & { at: number }) | null} */
  before = null;

  constructor(/** @type {PublishProtocol} */ protocol) {
    this.protocol = protocol;
    this.fields = [...part('settings', 'div').querySelectorAll('select, input')];
    part('publish', 'button').addEventListener('click', () => (this.captured ? this.stop('') : this.begin()));
    // Changing a setting starts a new session, which viewers wait for.
    for (const field of this.fields)
      field.addEventListener('change', () => {
        if (this.captured) this.begin();
      });
    navigator.mediaDevices.addEventListener('devicechange', listDevices);
    setInterval(() => this.tell(), 1000);
  }

  async begin() {
    this.release();
    say('Waiting for video and audio…');
    try {
      const captured = await capture();
      if (!captured.stream.getTracks().length) return this.stop('Select a video or audio source');
      this.publish(captured);
      // Device labels only become available after permission is granted.
      return await listDevices();
    } catch (error) {
      return this.stop(captureErrorMessage(error));
    }
  }

  /** @param {Captured} captured */
  publish(captured) {
    const { stream, sources, remark } = captured;
    this.captured = captured;
    part('preview', 'video').srcObject = stream;
    part('publish', 'button').textContent = 'Stop';
    for (const track of sources) {
      track.addEventListener('ended', () => {
        if (this.captured === captured) this.stop('The camera, microphone or screen is no longer available');
      });
    }
    this.publication = this.protocol.start({
      ...login.credentials,
      stream,
      videoCodec: part('video-codec', 'select').value,
      audioCodec: part('audio-codec', 'select').value,
      videoBitrate: Number(part('video-bitrate', 'input').value),
      audioBitrate: Number(part('audio-bitrate', 'input').value),
      simulcast: part('video-simulcast', 'input').checked,
      onState: (state, _, trouble) => {
        if (this.captured !== captured) return;
        if (trouble && state === 'failed') this.stop(trouble.words, trouble.more);
        else if (trouble) say(trouble.words, trouble.more);
        else say(state === 'connecting' ? 'Connecting…' : 'Live', remark);
        if (trouble?.needsLogin) login.ask().then(() => this.begin());
        document.body.classList.toggle('live', state === 'connected' || state === 'playing');
      },
    });
  }

  release() {
    const { captured } = this;
    this.captured = null;
    this.publication?.close();
    this.publication = null;
    if (captured) captured.release();
    document.body.classList.remove('live');
  }

  /**
   * @param {string} words
   * @param {string} [more]
   */
  stop(words, more = '') {
    this.release();
    part('preview', 'video').srcObject = null;
    part('publish', 'button').textContent = 'Publish';
    part('figures', 'p').textContent = '';
    say(words, more);
  }

  /** Updates the displayed statistics. */
  async tell() {
    const figures = await this.publication?.figures();
    if (!figures) return;
    const { connection, bytes, width, height, frameRate = 0, roundTripSeconds } = figures;
    const now = performance.now();
    const { before } = this;
    this.before = { ...figures, at: now };
    if (before?.connection !== connection) return;
    const megabits = ((bytes - before.bytes) * 8) / (now - before.at) / 1000;
    part('figures', 'p').textContent = [
      width && `${width} × ${height}, ${Math.round(frameRate)} frames/s`,
      `${megabits.toFixed(2)} Mbit/s`,
      roundTripSeconds !== undefined && `${Math.round(roundTripSeconds * 1000)} ms round trip`,
    ]
      .filter(Boolean)
      .join(' · ');
  }
}

export async function runPublisherPage(/** @type {PublishProtocol} */ protocol) {
  const name = pageName().replace(/\/publish$/, '');
  document.title = `Publish ${name}`;
  part('path', 'span').textContent = name;
  if (!protocol.isSupported) return say(CAUSES.incapable[1], CAUSES.incapable[2]);
  if (!navigator.mediaDevices) {
    return say(
      'This page cannot access the camera',
      'Browsers only allow camera and microphone access over HTTPS or on localhost.',
    );
  }
  listCodecs('video', await protocol.codecs('video'));
  listCodecs('audio', await protocol.codecs('audio'));
  if (!protocol.hasSimulcast) part('video-simulcast', 'input').parentElement?.remove();
  await listDevices();
  window.page = new PublisherPage(protocol);
  part('video-source', 'select').addEventListener('change', showScreenSound);
  part('publish', 'button').disabled = false;
  return say('');
}
