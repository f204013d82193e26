// Uses the console as an operator does. It prints `done: STEP` after each step; after some of them the test kills a node.
//
//     node console.mjs URL HOSTILE_TEXT FOLDER_FOR_SCREENSHOTS

import assert from 'node:assert/strict';
import { DESKTOP, openConsole } from './steps.mjs';

const [url, hostile, folder] = process.argv.slice(2);
const { page, until, sees, lacks, go, shot, press, plays, run } = await openConsole(folder, 'console');

/** A busy node may miss the API's 200 ms. The dialog says so, and a person tries again. */
async function confirm(verb) {
  for (let attempt = 0; attempt < 5; attempt += 1) {
    await press('dialog button', verb);
    await lacks('dialog [aria-busy]');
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
    await sees('h1', 'Live');
    await press('nav a', 'System');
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
    await plays(1);
  },
  async 'fall back from WebRTC'() {
    await go('path?path=aac');
    await sees('h1', 'aac');
    await plays(1, 'websocket');
  },
  async move() {
    await go('path?path=door');
    await press('.manage button', 'Move');
    const [target] = await page.$eval('dialog option', (option) => option.text.split(' '));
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
  async 'without its node, it offers the others'() {
    await page.setOfflineMode(true);
    await go('wall');
    assert.equal(await (await sees('#alerts a', 'b')).evaluate(({ hash }) => hash), '#wall');
    const other = await (await sees('#alerts a', 'c')).evaluate(({ href }) => href);
    assert.ok(!other.startsWith(url) && (await fetch(other)).ok, other);
    await page.setOfflineMode(false);
    await go('overview');
    await sees('h1', 'All 3 nodes are up');
  },
  'c is drawn as down': () => sees('.node[title=c][data-state=down]'),
  'the cause is told': () => sees('.events li', 'Node c lost ownership because'),
  'the problem is listed': () => Promise.all([sees('.problems li', 'Node down: c'), sees('header .badge[data-state=error]', 'problem')]),
  'no quorum': () => sees('#alerts', 'Node a has no quorum'),
  'no connection': () => sees('#alerts', 'No connection to node a'),
  async reconnect() {
    await lacks('.stale');
    await press('button', 'Log out');
    await lacks('.node');
  },
};

await run(steps);
