// @ts-check
// Compares and names the languages of audio tracks.

import { delay } from './waiting.js';

/** Milliseconds between two requests for the languages of a path with a filler. */
const LANGUAGES_POLL = 3000;

/** Reduces a tag to its language, which is the same for `de`, `de-AT`, `deu` and `ger`. */
function baseLanguage(/** @type {string} */ tag) {
  try {
    return new Intl.Locale(tag).language;
  } catch {
    return tag;
  }
}

/**
 * Returns the tag among `languages` that names the wanted language.
 * @type {(languages: string[], wanted: string) => string | undefined}
 */
export const findLanguage = (languages, wanted) => languages.find((tag) => baseLanguage(tag) === baseLanguage(wanted));

/** Returns the distinct languages of some tracks, or none if there is no choice. */
export function offeredLanguages(/** @type {string[]} */ tags) {
  const distinct = [...new Set(tags)].filter((tag) => tag && tag !== 'und');
  return distinct.length > 1 ? distinct : [];
}

/**
 * Asks until there is a choice of languages, because a filler cannot know those of the show that follows it.
 * @type {(ask: () => Promise<string[]>, signal: AbortSignal) => Promise<string[]>}
 */
export async function awaitLanguages(ask, signal) {
  for (;;) {
    await delay(LANGUAGES_POLL, signal);
    // If the failure lasts, playback notices it.
    const languages = await ask().catch(() => []);
    if (languages.length) return languages;
  }
}

/** Names a language in that language, so that its speakers find it. */
export function languageName(/** @type {string} */ tag) {
  try {
    const name = new Intl.DisplayNames([tag, 'en'], { type: 'language' }).of(tag) ?? tag;
    return name === tag ? tag : name[0].toLocaleUpperCase(tag) + name.slice(1);
  } catch {
    return tag;
  }
}
