// Checks that the wall and the player tell the truth, and that a device stays logged in.
//
//     node truth.mjs CONSOLE_URL FOLDER_FOR_SCREENSHOTS
//
// `door` works and has the rendition `small`, `yard` has a wrong password, and `gone` has only footage.

import assert from 'node:assert/strict';
import { openConsole } from './steps.mjs';

const [url, folder] = process.argv.slice(2);
const { page, until, sees, go, shots, press, fill, plays, run } = await openConsole(folder, 'truth');
const texts = (selector) => page.$$eval(selector, (all) => all.map((one) => one.textContent));

await run({
  async 'a stranger learns of the setup link'() {
    await page.goto(url);
    await sees('#login', 'weft setup');
    await shots('login');
  },
  async 'it opens on the wall, with only cameras'() {
    await press('[name=stay]', '', 'Space');
    await fill({ user: 'owner', secret: 'secret\n' });
    await plays(1, 'websocket');
    assert.deepEqual(await texts('header nav a'), ['Live', 'Recordings', 'Cameras', 'People', 'System']);
    assert.deepEqual(await texts('.caption strong'), ['door', 'yard']);
  },
  async 'a tile has its problem'() {
    for (const text of ['No picture since', 'password', 'Not being recorded']) await sees('[data-key=yard]', text);
    await sees('header .badge[data-state=error]', 'problem');
    await shots('wall');
  },
  async 'a camera that has stopped pushing has a time'() {
    const [stopped, back] = await page.evaluate(async () => {
      const { problemNote } = await import('./cameras/cameras.js');
      return [false, true].map((ready) => problemNote({ state: ready ? 'live' : 'waiting', ready, offlineSince: '2020-01-01T10:00:00Z' })?.textContent ?? '');
    });
    assert.match(stopped, /Waiting for its encoderNo picture since .*2020/);
    assert.equal(back, '');
  },
  async 'a pause that nobody asked for ends'() {
    await page.$eval('weft-player', ({ video }) => video.pause());
    await until(() => !document.querySelector('weft-player').video.paused);
    assert.ok(await page.$eval('weft-player', ({ video }) => video.duration === Infinity));
  },
  async 'footage of a removed camera plays'() {
    await go('recordings');
    await sees('[data-key=yard]', 'password');
    await sees('[data-key=gone]', 'Removed');
    await press('[data-key=gone] a');
    await press('.tl-slider', '', 'Home');
    await plays(1, 'recording');
    await sees('.title .badge', 'replay');
    await sees('.tl-live', 'Go live');
    assert.equal(await page.$('.manage'), null);
  },
  async 'a new tab needs no password'() {
    assert.doesNotMatch(await page.evaluate(() => JSON.stringify([localStorage, sessionStorage, document.cookie])), /Basic|secret/);
    await page.evaluate(() => sessionStorage.clear());
    await go('logins');
    await page.reload();
    await sees('td', 'This browser');
    await shots('devices');
    await press('button', 'Revoke');
    await press('dialog .primary', 'Revoke');
    await sees('#refusal', 'no longer logged in');
  },
  async 'logging out ends a login that another tab has saved'() {
    await press('[name=stay]', '', 'Space');
    await fill({ user: 'owner', secret: 'secret\n' });
    await sees('td', 'This browser');
    // This is the state of a tab that was opened earlier.
    await page.evaluate(() => sessionStorage.setItem(`weft-console ${location.pathname}`, `Basic ${btoa('owner:secret')}`));
    await page.reload();
    await press('.account', 'Log out');
    await page.reload();
    await sees('#login');
  },
});
