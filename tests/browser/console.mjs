// Uses the console as an operator does. It prints `done: STEP` after each step; after some of them the test kills a node.
//
//     node console.mjs URL HOSTILE_TEXT FOLDER_FOR_SCREENSHOTS

import assert from 'node:assert/strict';
import { mkdirSync } from 'node:fs';
import { openPage } from './chromium.mjs';

const [url, hostile, folder] = process.argv.slice(2);
const DESKTOP = { width: 1280, height: 800 };
const PATIENCE = 60000;
mkdirSync(folder, { recursive: true });
const page = await openPage(DESKTOP, `${folder}/console.png`);
page.setDefaultTimeout(PATIENCE);
const errors = [];
page.on('pageerror', (error) => errors.push(error.message));
page.on('console', (message) => /Content Security Policy/.test(message.text()) && errors.push(message.text()));

const until = (condition, ...values) => page.waitForFunction(condition, { polling: 50 }, ...values);
const find = (selector, text) => [...document.querySelectorAll(selector)].find((one) => one.checkVisibility() && one.textContent.includes(text));
const sees = (selector, text = '') => until(find, selector, text);
const lacks = (selector) => until((selector) => !document.querySelector(selector), selector);
const go = (hash) => page.evaluate((hash) => { location.hash = hash; }, hash);
const shot = (name) => page.screenshot({ path: `${folder}/console-${name}.png` });

/** Everything is done by keyboard. */
const press = async (selector, text) => (await sees(selector, text)).press('Enter');

/** A busy node may miss the API's 200 ms. The dialog says so, and a person tries again. */
async function confirm(verb) {
  for (let attempt = 0; attempt < 5; attempt += 1) {
    await press('dialog button', verb);
    await lacks('dialog :disabled');
    if (!await page.$('dialog[open]')) break;
  }
  await page.keyboard.press('Escape');
  await lacks('dialog');
}

async function search(text) {
  await (await sees('main')).press('/');
  await page.keyboard.type(text);
}

async function assertOnlyText(selector) {
  await sees(selector, hostile);
  assert.equal(await page.$('main img'), null);
}

async function plays(protocol) {
  await sees('[aria-pressed=true]', protocol);
  const frame = await (await sees('iframe')).contentFrame();
  await frame.waitForFunction(() => document.body?.dataset.cause === '', { polling: 100, timeout: PATIENCE });
}

const steps = {
  async 'log in'() {
    await page.setExtraHTTPHeaders({ Via: '1.1 proxy' });
    await page.goto(url);
    await sees('#login');
    await page.keyboard.type('admin');
    await page.keyboard.press('Tab');
    await page.keyboard.type('wrong\n');
    await sees('#refusal', 'Authentication failed');
    await page.keyboard.type('sécret\n');
    await sees('h1', 'All 3 nodes are up');
    await page.setExtraHTTPHeaders({});
  },
  async drawing() {
    await Promise.all([sees('.zone', 'west'), sees('.node', 'leader'), sees('.label[title$="to b"][data-state=relay]', 'loss'), sees('.chart.inbound', 'kbit/s')]);
    await shot('light');
    await press('.theme');
    await shot('dark');
    await page.setViewport({ width: 360, height: 800 });
    await sees('[data-narrow]');
    assert(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), 'the page is wider than a phone');
    await shot('phone');
    await page.setViewport(DESKTOP);
  },
  async 'page through 1,000 paths'() {
    await page.keyboard.press('2');
    await sees('.pager', '1–50 of 1,00');
    await press('button', 'Next');
    await sees('.pager', '51–100');
    assert.equal(await page.$$eval('.tile', (tiles) => tiles.length), 50);
    await press('button', 'Table');
    await until(() => document.querySelectorAll('tbody tr').length === 50);
  },
  async 'search 1,000 paths'() {
    await search('777');
    await sees('tbody tr:only-child', 'many/777');
  },
  async 'hostile text'() {
    await go(`path?path=${encodeURIComponent(hostile)}`);
    await assertOnlyText('h1');
    await go('config?search=img');
    await assertOnlyText('.settings dt');
    await go('events');
    await assertOnlyText('.events li');
    await go('sessions');
    await assertOnlyText('td');
  },
  async kick() {
    await search('rtsp read');
    await press('tr:only-child button', 'Kick');
    await sees('dialog :focus', 'Cancel');
    await confirm('Kick');
    await sees('.empty', 'Nothing matches');
  },
  async play() {
    await go('path?path=stage');
    await press('button', 'Play');
    // Chosen, so that a slow machine does not fall back.
    await press('button', 'WebRTC');
    await plays('WebRTC');
  },
  async 'fall back to HLS'() {
    await go('path?path=aac');
    await press('button', 'Play');
    await plays('HLS');
  },
  async move() {
    await go('path?path=door');
    await press('button', 'Move');
    const [target] = await page.$eval('option', (option) => option.text.split(' '));
    await confirm('Move');
    await sees(`.node[title=${target}]`, 'owner');
    await sees('.events li', 'its source was moved');
  },
  async drain() {
    await go('node?node=b');
    await press('button', 'Drain');
    await confirm('Drain');
    await sees('.events li', 'Node b is draining');
    await press('button', 'End drain');
    await confirm('End drain');
    await sees('.title [data-state=up]');
  },
  async restore() {
    await go('config');
    await press('.revision:nth-of-type(2)');
    await press('button', 'Restore');
    await sees('dialog del', hostile);
    await confirm('Restore');
    await sees('.revision:first-of-type', 'admin');
  },
  async 'all are up'() {
    await go('overview');
    await sees('h1', 'All 3 nodes are up');
  },
  'c is drawn as down': () => sees('.node[title=c][data-state=down]'),
  'the cause is told': () => sees('.events li', 'Node c lost ownership because'),
  'no quorum': () => sees('#alerts', 'Node a has no quorum'),
  'no connection': () => sees('#alerts', 'No connection to node a'),
  async reconnect() {
    await lacks('.stale');
    await press('button', 'Log out');
    await lacks('.node');
    assert.deepEqual(errors, []);
  },
};

try {
  for (const [name, step] of Object.entries(steps)) {
    const start = Date.now();
    await step();
    console.log(`done: ${name} (${Date.now() - start} ms)`);
  }
} catch (error) {
  console.error(page.url(), error, await page.evaluate(() => document.body.innerText));
} finally {
  process.kill(process.pid, 'SIGTERM');
}
