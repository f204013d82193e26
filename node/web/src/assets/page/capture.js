// @ts-check
// Captures cameras, microphones and screens according to the publisher page's settings.

import { part } from './page.js';

const SCREEN = 'screen';
const NONE = 'none';
/** Display names of the codecs, in menu order. */
const NAMES = {
  video: { h264: 'H.264', vp8: 'VP8', vp9: 'VP9', av1: 'AV1', h265: 'H.265' },
  audio: { opus: 'Opus', g722: 'G.722', pcmu: 'G.711 µ-law', pcma: 'G.711 A-law' },
};

/**
 * @typedef {object} Captured
 * @property {MediaStream} stream the stream to publish
 * @property {MediaStreamTrack[]} sources the device tracks; publishing stops if one ends
 * @property {string} remark a note for the user
 * @property {() => void} release releases the devices
 */

/**
 * @param {string} id
 * @param {[string, string][]} choices values and names
 */
function setChoices(id, choices) {
  const select = part(id, 'select');
  const before = select.value;
  select.replaceChildren(...choices.map(([value, name]) => new Option(name, value)));
  if (choices.some(([value]) => value === before)) select.value = before;
}

export async function listDevices() {
  const devices = await navigator.mediaDevices.enumerateDevices();
  /**
   * @param {MediaDeviceKind} kind
   * @param {string} name
   * @returns {[string, string][]}
   */
  const of = (kind, name) => devices.filter((one) => one.kind === kind).map((one, at) => [one.deviceId, one.label || `${name} ${at + 1}`]);
  /** @type {[string, string][]} */
  const screens = 'getDisplayMedia' in navigator.mediaDevices ? [[SCREEN, 'Screen']] : [];
  setChoices('video-source', [...of('videoinput', 'Camera'), ...screens, [NONE, 'No video']]);
  setChoices('audio-source', [...of('audioinput', 'Microphone'), [NONE, 'No microphone']]);
  showScreenSound();
}

export function showScreenSound() {
  part('screen-sound-line', 'label').hidden = part('video-source', 'select').value !== SCREEN;
}

/**
 * @param {'video' | 'audio'} kind
 * @param {string[]} known the codecs that the browser can send
 */
export function listCodecs(kind, known) {
  setChoices(`${kind}-codec`, Object.entries(NAMES[kind]).filter(([name]) => known.includes(name)));
}

/** Returns the video constraints from the page's settings. */
function videoConstraints() {
  const [width, height] = part('video-size', 'select').value.split('x').map(Number);
  return { width: { ideal: width }, height: { ideal: height }, frameRate: { ideal: Number(part('video-rate', 'select').value) } };
}

/**
 * Returns a message for a capture error.
 * @param {unknown} error
 */
export function captureErrorMessage(error) {
  const { name, message } = error instanceof Error ? error : { name: '', message: String(error) };
  switch (name) {
    case 'NotAllowedError': return 'Access to the camera, microphone or screen was denied';
    case 'NotFoundError': case 'OverconstrainedError': return 'The camera or microphone was not found';
    case 'NotReadableError': return 'The camera or microphone is in use by another program';
    default: return `Cannot capture video or audio: ${message}`;
  }
}

/**
 * Mixes several audio streams into one stereo track, because viewers receive only one.
 * @param {MediaStream[]} streams
 */
function mix(streams) {
  const context = new AudioContext();
  const out = new MediaStreamAudioDestinationNode(context, { channelCount: 2 });
  for (const stream of streams) context.createMediaStreamSource(stream).connect(out);
  return { sound: out.stream.getAudioTracks(), close: () => context.close() };
}

/** Captures the screen, with its audio if requested and available. */
function captureScreen() {
  // Screen audio is music or video, so disable voice processing.
  const unprocessed = { channelCount: { ideal: 2 }, echoCancellation: false, noiseSuppression: false, autoGainControl: false };
  const wanted = part('screen-sound', 'input').checked;
  // `systemAudio` asks browsers that support it to offer audio for the entire screen too.
  const options = { video: videoConstraints(), audio: wanted && unprocessed, systemAudio: wanted ? 'include' : 'exclude' };
  return navigator.mediaDevices.getDisplayMedia(options);
}

/**
 * Captures the sources selected on the page.
 * @returns {Promise<Captured>}
 */
export async function capture() {
  const [picture, sound] = ['video-source', 'audio-source'].map((id) => part(id, 'select').value);
  const processed = part('audio-voice', 'input').checked;
  /** @param {string} id */
  const exactly = (id) => (id ? { deviceId: { exact: id } } : {});
  const microphone = sound !== NONE && {
    ...exactly(sound), channelCount: { ideal: processed ? 1 : 2 },
    echoCancellation: processed, noiseSuppression: processed, autoGainControl: processed,
  };
  const camera = picture !== NONE && picture !== SCREEN && { ...exactly(picture), ...videoConstraints() };
  const none = new MediaStream();
  const screen = picture === SCREEN ? await captureScreen() : none;
  let devices = none;
  try {
    if (camera || microphone) devices = await navigator.mediaDevices.getUserMedia({ video: camera, audio: microphone });
  } catch (error) {
    for (const track of screen.getTracks()) track.stop();
    throw error;
  }
  const audible = [screen, devices].filter((stream) => stream.getAudioTracks().length);
  const mixed = audible.length > 1 ? mix(audible) : { sound: audible.flatMap((stream) => stream.getAudioTracks()), close: () => {} };
  const sources = [...screen.getTracks(), ...devices.getTracks()];
  const isMissed = picture === SCREEN && part('screen-sound', 'input').checked && !screen.getAudioTracks().length;
  return {
    stream: new MediaStream([...screen.getVideoTracks(), ...devices.getVideoTracks(), ...mixed.sound]),
    sources,
    remark: isMissed ? 'Screen audio is not being shared. Some browsers only share audio from a tab, or if you enable it in the sharing dialog.' : '',
    release() {
      for (const track of sources) track.stop();
      mixed.close();
    },
  };
}
