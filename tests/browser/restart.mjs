// A wall screen after a power cut: the browser starts while the server is still down.
//
//     node restart.mjs CONSOLE_URL FOLDER_FOR_SCREENSHOTS PROFILE_FOLDER
//
// Run it with STEP=before, and again with STEP=after.

import assert from 'node:assert/strict';
import { openConsole } from './steps.mjs';

const [url, folder, userDataDir] = process.argv.slice(2);
// Automation turns off the reloading of error pages, which every other Chromium does.
const options = { userDataDir, ignoreDefaultArgs: ['--enable-automation'] };
const { page, sees, press, fill, plays, run } = await openConsole(folder, 'restart', options);

await run({
  async 'before, it logs in'() {
    await page.goto(`${url}#wall`);
    await press('[name=stay]', '', 'Space');
    await fill({ device: 'Reception', user: 'owner', secret: 'secret\n' });
    await plays(1);
  },
  'after, the server is down': () => assert.rejects(page.goto(`${url}#wall`), /CONNECTION_REFUSED/),
  async 'after, it plays without a login'() {
    await plays(1);
    await page.goto(`${url}#logins`);
    await sees('td', 'Reception');
  },
});
