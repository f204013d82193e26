// @ts-check
// The console's pages, arranged by task. A page's name is its address, and never changes.

/** @import { View, Viewer } from '../types.js' */
import { auditView } from '../people/audit.js';
import { configurationView } from '../cluster/configuration.js';
import { nodeView, pathView } from '../cluster/details.js';
import { h } from './dom.js';
import { footageView } from '../footage/footage.js';
import { linksView } from '../people/links.js';
import { eventsView, pathsView, sessionsView } from './lists.js';
import { loginsView } from '../people/logins.js';
import { overviewView } from '../cluster/overview.js';
import { passwordView } from '../people/password.js';
import { href, route } from './route.js';
import { setupView } from '../people/setup.js';
import { usersView } from '../people/users.js';
import { wallView } from '../cameras/wall.js';

/** Each section with its tabs: the page's name, its label and its view. @type {[string, [string, string, View][]][]} */
const SECTIONS = [
  ['Live', [['wall', 'Live', wallView]]],
  ['Recordings', [['recordings', 'Recordings', footageView]]],
  ['Cameras', [['paths', 'Cameras', pathsView]]],
  ['People', [['users', 'Users', usersView], ['links', 'Links', linksView], ['logins', 'Devices', loginsView], ['audit', 'Audit trail', auditView],
    ['password', 'Password', passwordView]]],
  ['System', [['overview', 'Status', overviewView], ['sessions', 'Sessions', sessionsView], ['events', 'Events', eventsView], ['config', 'Configuration', configurationView]]],
];

/** The pages without a tab, with their section. @type {Map<string, { section: string, view: View }>} */
const PAGES = new Map([['path', { section: 'Cameras', view: pathView }], ['node', { section: 'System', view: nodeView }], ['setup', { section: 'Setup', view: setupView }]]);
for (const [section, tabs] of SECTIONS) for (const [name, , view] of tabs) PAGES.set(name, { section, view });

/** The page that each digit opens. */
export const SHORTCUTS = ['wall', 'overview', 'paths', 'sessions', 'events', 'config', 'recordings', 'users', 'links', 'audit'];

export const pageOf = (/** @type {string} */ name) => PAGES.get(name) ?? { section: 'Live', view: wallView };

/** @type {(viewer: Viewer | null, page: string) => boolean} */
export const mayOpen = (viewer, page) => viewer !== null && !viewer.linkExpires && (viewer.isAdministrator || Boolean(pageOf(page).view.opensTo));

/** @type {(page: string, label: string, isCurrent: boolean) => HTMLElement} */
const entry = (page, label, isCurrent) => h('a', { href: href(page), 'aria-current': isCurrent && 'page' }, label);

export function sectionMenu(/** @type {Viewer | null} */ viewer) {
  const entries = SECTIONS.flatMap(([section, tabs]) => {
    const [first] = tabs.find(([name]) => mayOpen(viewer, name)) ?? [];
    return first ? entry(first, section, section === pageOf(route().page).section) : [];
  });
  return entries.length > 0 && h('nav', { 'aria-label': 'Main' }, entries);
}

export function sectionTabs(/** @type {Viewer | null} */ viewer) {
  const { page } = route();
  const { section } = pageOf(page);
  const tabs = new Map(SECTIONS).get(section)?.filter(([name]) => mayOpen(viewer, name)) ?? [];
  return tabs.length > 1 && h('nav.tabs', { 'aria-label': section }, tabs.map(([name, label]) => entry(name, label, name === page)));
}
