// @ts-check
// Compares and names the languages of audio tracks.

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

/** Names a language in that language, so that its speakers find it. */
export function languageName(/** @type {string} */ tag) {
  try {
    const name = new Intl.DisplayNames([tag, 'en'], { type: 'language' }).of(tag) ?? tag;
    return name === tag ? tag : name[0].toLocaleUpperCase(tag) + name.slice(1);
  } catch {
    return tag;
  }
}
