// @ts-check
// The console's shell: connection, login, menu and alerts. Each frame from the node redraws the current view.

/** @import { Frame, View } from './types.js' */
import { toast } from './actions.js';
import { ApiError, explain, frames, hasCredentials, setCredentials, stored } from './api.js';
import { configurationView } from './configuration.js';
import { nodeView, pathView } from './details.js';
import { byId, empty, h, patch } from './dom.js';
import { footageView } from './footage.js';
import { sentence, time } from './format.js';
import { eventsView, pathsView, sessionsView } from './lists.js';
import { overviewView, problems } from './overview.js';
import { mountRecordings } from './recordings.js';
import { href, route, toQuery } from './route.js';
import { updateThumbnails } from './thumbnails.js';
import { measureTopology } from './topology.js';

const MENU = { overview: overviewView, paths: pathsView, sessions: sessionsView, events: eventsView, config: configurationView, recordings: footageView };
const VIEWS = new Map(Object.entries({ ...MENU, path: pathView, node: nodeView }));

/** Milliseconds between attempts to connect. */
const RETRY = 1000;

const [main, login] = [byId('main'), /** @type {HTMLFormElement} */ (byId('login'))];

/** @type {Frame | null} */
let frame = null;
let view = overviewView;
/** The page, with its path or node. */
let subject = '';
/** Whether the current frame belongs to a previous subject. */
let isLoading = true;
/** Why there are no new frames. */
let failure = '';
let connection = new AbortController();

function navigate() {
  const { page, parameters: { path, node } } = route();
  const next = JSON.stringify([page, path, node]);
  if (next !== subject) {
    view.leave?.();
    if (subject) main.focus();
    window.scrollTo(0, 0);
    [view, subject, isLoading] = [VIEWS.get(page) || overviewView, next, true];
  }
  draw();
  connect();
}

/** Follows the stream for this view. A hidden tab has none, so it costs the cluster nothing. */
async function connect() {
  connection.abort();
  connection = new AbortController();
  const { signal } = connection;
  while (!signal.aborted && !document.hidden && login.hidden) {
    try {
      for await (const next of frames(toQuery({ ...route().parameters, ...view.wants }), signal)) {
        if (!frame && hasCredentials() && next.user === null) toast('Your credentials were not verified. This address needs none.');
        [frame, isLoading, failure] = [next, false, ''];
        draw();
      }
    } catch (error) {
      if (signal.aborted) return;
      if (error instanceof ApiError && [401, 429].includes(error.status)) return askForLogin(hasCredentials() ? error.message : '');
      failure = explain(error);
      draw();
    }
    await new Promise((done) => { setTimeout(done, RETRY); });
  }
}

/** Clears the credentials and all data loaded with them, then shows the login form. */
function askForLogin(refusal = '') {
  connection.abort();
  // A viewer who was admitted by address can cancel.
  login.cancel.hidden = frame?.user !== null;
  setCredentials();
  view.leave?.();
  document.querySelector('dialog')?.close();
  [frame, failure, login.hidden] = [null, '', false];
  byId('refusal').textContent = refusal;
  draw();
  (login.user.value ? login.secret : login.user).focus();
}

function draw() {
  const focused = document.activeElement;
  document.title = `${failure || (frame && problems(frame).length) ? '⚠ ' : ''}${view.section} · Weft`;
  main.hidden = byId('header').hidden = !login.hidden;
  main.classList.toggle('stale', failure !== '');
  patch(byId('header'), header());
  patch(byId('alerts'), alerts());
  patch(main, frame && !isLoading ? view.render(frame) : !failure && empty('Loading…'));
  if (frame && measureTopology()) patch(main, view.render(frame));
  updateThumbnails();
  mountRecordings();
  // A row loses focus when it moves.
  if (focused instanceof HTMLElement && focused !== document.activeElement) focused.focus({ preventScroll: true });
}

function header() {
  const entry = (/** @type {[string, View]} */ [page, { section }]) => (
    h('a', { href: href(page), 'aria-current': section === view.section && 'page' }, section));
  return [
    h('span.brand', {}, h('img', { src: 'icon.svg', alt: '', width: 26, height: 26 }), 'Weft'),
    h('nav', {}, Object.entries(MENU).map(entry)),
    h('div.tools', {},
      frame && h('span.dot', { 'data-state': failure ? 'down' : 'up' }, failure ? 'Offline' : `Live from ${frame.status.node}`),
      h('button.theme', { onclick: switchTheme, 'aria-label': 'Switch between light and dark', title: 'Light or dark' }),
      frame && h('button.account', { onclick: () => askForLogin(), title: frame.user || false }, frame.user === null ? 'Log in' : 'Log out')),
  ];
}

/** Alerts that the rest of the page may be out of date, or that a permission is wider than it looks. */
function alerts() {
  /** @type {(title: string, text: string) => HTMLElement} */
  const alert = (title, text) => h('p.alert', { 'data-state': 'error' }, h('strong', {}, title), ' ', text);
  if (!frame) return failure && alert('No connection.', `${failure} Trying again…`);
  const { node, quorum, warnings = [] } = frame.status;
  if (failure) return alert(`No connection to node ${node}.`, `${failure} This is the state at ${time(frame.time)}. Trying again…`);
  return [
    !quorum && alert(`Node ${node} has no quorum.`, 'Running streams continue; new publishers and changes wait. Owners may be out of date.'),
    ['Overview', 'Config'].includes(view.section) && warnings.map((text) => h('p.alert', { 'data-state': 'warning' }, sentence(text))),
  ];
}

/** Toggles the theme. Toggling back returns to the system setting. */
function switchTheme() {
  const { style } = document.documentElement;
  const other = matchMedia('(prefers-color-scheme: dark)').matches ? 'light' : 'dark';
  style.colorScheme = stored('localStorage', 'weft-theme', style.colorScheme === other ? '' : other);
}

function onKey(/** @type {KeyboardEvent} */ event) {
  const isTyping = event.target instanceof Element && event.target.closest('input, dialog, form');
  if (isTyping || event.ctrlKey || event.metaKey || event.altKey) return;
  const page = Object.keys(MENU)[Number(event.key) - 1];
  const search = /** @type {HTMLInputElement | null} */ (main.querySelector('input[type=search]'));
  if (page) location.hash = href(page);
  if (event.key === '/' && search) {
    event.preventDefault();
    search.focus();
    search.select();
  }
}

login.addEventListener('submit', (event) => {
  event.preventDefault();
  setCredentials(login.user.value.trim(), login.secret.value);
  [login.secret.value, login.hidden] = ['', true];
  navigate();
});
login.addEventListener('reset', () => {
  login.hidden = true;
  navigate();
});
window.addEventListener('hashchange', navigate);
window.addEventListener('keydown', onKey);
window.addEventListener('resize', draw);
window.addEventListener('redraw', draw);
document.addEventListener('visibilitychange', connect);
document.documentElement.style.colorScheme = stored('localStorage', 'weft-theme');
navigate();
