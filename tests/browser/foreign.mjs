// Calls the API from a page in headless Chromium in every way a page can, and prints the results as one JSON object.
//
//     node foreign.mjs PAGE API

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import puppeteer from 'puppeteer-core';

const [url, api] = process.argv.slice(2);
const profile = mkdtempSync(join(tmpdir(), 'weft-chromium-'));
const browser = await puppeteer.launch({
  executablePath: process.env.WEFT_CHROMIUM || '/usr/bin/chromium',
  headless: true,
  userDataDir: profile,
  args: [
    '--no-sandbox', '--disable-gpu', '--disable-quic', '--no-first-run', '--disable-background-networking',
    '--disable-component-update', '--disable-sync',
  ],
});
try {
  const page = await browser.newPage();
  await page.goto(url, { waitUntil: 'domcontentloaded' });
  const came = await page.evaluate(async (api) => {
    const password = { Authorization: `Basic ${btoa('admin:admin')}` };
    const add = (name, more) => [`/v3/config/paths/add/${name}`, { method: 'POST', body: '{}', ...more }];
    const ways = {
      read: ['/v3/paths/list', {}],
      // Without `omit`, the browser would ask for a password and wait.
      backup: ['/cluster/backup', { credentials: 'omit' }],
      readWithPassword: ['/v3/paths/list', { headers: password }],
      readWithToken: ['/v3/paths/list', { headers: { Authorization: 'Bearer made-up' } }],
      change: add('plain', {}),
      changeUnread: add('unread', { mode: 'no-cors' }),
      changeWithPassword: add('password', { headers: password }),
      changeWithToken: add('token', { headers: { Authorization: 'Bearer made-up' } }),
    };
    const came = {};
    for (const [name, [path, how]] of Object.entries(ways)) {
      came[name] = await fetch(api + path, how).then((answer) => answer.status, () => 'nothing');
    }
    return came;
  }, api);
  console.log(JSON.stringify(came));
} finally {
  await browser.close().catch(() => {});
  rmSync(profile, { recursive: true, force: true });
}
