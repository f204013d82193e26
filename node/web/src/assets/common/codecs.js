// @ts-check
// The names of codecs.

/** Maps prefixes of codec strings (RFC 6381, RTP) to display names. */
const CODECS = {
  avc1: 'H.264', avc3: 'H.264', h264: 'H.264', hvc1: 'H.265', hev1: 'H.265', h265: 'H.265', av01: 'AV1', vp09: 'VP9', vp08: 'VP8',
  'mp4a.40.34': 'MP3', 'mp4a.6b': 'MP3', 'mp4a.69': 'MP3', 'mpeg-1/2 audio': 'MP3', mp4a: 'AAC', 'mpeg-4 audio': 'AAC',
  'ac-3': 'AC-3', ac3: 'AC-3', 'ec-3': 'E-AC-3', opus: 'Opus', flac: 'FLAC', g711: 'G.711', ulaw: 'G.711', alaw: 'G.711', ipcm: 'LPCM',
  mp4v: 'M-JPEG or MPEG Video',
};

/** The names for `?codecs=`, with a typical codec string of each. */
export const TYPICAL_CODECS = {
  h264: 'avc1.42e01e', h265: 'hvc1.1.6.L93.B0', av1: 'av01.0.04M.08', vp9: 'vp09.00.10.08', aac: 'mp4a.40.2', opus: 'opus', flac: 'flac', ac3: 'ac-3',
};

/** Whether this is a video codec. All others are treated as audio. */
export const isVideoName = (/** @type {string} */ name) => /^(H\.26|AV1|VP|M-JPEG)| Video$/.test(name);

/**
 * Returns a codec's display name.
 * @param {string} codec
 */
export function codecName(codec) {
  const known = Object.entries(CODECS).find(([start]) => codec.toLowerCase().startsWith(start));
  return known ? known[1] : codec;
}

/**
 * Describes the unplayable tracks, such as `the audio (AC-3)`.
 * @param {string[]} codecs display names
 */
export function missing(codecs) {
  const names = [...new Set(codecs)];
  const [pictures, sounds] = [names.filter(isVideoName), names.filter((one) => !isVideoName(one))];
  return [pictures.length && `the video (${pictures.join(', ')})`, sounds.length && `the audio (${sounds.join(', ')})`]
    .filter(Boolean).join(' and ');
}

export const isVideo = (/** @type {string} */ codec) => /^(avc|hvc|hev|av01|vp0)/.test(codec);

/**
 * Returns the MIME type for these codecs.
 * @param {string[]} codecs
 */
export const mediaType = (codecs) => `${codecs.some(isVideo) ? 'video' : 'audio'}/mp4; codecs="${codecs.join(',')}"`;

export const kindsOf = (/** @type {string[]} */ codecs) => ({ hasVideo: codecs.some(isVideo), hasAudio: !codecs.every(isVideo) });
