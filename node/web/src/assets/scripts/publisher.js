// @ts-check
// /publisher.js defines `WeftPublisher`.
//
// With the `data-page` attribute, this script also runs the page /{path}/publish. Query parameters: nodes (comma-separated),
// user, pass, token.

/** @import { Captured } from '../page/capture.js' */
import { write } from '../common/dom.js';
import { IS_PAGE } from '../common/requests.js';
import { CAUSES } from '../common/trouble.js';
import { capture, captureErrorMessage, listCodecs, listDevices, showScreenSound } from '../page/capture.js';
import { login } from '../page/login.js';
import { pageName, part } from '../page/page.js';
import { sum } from '../webrtc/connection.js';
import { WeftPublisher } from '../webrtc/publisher.js';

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
  /** The previous statistics sample. */
  before = { of: /** @type {RTCPeerConnection | null} */ (null), sent: 0, at: 0 };

  constructor() {
    this.query = new URLSearchParams(location.search);
    this.fields = [...part('settings', 'div').querySelectorAll('select, input')];
    part('publish', 'button').addEventListener('click', () => (this.captured ? this.stop('') : this.begin()));
    // Changing a setting starts a new session, which viewers wait for.
    for (const field of this.fields) field.addEventListener('change', () => { if (this.captured) this.begin(); });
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
      track.addEventListener('ended', () => { if (this.captured === captured) this.stop('The camera, microphone or screen is no longer available'); });
    }
    const endpoint = new URL('whip', location.href);
    endpoint.search = location.search;
    window.publisher = new WeftPublisher({
      url: endpoint.href,
      ...login.credentials,
      nodes: (this.query.get('nodes') || '').split(',').filter(Boolean),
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
        if (trouble && trouble.needsLogin) login.ask().then(() => this.begin());
        document.body.classList.toggle('live', state === 'connected' || state === 'playing');
      },
    });
  }

  release() {
    const { captured } = this;
    this.captured = null;
    if (window.publisher) window.publisher.close();
    window.publisher = null;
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
    const pc = window.publisher && window.publisher.connection;
    if (!pc || pc.connectionState !== 'connected') return;
    const stats = [...(await pc.getStats()).values()];
    const sent = sum(stats, 'outbound-rtp', ['bytesSent']);
    const now = performance.now();
    const { before } = this;
    this.before = { of: pc, sent, at: now };
    if (before.of !== pc) return;
    const megabits = ((sent - before.sent) * 8) / (now - before.at) / 1000;
    const layers = stats.filter((one) => one.type === 'outbound-rtp' && one.kind === 'video');
    const [picture] = layers.sort((a, b) => (b.frameWidth || 0) - (a.frameWidth || 0));
    const pair = stats.find((one) => one.type === 'candidate-pair' && one.nominated && one.currentRoundTripTime !== undefined);
    part('figures', 'p').textContent = [
      picture && picture.frameWidth && `${picture.frameWidth} × ${picture.frameHeight}, ${Math.round(picture.framesPerSecond || 0)} frames/s`,
      `${megabits.toFixed(2)} Mbit/s`,
      pair && `${Math.round(pair.currentRoundTripTime * 1000)} ms round trip`,
    ].filter(Boolean).join(' · ');
  }
}

async function runPublisherPage() {
  const name = pageName().replace(/\/publish$/, '');
  document.title = `Publish ${name}`;
  part('path', 'span').textContent = name;
  if (!window.RTCPeerConnection) return say(CAUSES.incapable[1], CAUSES.incapable[2]);
  if (!navigator.mediaDevices) {
    return say('This page cannot access the camera', 'Browsers only allow camera and microphone access over HTTPS or on localhost.');
  }
  listCodecs('video');
  listCodecs('audio');
  await listDevices();
  window.page = new PublisherPage();
  part('video-source', 'select').addEventListener('change', showScreenSound);
  part('publish', 'button').disabled = false;
  return say('');
}

if (IS_PAGE) runPublisherPage();
