// @ts-check
// Publishes a `MediaStream` over Media over QUIC. The server asks for the broadcast, its catalog, and then its tracks.

/** @import { Figures, PublishOptions } from '../page/publishing.js' */
/** @import { TrackSettings } from './encoding.js' */
import { loginHeaders } from '../common/requests.js';
import { keepTrying } from '../common/retry.js';
import { Trouble } from '../common/trouble.js';
import { childOf } from '../common/waiting.js';
import { acceptStreams, connect } from './connection.js';
import { describeTrack, encodeTrack } from './encoding.js';
import { ANNOUNCE, encode, FieldReader, GROUP, message, SUBSCRIBE } from './wire.js';

/** An active broadcast that has no name beyond the connection's path, and has passed no relay. */
const ANNOUNCEMENT = message(1, '', 0);

/** SUBSCRIBE_OK, without a priority, an order, a greatest age, a start or an end. */
const ACCEPTANCE = encode(0, message(0, 0, 0, 0, 0));

/** Sends the groups of one subscription. */
class GroupSender {
  /** The frames that the network has yet to take. */
  backlog = 0;
  bytes = 0;
  frames = 0;
  #sequence = 0;
  /** @type {Promise<WritableStreamDefaultWriter> | null} */
  #writer = null;

  /**
   * @param {WebTransport} transport
   * @param {number} id
   */
  constructor(transport, id) {
    this.transport = transport;
    this.id = id;
  }

  /** @type {(frame: Uint8Array, beginsGroup: boolean) => void} */
  send(frame, beginsGroup) {
    let bytes = message(frame);
    if (beginsGroup) {
      this.endGroup();
      this.#writer = this.transport.createUnidirectionalStream().then((stream) => stream.getWriter());
      bytes = encode(GROUP, message(this.id, this.#sequence++), bytes);
    }
    if (!this.#writer) return;
    this.backlog += 1;
    this.bytes += bytes.length;
    this.frames += 1;
    // A write fails if the server has dropped the group.
    const written = this.#writer.then((writer) => writer.write(bytes)).catch(() => {});
    written.then(() => {
      this.backlog -= 1;
    });
  }

  endGroup() {
    this.#writer?.then((writer) => writer.close()).catch(() => {});
  }
}

export class MoqPublisher {
  #lifetime = new AbortController();
  /** By the names of their tracks. @type {Map<string, TrackSettings>} */
  #tracks = new Map();
  /** Those of the present connection, likewise. @type {Map<string, GroupSender>} */
  #senders = new Map();
  #sampled = { at: 0, frames: 0 };

  /**
   * Connects, and does so again after each failure but a refused login.
   * @param {URL} description the path's `moq.json`
   * @param {PublishOptions} options
   */
  constructor(description, options) {
    this.options = options;
    for (const track of options.stream.getTracks()) {
      const kind = track.kind === 'video' ? 'video' : 'audio';
      this.#tracks.set(kind, { track, codec: options[`${kind}Codec`], kilobits: options[`${kind}Bitrate`] });
    }
    options.onState('connecting', '');
    const report = (/** @type {Trouble} */ trouble) =>
      options.onState(trouble.final ? 'failed' : 'waiting', '', trouble);
    keepTrying(this.#lifetime.signal, () => this.#attempt(description), report);
    // Otherwise the path would stay taken until the connection times out.
    window.addEventListener('pagehide', () => this.close(), { signal: this.#lifetime.signal });
  }

  close() {
    this.#lifetime.abort();
  }

  /** @returns {Figures | null} */
  figures() {
    if (!this.#senders.size) return null;
    const before = this.#sampled;
    this.#sampled = { at: performance.now(), frames: this.#senders.get('video')?.frames ?? 0 };
    const frameRate = ((this.#sampled.frames - before.frames) * 1000) / (this.#sampled.at - before.at);
    const { width, height } = this.#tracks.get('video')?.track.getSettings() ?? {};
    const bytes = [...this.#senders.values()].reduce((sum, sender) => sum + sender.bytes, 0);
    return { connection: this.#senders, bytes, width, height, frameRate };
  }

  async #attempt(/** @type {URL} */ description) {
    const attempt = childOf(this.#lifetime.signal);
    const { signal } = attempt;
    let trouble = Trouble.of('ended');
    try {
      const { transport, ended } = await connect(description, loginHeaders(this.options), signal);
      await new Promise((_, fail) => {
        ended.catch(fail);
        acceptStreams(transport.incomingBidirectionalStreams, (stream) =>
          this.#answer(transport, stream, signal, fail),
        );
      });
    } catch (error) {
      if (!signal.aborted) trouble = Trouble.from(error);
    }
    attempt.abort();
    const hasWorked = this.#senders.size > 0;
    this.#senders = new Map();
    // The usual words for a refused stream are a viewer's.
    if (trouble.kind === 'unplayable') trouble = new Trouble('The server refused the stream', { more: trouble.more });
    return { trouble, hasWorked };
  }

  /** @type {(transport: WebTransport, stream: WebTransportBidirectionalStream, signal: AbortSignal, fail: (error: Trouble) => void) => Promise<void>} */
  async #answer(transport, { readable, writable }, signal, fail) {
    const reader = new FieldReader(readable);
    const writer = writable.getWriter();
    const type = await reader.number();
    if (type === ANNOUNCE) return writer.write(ANNOUNCEMENT);
    if (type !== SUBSCRIBE) return writer.abort();
    const request = new FieldReader(new Blob([await reader.message()]).stream());
    const sender = new GroupSender(transport, await request.number());
    // The name of the broadcast.
    await request.text();
    const name = await request.text();
    const settings = this.#tracks.get(name);
    if (!settings && name !== 'catalog.json') return writer.abort();
    await writer.write(ACCEPTANCE);
    if (settings) {
      this.#senders.set(name, sender);
      this.options.onState('connected', '');
      const failure = (/** @type {Error} */ { message: more }) =>
        new Trouble(`Cannot encode the ${name}`, { more, final: true });
      await encodeTrack(settings, sender, signal).catch((error) => fail(failure(error)));
    } else {
      const sections = [...this.#tracks].map(([kind, track]) => [
        kind,
        { renditions: { [kind]: describeTrack(track) } },
      ]);
      sender.send(new TextEncoder().encode(JSON.stringify(Object.fromEntries(sections))), true);
    }
    sender.endGroup();
  }
}
