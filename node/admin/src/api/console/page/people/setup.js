// @ts-check
// The first steps on a new node: the page behind the setup link, and the way to the first camera.

/** @import { Child, InternalUser, Keys, View, Viewer } from '../types.js' */
import { footer, openDialog, reporting } from '../shell/actions.js';
import { explain, get, post, setCredentials } from '../shell/api.js';
import { addCamera } from '../cameras/camera-form.js';
import { publishingOrigin } from '../cameras/encoder.js';
import { invalid } from '../shell/change.js';
import { alert, empty, h } from '../shell/dom.js';
import { VERBATIM, checkbox, field, textOf } from '../shell/fields.js';
import { networks } from './networks.js';
import { Loaded } from '../shell/loaded.js';
import { href, route } from '../shell/route.js';

/** What each action lets a client without credentials do. */
const ANONYMOUS_ACTIONS = new Map([
  ['publish', 'Publishing streams'], ['read', 'Watching live'], ['playback', 'Playing recordings'], ['api', 'The API and this console'], ['metrics', 'Metrics'],
]);

/** @type {Loaded<{ anonymous: InternalUser[], resets?: string | null }>} */
const checked = new Loaded();

/** @type {View} */
export const setupView = {
  opensTo: 'everybody',
  leave: () => checked.clear(),
  lead() {
    const { token = '' } = route().parameters;
    const { value, error } = checked.use(`token ${token}`, () => post('v3/setup/check', { token }));
    if (error) return h('div.panel.card', {}, h('h1', {}, 'Set up Weft'), alert('error', error), h('a', { href: href('wall') }, 'Go to the console'));
    if (!value) return empty('Loading…');
    return value.resets ? resetForm(token, value.resets) : setupForm(token, value.anonymous);
  },
};

/** @type {(token: string, anonymous: InternalUser[]) => Child} */
function setupForm(token, anonymous) {
  const open = [...ANONYMOUS_ACTIONS].flatMap(([action, title]) => {
    const entries = anonymous.filter(({ permissions }) => permissions.some((one) => one.action === action));
    const ips = entries.flatMap((entry) => entry.ips);
    const where = entries.some((entry) => !entry.ips.length) ? 'anywhere' : ips.every((ip) => ['127.0.0.1', '::1'].includes(ip)) ? 'the server’s machine' : networks(ips);
    return entries.length ? [checkbox(`${title}, from ${where}`, 'keep', action === 'metrics', action)] : [];
  });
  const before = [h('h1', {}, 'Create the administrator'), field('Name', 'user', { ...VERBATIM, autocomplete: 'username', value: 'admin', required: true })];
  const after = open.length > 0 && h('fieldset', {}, h('legend', {}, 'Access without a login'),
    h('p.soft', {}, 'All of this is open now, and ends unless you tick it. Encoders and players that use it will need a login.'), open);
  return newPasswordForm(before, after, 'Create', async (pass, form) => {
    await post('v3/setup/administrator', { token, user: textOf(form, 'user'), pass, keep: form.getAll('keep') });
    enter(textOf(form, 'user'), pass);
  });
}

/** @type {(token: string, user: string) => Child} */
const resetForm = (token, user) => newPasswordForm(h('h1', {}, `New password for ${user}`), null, 'Save', async (pass) => {
  await post('v3/setup/password', { token, pass });
  enter(user, pass);
});

/** @type {(user: string, pass: string) => void} */
function enter(user, pass) {
  setCredentials(user, pass);
  location.replace(href('wall'));
}

/** A form that asks for a new password twice. @type {(before: Child, after: Child, verb: string, save: (pass: string, form: FormData) => Promise<void>) => Child} */
export function newPasswordForm(before, after, verb, save) {
  const onsubmit = async (/** @type {SubmitEvent} */ event) => {
    event.preventDefault();
    const element = /** @type {HTMLFormElement} */ (event.target);
    const form = new FormData(element);
    const report = (/** @type {string} */ text) => element.querySelector('[role=alert]')?.replaceChildren(text);
    try {
      report('');
      if (form.get('pass') !== form.get('again')) throw invalid('The two passwords differ');
      await save(String(form.get('pass')), form);
      element.reset();
    } catch (error) {
      report(explain(error));
    }
  };
  const password = { type: 'password', autocomplete: 'new-password', required: true, minlength: 8 };
  // As a slot, it keeps what has been typed.
  return h('form.panel.card', { onsubmit, 'data-slot': 'password' }, before,
    field('New password', 'pass', password, 'At least 8 characters.'), field('New password again', 'again', password), after,
    h('p.problem', { role: 'alert' }), h('button.primary', {}, verb));
}

export const setupNotice = (/** @type {Viewer} */ { needsSetup }) => needsSetup && alert('warning', h('strong', {}, 'There is no administrator yet. '),
  'To create one, open the setup link that Weft has printed, or run ', h('code', {}, 'weft setup'), ' on its machine for a new one.');

/** A camera would be open to the whole network while there is no administrator, whose form ends that. */
async function addCameraAfterSetup() {
  /** @type {Viewer} */
  const viewer = await get('v3/viewer/paths?cameras=1&itemsPerPage=1');
  if (!viewer.needsSetup) return addCamera();
  const content = () => [setupNotice(viewer), footer(h('button.primary', {}, 'Close'))];
  return openDialog('Create the administrator first', content, async (_, close) => close());
}

export const addCameraButton = (classes = '') => h(`button.primary${classes}`, { onclick: reporting(addCameraAfterSetup) }, 'Add camera…');

/** Shown in place of the paths while there are none. */
export const welcome = (/** @type {Viewer} */ viewer) => [
  h('section.panel.welcome', {},
    h('h2', {}, 'Add your first camera'),
    h('p', {}, 'You need its address and its password. Weft tries it, and shows you its picture before it saves anything.'),
    viewer.needsSetup ? setupNotice(viewer) : addCameraButton(),
    encoderHint(viewer)),
];

/** @type {Loaded<Keys>} */
const globalKeys = new Loaded();

function encoderHint(/** @type {Viewer} */ { needsSetup }) {
  if (!needsSetup) return h('p.soft', {}, 'For an encoder such as OBS, leave the address empty. Its page then gives you a stream key.');
  const { value } = globalKeys.use('global', () => get('v3/config/global/get?records=false'));
  const origin = value && publishingOrigin(value, 'rtmp');
  return origin && h('p.soft', {}, 'An encoder such as OBS can also publish to ', h('code', {}, `${origin}/NAME`), '.');
}
