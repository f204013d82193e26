// Does an owner's less frequent tasks on a lone node, which has the paths of truth.mjs.
//
//     node tasks.mjs CONSOLE_URL FOLDER_FOR_SCREENSHOTS CAMERA_URL

import assert from 'node:assert/strict';
import { openConsole } from './steps.mjs';

const [url, folder, camera] = process.argv.slice(2);
const { page, until, sees, lacks, go, shots, press, fill, plays, confirm, finishCamera, unfold, run } = await openConsole(folder, 'tasks');
const NOTE = '<b>Broken window';

const api = async (route) => (await fetch(new URL(`../${route}`, url), { headers: { Authorization: 'Bearer owner:secret' } })).json();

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
    await fill({ address: `${url}\n` });
    await sees('dialog p', 'to use ONVIF');
    await press('dialog button', 'Back');
  },
  async 'add a camera with a sub stream'() {
    await fill({ address: camera, user: 'cam', password: 'right', sub: `${camera}?small\n` });
    await sees('dialog legend', 'Step 2');
    await press('dialog .primary', 'Next');
    await press('[value=deleteOldest]', '', 'Space');
    assert.equal(await page.$eval('[name=unit]', (unit) => unit.value), 'forever', 'the stated default is kept');
    await fill({ title: 'Till\n' });
    await sees('h1', 'Till');
    await go('wall');
    await sees('[data-key=till] [small-rendition=sub]');
    await plays(2);
    await sees('.title', '3 cameras');
    await go('paths');
    await sees('.tile', 'Till');
    assert.equal(await page.$('[data-key=till-sub]'), null);
    await go('paths?search=till');
    await sees('.tile', 'Till (sub stream)');
  },
  async 'the sub stream follows its camera'() {
    await go('path?path=till');
    await press('button', 'Rename');
    await fill({ title: '停车场', name: 'counter\n' });
    await confirm('Rename');
    await sees('h1', '停车场');
    await press('button', 'Settings');
    await unfold('disabled');
    for (const name of ['noAudio', 'disabled']) await press(`[name=${name}]`, '', 'Space');
    await page.keyboard.press('Enter');
    await confirm('Save');
    const { disabled, readerAudio } = await api('v3/config/paths/get/counter-sub');
    assert.deepEqual([disabled, readerAudio, (await api('v3/config/paths/get/till-sub')).code], [true, 'none', 'notFound']);
  },
  async 'a second camera with that name gets a warning'() {
    await go('wall');
    await press('button', 'Add camera');
    await fill({ address: camera, user: 'cam', password: 'right\n' });
    await finishCamera('停车场');
    await sees('.review .alert', 'Another camera is named');
    await press('dialog button', 'Cancel');
  },
  async 'a new password is reviewed in words'() {
    await go('path?path=counter');
    await press('button', 'Settings');
    await fill({ address: camera.replace('127.0.0.1', 'localhost'), password: 'right\n' });
    await sees('.review p', 'Its sub stream comes from rtsp://localhost:');
    await press('dialog button', 'Back');
    await fill({ address: camera, password: 'other\n' });
    await press('.review summary');
    await sees('dialog ins', 'counter-sub.source: a password or another secret changes');
    await press('dialog button', 'Cancel');
    await press('button', 'Remove');
    await sees('dialog p', 'its sub stream are removed');
    await confirm('Remove');
    assert.equal((await api('v3/config/paths/get/counter-sub')).code, 'notFound');
  },
  async 'a translation survives redraws'() {
    await go('overview');
    const cell = await sees('.chart.inbound strong');
    // This is how Chromium translates.
    await page.evaluate(() => {
      for (const element of document.querySelectorAll('nav a, h2, th')) {
        element.firstChild.replaceWith(Object.assign(document.createElement('font'), { textContent: '译' }));
      }
    });
    await until((cell, old) => cell.textContent !== old, cell, await cell.evaluate((one) => one.textContent));
    assert.match(await page.$$eval('nav a, h2, th', (all) => all.map((one) => one.textContent).join('')), /^译+$/);
    await page.reload();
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
    await sees('.tl-band i');
    await go('wall?paths=door,gone');
    await sees('.cell:only-child', 'entrance');
    await sees('.alert', 'Removed, or not sending: gone.');
    await go('recordings');
    await until(() => /\d\s[kM]B/.test(document.querySelector('tr[data-key=entrance]')?.textContent));
    await lacks('[data-key=door]');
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
    await sees('dialog p', 'deputy may watch all cameras');
    await confirm('Add');
    await go('config');
    await sees('.revision', 'Add user deputy');
    await sees('ins:only-child', 'user deputy: may watch all cameras');
  },
  async 'old addresses work, without cluster terms'() {
    const pages = {
      overview: '.events', paths: '.tile', 'paths?layout=table': 'td', 'path?path=entrance': 'dl', sessions: 'section', events: '.events',
      config: '.revision', recordings: 'td', users: 'td', links: 'section', audit: 'td', password: 'form', wall: '.cell',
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
