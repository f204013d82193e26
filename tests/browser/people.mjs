// Checks what the console says about users, guests and earlier settings.
//
//     node people.mjs CONSOLE_URL FOLDER_FOR_SCREENSHOTS
//
// `door` is live, and has the title "Front door".

import assert from 'node:assert/strict';
import { openAsOwner } from './owner-console.mjs';

const [url, folder] = process.argv.slice(2);
const owner = await openAsOwner(url, folder, 'people');
const { page, sees, lacks, go, shots, press, fill, confirm, run } = owner;
const { api, visit, loseNextResponse, closeDialog, openCamera, revision, text } = owner;
const USERS = '/v3/config/internal-users';
const addUser = (user, action = 'read') =>
  api(`POST ${USERS}/add`, { user, pass: 'secret', permissions: [{ action }] });
const entriesOf = async (user) => (await api(`GET ${USERS}/list?search=${user}`)).items;
const share = (note, days = 1) =>
  api('POST /v3/links/add', { path: 'door', action: 'read', validForSeconds: days * 86400, note });
const linkTo = ({ token }) => `#path?path=door&token=${token}`;

await run({
  async 'a guest is known by the note, even after the link has ended'() {
    const link = await share('The plumber');
    const guest = await visit(linkTo(link));
    await guest.says('Front door');
    await go('sessions?search=plumber front');
    await sees('td', 'The plumber (link-');
    await api(`DELETE /v3/links/delete/${link.id}`);
    await guest.says('This link has ended');
    await guest.close();
    await go('audit?search=plumber');
    await sees('tr', 'read');
    await sees('td', 'The plumber (link-');
    await shots('trail');
  },
  async 'the trail is searched by titles, and by words of two columns'() {
    await openCamera('door', 'Front door');
    while (!(await api('GET /cluster/audit?path=door')).items.some(({ user }) => user === 'owner')) await sees('h1');
    await go('audit?search=FRONT owner');
    await sees('td', 'Front door');
  },
  async 'a link for a year has its year'() {
    const { expires } = await share('For long', 366);
    await go('links');
    await sees('[data-title=Expires]', expires.slice(0, 4));
  },
  async 'a link whose response is lost is made once'() {
    await openCamera('door', 'Front door');
    await press('button', 'Share');
    await loseNextResponse();
    await fill({ note: 'The courier\n' });
    await sees('dialog [role=alert]', 'not responding');
    await press('dialog .primary');
    await sees('dialog p', 'It works until');
    await closeDialog();
    assert.equal((await api('GET /v3/links/list')).items.filter(({ note }) => note === 'The courier').length, 1);
  },
  async 'a user whose response is lost is added once'() {
    await go('users');
    await press('button', 'Add user');
    await press('[aria-label="Live: Front door"]', '', 'Space');
    await fill({ user: 'carl', pass: 'long enough\n' });
    await sees('dialog .review');
    await loseNextResponse();
    await press('dialog .primary', 'Add');
    await sees('dialog [role=alert]', 'not responding');
    await shots('unanswered');
    await confirm('Add');
    assert.equal((await entriesOf('carl')).length, 1);
  },
  async 'a removed user keeps no second entry'() {
    for (const action of ['read', 'playback']) await addUser('twin', action);
    await go('users');
    await press('[aria-label="Remove twin"]');
    await press('dialog .primary', 'Next');
    await confirm('Remove');
    assert.deepEqual(await entriesOf('twin'), []);
  },
  async 'a removed administrator leaves stream keys'() {
    await addUser('second', 'api');
    await api('POST /v3/config/paths/add/hall', { title: 'Great hall' });
    const headers = { Authorization: 'Bearer second:secret' };
    assert.ok((await fetch(new URL('../v3/links/stream-key/hall', url), { method: 'POST', headers })).ok);
    await go('users');
    await press('[aria-label="Remove second"]');
    await sees('dialog .alert', 'The stream key of Great hall');
    await confirm('Remove');
    await api('DELETE /v3/config/paths/delete/hall');
  },
  async 'the permissions of a camera stand in one row'() {
    await go('users');
    await press('button', 'Add user');
    await sees('.matrix');
    const tops = await page.$$eval('.matrix [aria-label$=": Front door"]', (all) => all.map((box) => box.offsetTop));
    assert.equal(new Set(tops).size, 1);
    await shots('permissions');
    await closeDialog();
  },
  async 'a title stands for its camera in a permission'() {
    await go('users');
    await press('button', 'Add user');
    await press('[aria-label="Live: the other path"]', '', 'Space');
    await fill({ user: 'dora', pass: 'long enough', other: 'Back door\n' });
    await sees('dialog [role=alert]', 'No camera is named Back door');
    await fill({ other: 'front door\n' });
    await confirm('Add');
    assert.deepEqual((await entriesOf('dora'))[0].permissions, [{ action: 'read', path: 'door' }]);
  },
  async 'renaming the only administrator loses nothing'() {
    await go('users');
    await press('[aria-label="Edit owner"]');
    await fill({ user: 'boss\n' });
    await sees('dialog p', 'You then log in as boss');
    assert.equal(await page.$('dialog [data-state=error]'), null);
    await closeDialog();
  },
  async 'a restore begins with what it takes away or opens'() {
    const [fired, open] = [await addUser('fired'), await addUser('eve')];
    await api(`PATCH ${USERS}/patch/${open.id}`, { user: 'any', pass: '' });
    const earlier = await revision();
    for (const { id } of [fired, open]) await api(`DELETE ${USERS}/delete/${id}`);
    await addUser('deputy', 'api');
    const cameras = Array.from({ length: 30 }, (_, at) => [`new${at}`, { title: `New ${at}` }]);
    await api('POST /v3/config/paths/batch', { add: Object.fromEntries(cameras) });
    await go(`config?revision=${earlier}`);
    await press('button', 'Restore');
    const first = await sees('dialog .alert[data-state=error]', 'This removes “New 0”');
    assert.ok(await first.isIntersectingViewport({ threshold: 0.99 }));
    await sees('dialog [data-state=error]', 'Everybody, without a login, may then watch');
    await sees('dialog [data-state=error]', 'deputy may no longer change all settings');
    await sees('dialog [data-state=warning]', 'fired is added');
    await shots('restore');
    await closeDialog();
  },
  async 'the keys of this server are shown, and can be undone'() {
    await addUser('anybody');
    const earlier = await revision();
    await addUser('somebody');
    await go(`config?revision=${earlier}`);
    await sees('.revision');
    await api('PATCH /v3/config/global/patch', { srt: false, hlsAllowOrigins: ['https://example.com'] });
    await sees('[data-key="Changed on this server only"] ins', 'srt: false');
    await shots('own-keys');
    await press('button', 'Restore');
    await sees('dialog .alert', 'does not undo what was changed on this server only: hlsAllowOrigins, srt');
    await closeDialog();
    await press('button', 'Undo');
    await press('dialog .primary', 'Undo');
    await lacks('[data-key="Changed on this server only"]');
    assert.equal((await api('GET /v3/config/global/get')).srt, true);
  },
  async 'a link in the tab leaves the login alone'() {
    await press('.account', 'Log out');
    await press('[name=stay]', '', 'Space');
    await fill({ user: 'owner', secret: 'secret\n' });
    await sees('nav a', 'System');
    await go(linkTo(await share('Myself')).slice(1));
    await sees('header', 'Link valid until');
    await press('.account');
    await sees('nav a', 'System');
    await go('logins');
    await sees('td', 'This browser');
    assert.match(await text('tbody'), /owner/);
  },
});
