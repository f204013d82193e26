// @ts-check
// The encoding of moq-lite-04. A stream begins with its type. Messages and frames follow, each behind its length.

export const PROTOCOL = 'moq-lite-04';

/** The types of bidirectional streams. */
export const ANNOUNCE = 1;
export const SUBSCRIBE = 2;

/** The only type of unidirectional streams. */
export const GROUP = 0;

/** More than any frame of video. */
const MESSAGE_BYTES_MAX = 32e6;

/** @typedef {number | string | Uint8Array} Field a variable-length integer, a text with its length, or plain bytes */

/** RFC 9000 section 16. */
function varint(/** @type {number} */ value) {
  const sizeClass = [2 ** 6, 2 ** 14, 2 ** 30, Infinity].findIndex((limit) => value < limit);
  const length = 2 ** sizeClass;
  const bytes = Uint8Array.from({ length }, (_, at) => Math.floor(value / 256 ** (length - 1 - at)) % 256);
  bytes[0] |= sizeClass << 6;
  return bytes;
}

/** @type {(...fields: Field[]) => Uint8Array<ArrayBuffer>} */
export function encode(...fields) {
  const pieces = fields.map((field) => {
    if (typeof field === 'number') return varint(field);
    return typeof field === 'string' ? message(new TextEncoder().encode(field)) : field;
  });
  const bytes = new Uint8Array(pieces.reduce((length, piece) => length + piece.length, 0));
  let at = 0;
  for (const piece of pieces) {
    bytes.set(piece, at);
    at += piece.length;
  }
  return bytes;
}

/** @type {(...fields: Field[]) => Uint8Array<ArrayBuffer>} */
export function message(...fields) {
  const body = encode(...fields);
  return encode(body.length, body);
}

/** Reads fields from a stream. Each method rejects if the stream ends or is reset first. */
export class FieldReader {
  /** @type {Uint8Array} */
  #chunk = new Uint8Array();
  #reader;

  constructor(/** @type {ReadableStream<Uint8Array>} */ stream) {
    this.#reader = stream.getReader();
  }

  async bytes(/** @type {number} */ length) {
    if (length > MESSAGE_BYTES_MAX) throw new RangeError(`a message of ${length} bytes is too large`);
    const bytes = new Uint8Array(length);
    for (let at = 0; at < length;) {
      if (!this.#chunk.length) {
        const { value } = await this.#reader.read();
        if (!value) throw new RangeError('the stream has ended');
        this.#chunk = value;
      }
      const piece = this.#chunk.subarray(0, length - at);
      this.#chunk = this.#chunk.subarray(piece.length);
      bytes.set(piece, at);
      at += piece.length;
    }
    return bytes;
  }

  async number() {
    const [first] = await this.bytes(1);
    const rest = await this.bytes(2 ** (first >> 6) - 1);
    return rest.reduce((value, byte) => value * 256 + byte, first & 0x3f);
  }

  async message() {
    return this.bytes(await this.number());
  }

  async text() {
    return new TextDecoder().decode(await this.message());
  }

  /** Ends a pending read too, and asks the peer to stop sending. */
  cancel() {
    this.#reader.cancel().catch(() => {});
  }
}
