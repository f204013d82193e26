// @ts-check
// Subscribes to the tracks of a connection, and hands over their frames. Each group arrives on a stream of its own.

import { acceptStreams } from './connection.js';
import { encode, FieldReader, GROUP, message, SUBSCRIBE } from './wire.js';

/** Milliseconds for which a group waits for the end of the one before. That allows for a lost packet. */
const GROUP_WAIT = 300;

/** Milliseconds by which a group may be behind the newest before the server drops it. */
const AGE_MAX = { ordered: 1000, unordered: 10000 };

/**
 * @typedef {object} Subscription
 * @property {number} priority up to 63; higher ones are sent first
 * @property {boolean} isOrdered whether a newer group makes the older ones useless
 * @property {(frame: Uint8Array, isFirst: boolean) => void} receive is told if a frame begins its group
 *
 * @typedef {{ sequence: number, reader: FieldReader, done: Promise<void> }} Group
 */

export class Subscriber {
  /** By their ids. @type {Map<number, Subscription & { newest?: Group }>} */
  #subscriptions = new Map();
  #nextId = 0;

  /**
   * @param {Pick<WebTransport, 'incomingUnidirectionalStreams' | 'createBidirectionalStream'>} transport
   * @param {(error: unknown) => void} fail gets the errors of `receive`
   */
  constructor(transport, fail) {
    this.transport = transport;
    this.fail = fail;
    acceptStreams(transport.incomingUnidirectionalStreams, (stream) => this.#accept(new FieldReader(stream)));
  }

  /**
   * Reads a track from its newest group on, until the signal is aborted.
   * @type {(track: string, signal: AbortSignal, subscription: Subscription) => void}
   */
  subscribe(track, signal, subscription) {
    const id = this.#nextId++;
    this.#subscriptions.set(id, { ...subscription });
    const ageMax = subscription.isOrdered ? AGE_MAX.ordered : AGE_MAX.unordered;
    // The connection's URL names the path, so the broadcast has no name. The zeros ask for no order, start or end.
    const request = encode(SUBSCRIBE, message(id, '', track, subscription.priority, 0, ageMax, 0, 0));
    const sent = this.transport.createBidirectionalStream().then(async ({ writable }) => {
      const writer = writable.getWriter();
      await writer.write(request);
      return writer;
    });
    sent.catch(() => {});
    signal.addEventListener('abort', () => {
      this.#subscriptions.delete(id);
      sent.then((writer) => writer.close()).catch(() => {});
    });
  }

  async #accept(/** @type {FieldReader} */ reader) {
    if ((await reader.number()) !== GROUP) return reader.cancel();
    // The header's length.
    await reader.number();
    const id = await reader.number();
    const sequence = await reader.number();
    const subscription = this.#subscriptions.get(id);
    if (!subscription?.isOrdered) return this.#read(id, reader);
    const previous = subscription.newest;
    if (previous && previous.sequence > sequence) return reader.cancel();
    const timer = setTimeout(() => previous?.reader.cancel(), GROUP_WAIT);
    const done = Promise.resolve(previous?.done).then(() => {
      clearTimeout(timer);
      return this.#read(id, reader);
    });
    subscription.newest = { sequence, reader, done };
  }

  /** @type {(id: number, reader: FieldReader) => Promise<void>} */
  async #read(id, reader) {
    for (let isFirst = true; ; isFirst = false) {
      const frame = await reader.message().catch(() => null);
      const subscription = this.#subscriptions.get(id);
      if (!frame || !subscription) return reader.cancel();
      try {
        subscription.receive(frame, isFirst);
      } catch (error) {
        this.fail(error);
      }
    }
  }
}
