// An owner adds two cameras with Chinese titles, on a desktop and on a phone, takes every default, and lets the disk fill up twice.
//
//     node defaults.mjs SETUP_LINK CAMERA_URL DISK_BYTES FOLDER_FOR_SCREENSHOTS

import assert from 'node:assert/strict';
import { DESKTOP, PHONE, openConsole } from './steps.mjs';

const [link, address, diskBytes, folder] = process.argv.slice(2);
const { page, until, sees, lacks, go, shots, press, fill, plays, run } = await openConsole(folder, 'defaults');
const TITLES = ['仓库', '老板办公室'];

const api = async (route) => (await fetch(new URL(`../${route}`, link), { headers: { Authorization: 'Bearer admin:long enough' } })).json();

/** Clicks a button only if it is on the screen without scrolling. */
async function click(selector, text) {
  const button = await sees(selector, text);
  assert.ok(await button.isIntersectingViewport({ threshold: 0.99 }), `${text} is out of view`);
  await button.click();
}

await run({
  async 'create the administrator'() {
    await page.goto(link);
    await fill({ pass: 'long enough', again: 'long enough\n' });
  },
  async 'add the cameras'() {
    for (const [title, size] of [[TITLES[0], DESKTOP], [TITLES[1], PHONE]]) {
      await page.setViewport(size);
      await click('button', 'Add camera');
      await fill({ address });
      await click('dialog .primary', 'Next');
      await sees('dialog strong', 'The camera works');
      await click('dialog .primary', 'Next');
      await fill({ title });
      await sees('dialog p', 'The disk has room for');
      await sees('dialog p', 'the oldest footage of any camera is deleted');
      await click('dialog .primary', 'Add');
      await lacks('dialog');
      await sees('h1', title);
      await click('button', 'Settings');
      await click('dialog button', 'Cancel');
      await go('wall');
    }
  },
  async 'twice the disk comes in'() {
    const received = async () => (await api('v3/paths/list')).items.reduce((sum, path) => sum + path.bytesReceived, 0);
    await go('users');
    while (await received() < 2 * diskBytes) await new Promise((done) => { setTimeout(done, 1000); });
  },
  async 'the last minute plays'() {
    await page.setViewport(DESKTOP);
    for (const { name } of (await api('v3/viewer/paths?cameras=1')).items) {
      const start = new Date(Date.now() - 60000).toISOString();
      const [span] = await api(`console/playback/list?path=${name}&start=${start}`);
      assert.ok(span.duration > 57 && Date.parse(span.start) === Date.parse(start), JSON.stringify(span));
      await go(`path?path=${name}&at=${start}`);
      await until((name) => document.querySelector('.title .soft')?.textContent === name, name);
      await plays(1, 'recording');
    }
  },
  async 'every page has titles'() {
    for (const [address, selector] of Object.entries({ recordings: 'td a', paths: '.tile', sessions: 'main', events: '.events', audit: 'td', overview: 'td a', wall: '.cell' })) {
      await go(address);
      await sees(selector, address === 'sessions' ? 'Sessions' : TITLES[1]);
      if (address === 'recordings') await until(() => document.querySelector('.moments img')?.naturalWidth > 0);
      await shots(address);
    }
  },
});
