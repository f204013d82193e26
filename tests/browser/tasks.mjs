// Does an owner's less frequent tasks on a lone node, which has the paths of truth.mjs.
//
//     node tasks.mjs CONSOLE_URL FOLDER_FOR_SCREENSHOTS CAMERA_URL

import assert from 'node:assert/strict';
import { openConsole } from './steps.mjs';

const [url, folder, camera] = process.argv.slice(2);
const { page, until, sees, lacks, go, shots, press, fill, plays, confirm, run } = await openConsole(folder, 'tasks');
const NOTE = '<b>Broken window';

await run({
  async 'a proxy with its own login is named'() {
    await page.goto(url);
    await sees('#login');
    await page.evaluate(() => { window.fetch = async () => new Response('<html>401 Authorization Required', { status: 401 }); });
    await fill({ user: 'owner', secret: 'secret\n' });
    await sees('#refusal', 'A proxy in front of Weft');
    await page.reload();
    await fill({ user: 'owner', secret: 'secret\n' });
  },
  async 'a web address suggests ONVIF'() {
    await press('button', 'Add camera');
    await fill({ title: 'Till', address: `${url}\n` });
    await sees('dialog .review p', 'to use ONVIF');
    await press('dialog button', 'Back');
  },
  async 'add a camera with a sub stream'() {
    await fill({ address: camera, user: 'cam', password: 'right', sub: `${camera}?small\n` });
    await confirm('Add');
    await sees('h1', 'Till');
    await go('wall');
    await sees('[data-key=till] [small-rendition=sub]');
    await plays(2);
    await sees('.title', '3 cameras');
  },
  async 'its name can be used again after a rename'() {
    const rename = async (from, to) => {
      await go(`path?path=${from}`);
      await sees('.title .soft', from);
      await press('button', 'Rename');
      await fill({ name: `${to}\n` });
      await confirm('Rename');
    };
    await rename('till', 'counter');
    await go('wall');
    await press('button', 'Add camera');
    await fill({ name: 'till', address: camera, user: 'cam', password: 'right', sub: `${camera}?small\n` });
    await confirm('Add');
    await press('button', 'Remove');
    await sees('dialog p', 'till-sub-2 is removed too');
    await confirm('Remove');
    await rename('counter', 'till');
  },
  async 'a new password is reviewed in words'() {
    await go('path?path=till');
    await press('button', 'Settings');
    await fill({ password: 'other\n' });
    await sees('dialog ins', 'till-sub.source: a password or another secret changes');
    await press('dialog button', 'Cancel');
    await press('button', 'Remove');
    await sees('dialog p', 'till-sub is removed too');
    await confirm('Remove');
  },
  async 'a protected clip is found again'() {
    await go('path?path=door');
    await sees('.kept', 'Footage is kept for 30 days.');
    await press('.tl-save');
    await fill({ note: `${NOTE}\n` });
    await sees('.tl-protected i');
    await shots('protected');
    await go('recordings');
    await sees('td a', NOTE);
    await until(() => /hour|day|year/.test(document.querySelector('[data-key=door] [data-title="Disk allows"]').textContent));
    await shots('protected-list');
    await press('td a', NOTE);
    await plays(1, 'recording');
  },
  async 'a replay has full screen'() {
    await page.click('weft-player >>> .full-screen');
    await until(() => document.fullscreenElement);
    await page.evaluate(() => document.exitFullscreen());
  },
  async 'a renamed camera keeps its place and its past'() {
    await press('button', 'Rename');
    await fill({ name: 'entrance\n' });
    await confirm('Rename');
    await sees('.kept a', 'door');
    await go('wall?paths=door,gone');
    await sees('.cell:only-child', 'entrance');
    await sees('.alert', 'Removed, or not sending: gone.');
    await go('recordings');
    await sees('[data-key=door]', 'Earlier footage of entrance');
    await press('button', 'Unprotect');
    await press('dialog .primary', 'Unprotect');
    await lacks('dialog, [data-key="Protected footage"]');
  },
  async 'an administrator watches, and needs a real password'() {
    await go('users');
    await press('button', 'Add user');
    await press('[value="api "]', '', 'Space');
    await fill({ user: 'deputy', pass: '1' });
    await sees('[name=pass]:invalid');
    await fill({ pass: 'long enough\n' });
    await sees('dialog p', 'deputy may watch all paths');
    await confirm('Add');
    await go('config');
    await sees('.revision', 'Add user deputy');
    await sees('ins:only-child', 'user deputy: may watch all paths');
  },
  async 'old addresses work, without cluster terms'() {
    const pages = {
      overview: '.events', paths: '.tile', 'paths?layout=table': 'td', 'path?path=entrance': 'dl', sessions: 'section', events: '.events',
      config: '.revision', recordings: 'td', users: 'td', links: 'section', audit: 'td', wall: '.cell',
    };
    for (const [address, selector] of Object.entries(pages)) {
      await page.goto(`${url}#${address}`);
      await page.reload();
      await sees(`main ${selector}`);
      assert.doesNotMatch(await page.$eval('body', (body) => body.innerText), /\b(nodes?|cluster|leader|quorum|ownership|relay\w*|voter)\b/i, address);
      await shots(address.replace(/\W/g, '-'));
    }
  },
});
