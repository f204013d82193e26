// @ts-check
// The console's shell: login, menu and alerts. Each response from the node redraws the current view.

/** @import { Frame, Viewer } from '../types.js' */
import { toast } from './actions.js';
import { ApiError, explain, hasCredentials, hasOwnLogin, isProxyLogin, setCredentials, setLink, stored, usesLink, usesSavedLogin } from './api.js';
import { mountCamera, togglePause } from '../cameras/camera.js';
import { follow, isCluster } from './connection.js';
import { byId, empty, h, patch } from './dom.js';
import { time } from './format.js';
import { forgetLogin, saveLogin } from '../people/logins.js';
import { SHORTCUTS, mayOpen, pageOf, sectionMenu, sectionTabs } from './menu.js';
import { otherNodes } from './other-nodes.js';
import { problemBadge, urgent } from '../cluster/problems.js';
import { href, route } from './route.js';
import { updateThumbnails } from '../cameras/thumbnails.js';
import { expireTitles, learnTitles } from './titles.js';
import { measureTopology } from '../cluster/topology.js';
import { toggleFullScreen } from '../cameras/wall.js';

/** Stands for the viewer on a page that needs no login. @type {Viewer} */
const STRANGER = { user: null, isAdministrator: false, needsSetup: false, linkExpires: null, groups: [], itemCount: 0, items: [] };

const SAVED_LOGIN_REFUSED = 'This device is no longer logged in: its login was revoked, or its user was changed.';

const [main, login] = [byId('main'), /** @type {HTMLFormElement} */ (byId('login'))];

/** @type {Viewer | null} */
let viewer = null;
/** @type {Frame | null} */
let frame = null;
let { view } = pageOf(route().page);
/** The page, with its path or node. */
let subject = '';
/** Whether `viewer` and `frame` belong to the present subject. */
let isCurrent = { viewer: false, frame: false };
/** Why there are no new responses. */
let failure = '';
/** A refused token is kept until the next login, because a node that lags or throttles logins refuses a valid one too. */
let isSavedLoginRefused = false;
/** Why the share link no longer works. */
let linkRefusal = '';
let connection = new AbortController();

function navigate() {
  const { page, parameters: { token, ...parameters } } = route();
  const wanted = pageOf(page).view;
  if (wanted.opensTo === 'everybody') login.hidden = true;
  else if (token) {
    // A link that expires is a login, and leaves the address so that it is not passed on by accident.
    setLink(token);
    history.replaceState(null, '', href(page, parameters));
    [viewer, frame, subject, linkRefusal, login.hidden] = [null, null, '', '', true];
  }
  const next = JSON.stringify([page, parameters.path, parameters.node]);
  if (next !== subject) {
    view.leave?.();
    document.querySelector('dialog')?.close();
    expireTitles();
    if (subject) main.focus();
    window.scrollTo(0, 0);
    [view, subject, isCurrent] = [wanted, next, { viewer: false, frame: false }];
    if (!view.wants) frame = null;
  }
  draw();
  connect();
}

/** A hidden tab has no connection, so it costs the cluster nothing. */
function connect() {
  connection.abort();
  connection = new AbortController();
  if (document.hidden || !login.hidden || linkRefusal || view.opensTo === 'everybody') return;
  follow(view, connection.signal, {
    viewer(next) {
      if (!viewer && hasCredentials() && next.user === null) toast('Your credentials were not verified. This address needs none.');
      [viewer, isCurrent.viewer] = [next, true];
      learnTitles(next.items);
      if (!next.isAdministrator) frame = null;
      if (!next.isAdministrator || !view.wants) failure = '';
      if (next.isAdministrator || view.opensTo) draw();
      else location.replace(href('wall'));
    },
    frame(next) {
      if (frame && frame.applied !== next.applied) expireTitles();
      [frame, isCurrent.frame, failure] = [next, true, ''];
      learnTitles(Object.entries(next.titles).map(([name, title]) => ({ name, title })));
      draw();
    },
    failure(error) {
      if (error instanceof ApiError && error.status === 401 && usesLink()) return endVisit(error.message);
      if (error instanceof ApiError && !usesLink() && [401, 429].includes(error.status)) {
        isSavedLoginRefused = usesSavedLogin();
        // A proxy may have sent the token.
        const reason = hasCredentials() || error.code === 'invalidToken' ? error.message : '';
        return askForLogin(isSavedLoginRefused ? SAVED_LOGIN_REFUSED : reason);
      }
      failure = explain(error);
      return draw();
    },
  });
}

/** A guest has no use for the login form. */
function endVisit(/** @type {string} */ refusal) {
  forgetViewer();
  linkRefusal = refusal;
  draw();
}

function leaveLink() {
  forgetViewer();
  setLink();
  [subject, linkRefusal] = ['', ''];
  navigate();
}

const leaveLinkButton = () => h('button.account', { onclick: leaveLink }, hasOwnLogin() ? 'Back to your login' : 'Log in');

function logOut() {
  login.stay.checked = false;
  isSavedLoginRefused = false;
  // Even if another tab has saved it, because a reload would log in with it.
  forgetLogin();
  askForLogin();
}

/** Clears all data that was loaded with the present credentials. */
function forgetViewer() {
  connection.abort();
  expireTitles({ forgets: true });
  view.leave?.();
  document.querySelector('dialog')?.close();
  byId('toast').replaceChildren();
  [viewer, frame, failure] = [null, null, ''];
}

/** Clears the credentials, and shows the login form. */
function askForLogin(refusal = '') {
  // A viewer who was admitted by address or through a proxy can cancel.
  login.cancel.hidden = viewer?.user !== null && !isProxyLogin(viewer);
  setCredentials();
  forgetViewer();
  login.hidden = false;
  byId('refusal').textContent = refusal;
  draw();
  (login.user.value ? login.secret : login.user).focus();
}

function draw() {
  const focused = document.activeElement;
  document.title = `${failure || problemCount() ? '⚠ ' : ''}${pageOf(route().page).section} · Weft`;
  main.hidden = byId('header').hidden = !login.hidden;
  main.classList.toggle('stale', failure !== '');
  patch(byId('header'), header());
  patch(byId('alerts'), alerts());
  patch(main, content());
  if (frame && measureTopology()) patch(main, content());
  updateThumbnails();
  mountCamera();
  // A row loses focus when it moves.
  if (focused instanceof HTMLElement && focused !== document.activeElement) focused.focus({ preventScroll: true });
}

function content() {
  if (view.opensTo === 'everybody') return view.lead?.(STRANGER, null);
  if (linkRefusal) return h('div.panel.card', {}, h('h1', {}, 'This link has ended'), h('p', {}, linkRefusal), leaveLinkButton());
  const current = isCurrent.frame ? frame : null;
  const parts = viewer && isCurrent.viewer ? [view.lead?.(viewer, current), current && view.render?.(current)] : [];
  return [sectionTabs(viewer), parts.some(Boolean) ? parts : !failure && empty('Loading…')];
}

/** Null if the viewer may not know it, or the node does not answer. */
function problemCount() {
  if (failure) return null;
  return frame ? urgent(frame).length : viewer?.problemCount ?? null;
}

function header() {
  const status = failure ? 'Offline' : frame && isCluster() && `Live from ${frame.status.node}`;
  return [
    h('span.brand', {}, h('img', { src: 'icon.svg', alt: '', width: 26, height: 26 }), 'Weft'),
    sectionMenu(viewer),
    h('div.tools', {},
      viewer?.linkExpires && h('span', {}, `Link valid until ${time(viewer.linkExpires)}`),
      problemBadge(problemCount()),
      viewer && status && h('span.dot', { 'data-state': failure ? 'down' : 'up' }, status),
      h('button.theme', { onclick: switchTheme, 'aria-label': 'Switch between light and dark', title: 'Light or dark' }),
      viewer && accountButton(viewer)),
  ];
}

function accountButton(/** @type {Viewer} */ shown) {
  if (usesLink()) return leaveLinkButton();
  // Only the proxy can end its login.
  if (isProxyLogin(shown)) return h('button.account', { onclick: logOut, title: 'Log in as somebody else' }, shown.user || 'Log in');
  return h('button.account', { onclick: logOut, title: shown.user || false }, shown.user === null ? 'Log in' : 'Log out');
}

/** Alerts that the rest of the page may be out of date. */
function alerts() {
  /** @type {(title: string, text: string) => HTMLElement} */
  const alert = (title, text) => h('p.alert', { 'data-state': 'error' }, h('strong', {}, title), ' ', text, failure && otherNodes());
  if (!frame && failure) return alert('No connection.', `${failure} Trying again…`);
  if (!frame) return viewer?.lacksQuorum && alert('This node has no quorum.', 'Running streams continue; new publishers and changes wait.');
  const { node, quorum } = frame.status;
  if (failure) return alert(isCluster() ? `No connection to node ${node}.` : 'No connection.', `${failure} This is the state at ${time(frame.time)}. Trying again…`);
  return !quorum && isCluster() && alert(`Node ${node} has no quorum.`, 'Running streams continue; new publishers and changes wait. Owners may be out of date.');
}

/** Toggles the theme. Toggling back returns to the system setting. */
function switchTheme() {
  const { style } = document.documentElement;
  const other = matchMedia('(prefers-color-scheme: dark)').matches ? 'light' : 'dark';
  style.colorScheme = stored('localStorage', 'weft-theme', style.colorScheme === other ? '' : other);
}

function onKey(/** @type {KeyboardEvent} */ event) {
  const isTyping = event.target instanceof Element && event.target.closest('input, select, dialog, form');
  if (isTyping || event.ctrlKey || event.metaKey || event.altKey) return;
  const page = /^\d$/.test(event.key) && SHORTCUTS[Number(event.key)];
  const search = /** @type {HTMLInputElement | null} */ (main.querySelector('input[type=search]'));
  if (page && mayOpen(viewer, page)) location.hash = href(page);
  if (event.key === ' ' && !(event.target instanceof Element && event.target.closest('button, summary')) && togglePause()) event.preventDefault();
  if (event.key === 'f') toggleFullScreen();
  if (event.key === '/' && search) {
    event.preventDefault();
    search.focus();
    search.select();
  }
}

login.addEventListener('submit', async (event) => {
  event.preventDefault();
  setCredentials(login.user.value.trim(), login.secret.value);
  [login.secret.value, login.hidden] = ['', true];
  if (isSavedLoginRefused) forgetLogin();
  if (login.stay.checked) await saveLogin(login.device.value.trim());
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
window.addEventListener('changed', connect);
document.addEventListener('visibilitychange', connect);
document.documentElement.style.colorScheme = stored('localStorage', 'weft-theme');
navigate();
