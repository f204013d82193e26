// @ts-check
// Sets up a camera or encoder that sends its stream here: the URLs to send to, and the stream key that goes with them.

/** @import { AccessLink, Child, Keys } from '../types.js' */
import { footer, openDialog } from '../shell/actions.js';
import { get, inUrl, post } from '../shell/api.js';
import { alert, h } from '../shell/dom.js';
import { copyable } from '../shell/fields.js';
import { titleOf } from '../shell/titles.js';

const PURPOSE =
  'You get a URL for your encoder, or a server and key for OBS. They open only this camera, and do not expire.';
const HAS_KEY = 'It has a key, which cannot be shown again. A new one disconnects the encoder that uses it.';

/**
 * The origin on which this node takes a protocol, if it does.
 * @type {(keys: Keys, protocol: 'rtmp' | 'rtsp' | 'srt') => string | null}
 */
export function publishingOrigin(keys, protocol) {
  if (!keys[protocol]) return null;
  const scheme = keys[`${protocol}Encryption`] === 'strict' ? `${protocol}s` : protocol;
  return `${scheme}://${location.hostname}:${keys[`${scheme}Address`].split(':').at(-1)}`;
}

/**
 * What to enter in an encoder.
 * @type {(keys: Keys, path: string, token: string) => Child}
 */
export function publishingFields(keys, path, token) {
  const rtmp = publishingOrigin(keys, 'rtmp');
  const rtsp = publishingOrigin(keys, 'rtsp');
  const srt = publishingOrigin(keys, 'srt');
  const isLocal = /^(localhost|127\..*|\[::1\])$/.test(location.hostname);
  return [
    rtmp && [
      copyable('Server, for OBS', `${rtmp}/${path}`),
      copyable('Stream key, for OBS', `?token=${token}`),
      copyable('Whole URL, for RTMP', `${rtmp}/${path}?token=${token}`),
    ],
    rtsp && copyable('Whole URL, for RTSP', `${rtsp}/${path}?token=${token}`),
    srt && copyable('Whole URL, for SRT', `${srt}?streamid=publish:${path}:key:${token}`),
    !(rtmp || rtsp || srt) && copyable('The end of any URL to publish to', `${path}?token=${token}`),
    isLocal && h('p.soft', {}, `On another machine, replace ${location.hostname} with the address of this server.`),
  ];
}

/** @returns {Promise<AccessLink[]>} */
export async function streamKeys() {
  const links = await get('v3/links/list?itemsPerPage=100000');
  return links.items.filter((/** @type {AccessLink} */ link) => link.streamKey);
}

export async function makeStreamKey(/** @type {string} */ name) {
  const keys = await get('v3/config/global/get?records=false');
  const content = h('div.stack', {}, h('p', {}, PURPOSE));
  const make = h('button.primary', {}, 'Make key');
  /** The key whose loss the dialog has announced. @type {string | undefined} */
  let announced;
  /** Returns whether the camera has a key that the dialog had not announced. */
  const announceKey = async () => {
    const key = (await streamKeys()).find(({ path }) => path === name);
    if (!key || key.id === announced) return false;
    announced = key.id;
    content.replaceChildren(alert('warning', HAS_KEY));
    make.textContent = 'Replace key';
    return true;
  };
  await announceKey();
  const parts = (/** @type {() => void} */ close) => [
    content,
    footer(h('button', { type: 'button', autofocus: true, onclick: close }, 'Close'), make),
  ];
  openDialog(`Stream key of ${titleOf(name)}`, parts, async () => {
    // Enter in a field to copy sends the form too.
    if (make.hidden) return;
    // Another administrator may have made a key since the dialog opened.
    if (await announceKey()) return;
    const { token } = await post(`v3/links/stream-key/${inUrl(name)}`);
    const hint = h('p', {}, 'Copy what your encoder needs: the key is shown only now. You can replace it at any time.');
    content.replaceChildren(h('div.stack', {}, hint, publishingFields(keys, name, token)));
    make.hidden = true;
    content.querySelector('button')?.focus();
  });
}
