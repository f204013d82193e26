// @ts-check
// Shows captions as text tracks: one for each language of posted captions, and one for each channel of CEA-608.

/** @import { WeftMessage } from '../weft-player.js' */
import { languageName } from '../common/languages.js';

/** The names under which the server decodes the channels of CEA-608. */
export const CAPTION_CHANNELS = ['cc1', 'cc2', 'cc3', 'cc4'];

/** Seconds for which a caption without a duration stays, unless another follows. */
const POSTED_SECONDS = 4;

/** CEA-608 erases its captions itself. Like a television, the player gives up on that after this many seconds. */
const CHANNEL_SECONDS = 16;

/** A track that the viewer has turned off hides its cues, so they are kept here. @type {WeakMap<TextTrack, VTTCue>} */
const shownCues = new WeakMap();

/**
 * Shows a message if it is a caption. It replaces the one before it in its track.
 * @type {(video: HTMLVideoElement, message: WeftMessage) => void}
 */
export function showCaption(video, { name, data, language = '', duration }) {
  const isChannel = CAPTION_CHANNELS.includes(name);
  if ((name !== 'captions' && !isChannel) || typeof data !== 'string') return;
  const label = isChannel ? name.toUpperCase() : languageName(language) || 'Captions';
  const track = textTrack(video, label, language);
  removeCue(track);
  if (!data) return;
  // The text of a cue is markup.
  const text = data.replace(/&/g, '&amp;').replace(/</g, '&lt;');
  const seconds = duration ?? (isChannel ? CHANNEL_SECONDS : POSTED_SECONDS);
  const cue = new VTTCue(video.currentTime, video.currentTime + seconds, text);
  track.addCue(cue);
  shownCues.set(track, cue);
}

export function clearCaptions(/** @type {HTMLVideoElement} */ video) {
  for (const track of video.textTracks) removeCue(track);
}

/**
 * Finds or adds a track. The first one is shown, and the browser's controls offer the others.
 * @type {(video: HTMLVideoElement, label: string, language: string) => TextTrack}
 */
function textTrack(video, label, language) {
  const known = [...video.textTracks].find((track) => track.label === label && track.language === language);
  if (known) return known;
  const track = video.addTextTrack('captions', label, language);
  track.mode = video.textTracks.length === 1 ? 'showing' : 'hidden';
  return track;
}

function removeCue(/** @type {TextTrack} */ track) {
  const cue = shownCues.get(track);
  if (cue?.track === track) track.removeCue(cue);
}
