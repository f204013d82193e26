// Sets a new node up as the owner of two cameras does, and then uses it as an employee. No step needs a terminal.
//
//     node owner.mjs SETUP_LINK CAMERA_SERVER_URL FOLDER_FOR_DOWNLOADS FOLDER_FOR_SCREENSHOTS

import assert from 'node:assert/strict';
import { readdirSync } from 'node:fs';
import { openConsole } from './steps.mjs';

const [link, cameras, downloads, folder] = process.argv.slice(2);
const { page, until, sees, lacks, go, shots, press, fill, plays, confirm, run } = await openConsole(folder, 'owner');
const HOSTILE = '<img src=x onerror=alert(1)>';
const [ADMIN, GUARD] = ['admin:sécret pass', 'guard:watch & see'];
let [sharedLink, moment] = ['', ''];

const api = (login, method, route, body) => fetch(new URL(`../${route}`, link), {
  method, body: JSON.stringify(body), headers: {
    Authorization: `Basic ${Buffer.from(login).toString('base64')}`,
    ...(method === 'PATCH' && { 'Content-Type': 'application/merge-patch+json' }),
  },
});

async function logIn(login) {
  await press('.account', 'Log out');
  const [user, secret] = login.split(':');
  await fill({ user, secret: `${secret}\n` });
}

await run({
  async 'without an administrator, no camera is added'() {
    await page.goto(new URL('#paths', link).href);
    await press('button', 'Add camera');
    await sees('dialog h2', 'Create the administrator first');
  },
  async 'create the administrator'() {
    await page.goto(link);
    await sees('legend', 'Access without a login');
    await sees('label', 'Watching live, from private networks');
    await shots('setup');
    await fill({ pass: 'sécret pass', again: 'sécret pass\n' });
    await sees('h2', 'Add your first camera');
    await shots('welcome');
  },
  async 'a wrong password shows its cause'() {
    await press('button', 'Add camera');
    await fill({ address: `${cameras}/door`, user: 'cam', password: 'wrong' });
    await shots('add');
    await fill({ name: 'shop/door\n' });
    await sees('dialog [data-state=error]', 'wrong user or password');
  },
  async 'add the first camera'() {
    await press('dialog button', 'Back');
    await fill({ password: 'p@ss/w:rd\n' });
    await until(() => document.querySelector('dialog img')?.naturalWidth > 0);
    await shots('trial');
    await press('dialog .primary', 'Next');
    await sees('dialog p', 'That becomes the default');
    await fill({ keep: '30' });
    await shots('recording');
    await page.keyboard.press('Enter');
    await sees('h1', 'shop/door');
    await plays(1);
    assert.equal((await (await api(ADMIN, 'GET', 'v3/config/path-defaults/get')).json()).recordWhenFull, 'deleteOldest');
  },
  async 'add the second camera'() {
    await page.keyboard.press('0');
    await sees('h1', 'Live');
    await press('button', 'Add camera');
    await fill({ name: 'office', address: `${cameras.replace('://', '://cam:p@ss/w:rd@')}/office\n` });
    await sees('dialog strong', 'The camera works');
    await press('dialog .primary', 'Next');
    await press('[value=never]', '', 'Space');
    await press('dialog .primary', 'Add');
    await sees('.kept', 'not recorded');
    const { plan } = await (await api(ADMIN, 'PATCH', 'v3/config/path-defaults/patch?dryRun=true', { record: true })).json();
    assert.deepEqual(plan.find(({ kind }) => kind === 'defaultOverridden').paths, ['office'], 'Never outlasts the default');
    await go('recordings');
    await press('.unrecorded a', 'office');
  },
  async 'with footage, recording asks about a full disk'() {
    await api(ADMIN, 'PATCH', 'v3/config/path-defaults/patch', { recordWhenFull: null });
    while (!(await (await api(ADMIN, 'GET', 'v3/recordings/status')).json()).paths.some(({ oldest }) => oldest)) await new Promise((done) => { setTimeout(done, 200); });
    await press('button', 'Settings');
    await press('[value=always]', '', 'Space');
    await page.keyboard.press('Enter');
    await sees('[name=whenFull]:invalid:focus');
    await press('[value=deleteOldest]', '', 'Space');
    await shots('settings');
    await page.keyboard.press('Enter');
    await sees('.review p', 'the oldest footage of any camera is deleted');
    await shots('review');
    await confirm('Save');
    await sees('.recording', 'Recording');
  },
  async 'two people edit at once'() {
    await press('button', 'Settings');
    await fill({ keep: '7\n' });
    await sees('dialog .review');
    await api(ADMIN, 'PATCH', 'v3/config/paths/patch/office', { recordDeleteAfter: '90d' });
    await press('dialog .primary', 'Save');
    await sees('dialog [role=alert]', 'Somebody else has changed this');
    await page.keyboard.press('Escape');
    await lacks('dialog');
    await press('button', 'Settings');
    await fill({ keep: '60\n' });
    await press('.review summary');
    await sees('dialog del', '90d');
    await api(ADMIN, 'PATCH', 'v3/config/paths/patch/shop/door', { maxReaders: 50 });
    await confirm('Save');
  },
  async 'add, switch off and remove a forward'() {
    const forwards = async () => (await (await api(ADMIN, 'GET', 'v3/config/paths/get/office?secrets=true')).json()).forward;
    const dest = `rtmp://${new URL(cameras).host}/live#secret-key`;
    await press('button', 'Forwards');
    await fill({ dest: `${dest}\n` });
    await confirm('Save');
    for (const [box, expected] of [['on0', [[dest, true]]], ['remove0', []]]) {
      await press('button', 'Forwards');
      await press(`[name=${box}]`, '', 'Space');
      await page.keyboard.press('Enter');
      await sees('dialog .review');
      assert.doesNotMatch(await page.$eval('dialog', (dialog) => dialog.innerHTML), /secret-key/);
      await confirm('Save');
      assert.deepEqual((await forwards()).map((one) => [one.dest, one.disabled]), expected);
    }
  },
  async 'add a user for one camera'() {
    await go('users');
    await press('button', 'Add user');
    await fill({ user: 'guard', pass: 'watch & see' });
    for (const column of ['Live', 'Recordings']) await press(`[aria-label="${column}: shop/door"]`, '', 'Space');
    await shots('user');
    await page.keyboard.press('Enter');
    await sees('dialog p', 'guard may watch shop/door; play back shop/door');
    await confirm('Add');
    await api(ADMIN, 'POST', 'v3/config/internal-users/add', { user: HOSTILE, pass: 'x', permissions: [{ action: 'read', path: 'office' }] });
    await sees('td', HOSTILE);
    assert.equal(await page.$('main img'), null);
    await shots('users');
  },
  async 'removing oneself warns'() {
    await press('[aria-label="Remove admin"]');
    await sees('dialog [data-state=error]', 'You lose your own access');
    await page.keyboard.press('Escape');
    await lacks('dialog');
  },
  async 'renaming carries permissions over'() {
    await go('path?path=office');
    await press('button', 'Rename');
    await fill({ name: 'back-office\n' });
    await sees('dialog p', 'its permissions follow');
    await confirm('Rename');
    await sees('h1', 'back-office');
    await plays(1);
    assert.deepEqual((await (await api(`${HOSTILE}:x`, 'GET', 'v3/viewer/paths')).json()).items.map(({ name }) => name), ['back-office']);
  },
  async 'the employee sees one camera'() {
    await logIn(GUARD);
    await sees('.alert', 'no such camera');
    await go('overview');
    await sees('.cell .recording', 'Recording');
    await plays(1, 'websocket');
    assert.deepEqual(await page.$$eval('nav a, .cell strong', (all) => all.map((one) => one.textContent)), ['Live', 'Recordings', 'People', 'shop/door']);
    assert.doesNotMatch(await page.content(), /office/);
  },
  async 'go back'() {
    await press('.cell');
    await plays(1);
    await sees('.tl-band i');
    assert.equal(await page.$('.manage'), null);
    await press('.tl-slider', '', 'ArrowLeft');
    await until(() => document.querySelector('weft-player[data-recording]')?.video?.getVideoPlaybackQuality().totalVideoFrames > 10 && location.hash.includes('at='));
    for (const state of ['paused', 'playing']) {
      await page.keyboard.press('Space');
      await until((state) => document.querySelector('weft-player').state === state, state);
    }
  },
  async 'export a clip'() {
    await (await page.createCDPSession()).send('Browser.setDownloadBehavior', { behavior: 'allow', downloadPath: downloads });
    await press('.tl-save');
    assert.equal(await page.$('.tl-clip .tl-secondary'), null, 'only administrators protect clips');
    await press('.tl-clip .tl-primary');
    await sees('.tl-clip .tl-status', 'is downloaded');
    while (!readdirSync(downloads).some((file) => file.endsWith('.mp4'))) await new Promise((done) => { setTimeout(done, 100); });
    await shots('camera');
  },
  async 'share the moment'() {
    await press('button', 'Share');
    await fill({ note: HOSTILE });
    await shots('share');
    await page.keyboard.press('Enter');
    await sees('dialog p', 'It works until');
    [moment, sharedLink] = await page.$$eval('.copyable input', (all) => all.map((input) => input.value));
    assert.match(moment, /at=20/);
    await page.keyboard.press('Escape');
  },
  async 'the link plays until it is revoked'() {
    const stranger = await (await page.browser().createBrowserContext()).newPage();
    await stranger.goto(sharedLink);
    await stranger.waitForFunction(() => document.querySelector('weft-player[data-recording]')?.video?.getVideoPlaybackQuality().totalVideoFrames > 10, { polling: 50 });
    assert.doesNotMatch(stranger.url(), /token/);
    await go('links');
    await sees('td small', HOSTILE);
    await shots('links');
    await press('button', 'Revoke');
    await press('dialog .primary', 'Revoke');
    await sees('.empty', 'There are none');
    await stranger.waitForFunction(() => /This link has ended.*revoked/.test(document.querySelector('main').textContent), { polling: 50 });
    await stranger.close();
  },
  async 'the employee changes their password'() {
    await go('password');
    await fill({ present: 'guessed', pass: 'a new password', again: 'a new password\n' });
    await sees('[role=alert]', 'present password is wrong');
    await shots('password');
    await fill({ present: 'watch & see\n' });
    await sees('#toast', 'has been changed');
    await go('wall');
    await plays(1);
    assert.equal((await api(GUARD, 'GET', 'v3/viewer/paths')).status, 401);
  },
  async 'a reset link logs its user in'() {
    const { link: reset } = await (await api(ADMIN, 'POST', 'v3/setup/reset', { user: 'guard' })).json();
    await go(reset.split('#')[1]);
    await sees('h1', 'New password for guard');
    await shots('reset');
    await fill({ pass: 'watch & see', again: 'watch & see\n' });
    await plays(1);
  },
  async 'remove a camera and a user'() {
    await logIn(ADMIN);
    await sees('nav a', 'System');
    await go('path?path=back-office');
    await press('button', 'Remove');
    await confirm('Remove');
    await go('users');
    await press('[aria-label^="Remove <img"]');
    await confirm('Remove');
    assert.equal((await api(ADMIN, 'GET', 'v3/config/paths/get/back-office')).status, 404);
  },
  async 'a title gets a path without old footage or permissions'() {
    await api(ADMIN, 'POST', 'v3/config/internal-users/add', { user: 'clerk', pass: 'x', permissions: [{ action: 'read', path: 'camera' }] });
    for (const [title, path] of [['Óffice', 'office-2'], ['收银台', 'camera-2']]) {
      await go('paths');
      await press('button', 'Add camera');
      await press('dialog .primary', 'Next');
      await fill({ title: `${title}\n` });
      await sees('dialog code', path);
      await confirm('Add');
      await sees('h1', title);
    }
    await press('button', 'Settings');
    await fill({ title: `${HOSTILE}\n` });
    await confirm('Save');
    await sees('h1', HOSTILE);
    await go('paths?search=óff');
    await sees('main a', 'Óffice');
  },
  async 'a default can include all cameras'() {
    await go('recordings');
    await sees('[data-key="shop/door"] td', '30 days');
    await press('button', 'Defaults');
    await fill({ keep: '45\n' });
    await sees('dialog [data-state=warning]', 'shop/door');
    await press('dialog button', 'Back');
    await press('[name=include]', '', 'Space');
    await page.keyboard.press('Enter');
    await sees('dialog p', 'follow the default of 45 days');
    await shots('defaults');
    await confirm('Save');
    await sees('[data-key="shop/door"] td', '45 days');
    await api(ADMIN, 'PATCH', 'v3/config/path-defaults/patch', { recordDeleteAfter: '50d' });
    await sees('[data-key="shop/door"] td', '50 days');
  },
  async 'a camera’s page says who may see it, and who did'() {
    await go('path?path=shop/door');
    await sees('[data-key="Who may see it"] tr', 'guardLive, Recordings');
    await press('[data-key="Who saw it"] a', 'All');
    await sees('tr', 'guard127.0.0.1shop/doorHTTPread');
    await page.goBack();
    await (await sees('[data-key="Who saw it"] td')).scrollIntoView();
    await shots('access');
  },
  async 'the audit trail names the employee'() {
    await go('audit?search=guard');
    await sees('td', 'export');
    const acts = await page.$$eval('[data-title=Act]', (all) => all.map((one) => one.textContent));
    assert.deepEqual([...new Set(acts.reverse())], ['change', 'login', 'read', 'playback', 'export', 'link', 'password']);
    await shots('audit');
  },
});
