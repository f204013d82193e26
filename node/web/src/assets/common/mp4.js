// @ts-check
// Parses initialization segments (ISO/IEC 14496-12), and removes tracks that the browser cannot play.

/** @typedef {{ id: number, codec: string, timescale: number }} Described a track, with its codec string (RFC 6381) */

/**
 * Yields the type and content of each box.
 * @param {Uint8Array} bytes
 * @param {number} [from]
 * @returns {Generator<[string, Uint8Array]>}
 */
function* boxes(bytes, from = 0) {
  const view = new DataView(bytes.buffer, bytes.byteOffset);
  while (from + 8 <= bytes.length) {
    const size = view.getUint32(from);
    if (size < 8 || from + size > bytes.length) return;
    yield [String.fromCharCode(...bytes.subarray(from + 4, from + 8)), bytes.subarray(from + 8, from + size)];
    from += size;
  }
}

/**
 * Follows a path of nested box types and returns the content of the last box, or an empty array.
 * @param {Uint8Array} bytes
 * @param {...string} way
 */
function find(bytes, ...way) {
  for (const name of way) {
    const hit = [...boxes(bytes)].find(([type]) => type === name);
    if (!hit) return new Uint8Array();
    [, bytes] = hit;
  }
  return bytes;
}

/** @param {Uint8Array} bytes */
const number = (bytes, at = 0) => (bytes.length >= at + 4 ? new DataView(bytes.buffer, bytes.byteOffset).getUint32(at) : 0);
/** @param {number} value */
const hex = (value) => value.toString(16).padStart(2, '0');
/** @param {number} value */
const decimal = (value) => String(value).padStart(2, '0');

/** @param {Uint8Array} c HEVCDecoderConfigurationRecord */
function hevcName(c) {
  let reversed = 0;
  for (let bit = 0; bit < 32; bit += 1) reversed = ((reversed << 1) | ((number(c, 2) >>> bit) & 1)) >>> 0;
  let name = `hvc1.${['', 'A', 'B', 'C'][c[1] >> 6]}${c[1] & 31}.${reversed.toString(16)}.${c[1] & 32 ? 'H' : 'L'}${c[12]}`;
  let last = 11;
  while (last > 6 && c[last] === 0) last -= 1;
  for (let at = 6; at <= last; at += 1) name += `.${c[at].toString(16)}`;
  return name;
}

/** @param {Uint8Array} c AV1CodecConfigurationRecord */
function av1Name(c) {
  const deep = c[2] & 0x20 ? 12 : 10;
  return `av01.${c[1] >> 5}.${decimal(c[1] & 31)}${c[2] & 0x80 ? 'H' : 'M'}.${decimal(c[2] & 0x40 ? deep : 8)}`;
}

/** @param {Uint8Array} esds */
function aacName(esds) {
  for (let at = 4; at < esds.length - 6; at += 1) {
    // DecoderConfigDescriptor with a length of four bytes, as this server writes it.
    if (esds[at] === 4 && esds[at + 1] === 0x80) {
      const type = esds[at + 5];
      return type === 0x40 ? `mp4a.40.${esds[at + 5 + 13 + 5] >> 3}` : `mp4a.${hex(type).toUpperCase()}`;
    }
  }
  return 'mp4a.40.2';
}

/** @param {Uint8Array} description SampleDescriptionBox */
function nameOf(description) {
  const [type, entry] = [...boxes(description, 8)][0] || ['', new Uint8Array()];
  /** @param {string} name */
  const record = (name) => find(entry.subarray(78), name);
  switch (type) {
    case 'avc1': return `avc1.${[...record('avcC').subarray(1, 4)].map(hex).join('')}`;
    case 'hvc1': return hevcName(record('hvcC'));
    case 'av01': return av1Name(record('av1C'));
    case 'vp09': return `vp09.${[record('vpcC')[4], record('vpcC')[5], record('vpcC')[6] >> 4].map(decimal).join('.')}`;
    case 'mp4a': return aacName(find(entry.subarray(28), 'esds'));
    default: return type.toLowerCase();
  }
}

/**
 * @param {Uint8Array} init
 * @returns {Described[]}
 */
export function describeTracks(init) {
  const tracks = [...boxes(find(init, 'moov'))].filter(([type]) => type === 'trak').map(([, track]) => track);
  return tracks.map((track) => {
    const head = find(track, 'tkhd');
    const media = find(track, 'mdia', 'mdhd');
    return {
      id: number(head, head[0] === 1 ? 20 : 12),
      codec: nameOf(find(track, 'mdia', 'minf', 'stbl', 'stsd')),
      timescale: number(media, media[0] === 1 ? 20 : 12),
    };
  }).filter(({ codec }) => codec);
}

/**
 * Turns the boxes of these tracks into `free` boxes in place, so that all offsets stay valid.
 * @param {Uint8Array} bytes an initialization segment, or parts of a segment
 * @param {number[]} ids
 */
export function blank(bytes, ids) {
  if (!ids.length) return;
  /** @param {Uint8Array} content */
  const free = (content) => new Uint8Array(content.buffer, content.byteOffset - 4, 4).set([0x66, 0x72, 0x65, 0x65]);
  /** @param {Uint8Array} head the content of a `tkhd` box */
  const header = (head) => number(head, head[0] === 1 ? 20 : 12);
  for (const [outer, content] of boxes(bytes)) {
    if (outer !== 'moov' && outer !== 'moof') continue;
    for (const [type, inner] of boxes(content)) {
      if (type === 'trak' && ids.includes(header(find(inner, 'tkhd')))) free(inner);
      if (type === 'traf' && ids.includes(number(find(inner, 'tfhd'), 4))) free(inner);
      if (type !== 'mvex') continue;
      for (const [name, extension] of boxes(inner)) if (name === 'trex' && ids.includes(number(extension, 4))) free(extension);
    }
  }
}

/** The ids of the tracks that have samples in parts of a segment. */
export function tracksWithSamples(/** @type {Uint8Array} */ bytes) {
  const fragments = [...boxes(bytes)].filter(([type]) => type === 'moof').flatMap(([, content]) => [...boxes(content)]);
  return new Set(fragments.filter(([type]) => type === 'traf').map(([, content]) => number(find(content, 'tfhd'), 4)));
}

/**
 * The decoding time of a track's first sample in the first fragment, in seconds.
 * @type {(bytes: Uint8Array, track: Described) => number | null}
 */
export function decodingTime(bytes, { id, timescale }) {
  for (const [type, fragment] of boxes(find(bytes, 'moof'))) {
    if (type !== 'traf' || number(find(fragment, 'tfhd'), 4) !== id) continue;
    const box = find(fragment, 'tfdt');
    const ticks = box[0] === 1 ? number(box, 4) * 2 ** 32 + number(box, 8) : number(box, 4);
    return ticks / timescale;
  }
  return null;
}

/**
 * The presentation time, duration and content of a fragment's only sample. It reads `trun` as this server writes it.
 * @type {(bytes: Uint8Array, track: Described) => { micros: number, durationMicros: number, data: Uint8Array }}
 */
export function onlySample(bytes, track) {
  const run = find(bytes, 'moof', 'traf', 'trun');
  // The row of an audio sample ends before the composition offset, which then reads as 0.
  const seconds = (decodingTime(bytes, track) ?? 0) + (number(run, 24) | 0) / track.timescale;
  return { micros: Math.round(seconds * 1e6), durationMicros: (number(run, 12) * 1e6) / track.timescale, data: find(bytes, 'mdat') };
}

/** The `emsg` boxes in parts of a segment, with their times in seconds. Weft writes only version 1. */
export function eventBoxes(/** @type {Uint8Array} */ bytes) {
  const decode = (/** @type {Uint8Array} */ text) => new TextDecoder().decode(text);
  return [...boxes(bytes)].filter(([type, content]) => type === 'emsg' && content[0] === 1).map(([, content]) => {
    const schemeEnd = content.indexOf(0, 24);
    return {
      scheme: decode(content.subarray(24, schemeEnd)),
      time: (number(content, 8) * 2 ** 32 + number(content, 12)) / number(content, 4),
      text: () => decode(content.subarray(content.indexOf(0, schemeEnd + 1) + 1)),
    };
  });
}
