// Staff watch a wall of chosen cameras, directly and through an HTTPS proxy, until the test kills the node `a`.
//
//     node other-nodes.mjs FOLDER_FOR_SCREENSHOTS FOLDER_OF_CERTIFICATE API_PORT_OF_A API_PORT_OF_B
//
// The nodes have the public names `a.localhost` and `b.localhost`. The node `c` has none.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { request } from 'node:http';
import { createServer } from 'node:https';
import { openConsole } from './steps.mjs';

const [folder, certificates, a, b] = process.argv.slice(2);
const { page, sees, press, fill, run } = await openConsole(folder, 'other-nodes');
const WALL = 'console/#wall?paths=door,yard';

const [key, cert] = ['key', 'crt'].map((extension) => readFileSync(`${certificates}/server.${extension}`));
const proxy = createServer({ key, cert }, (incoming, outgoing) => {
  const { method, headers, url } = incoming;
  const port = headers.host.startsWith('a.') ? a : b;
  const passed = request({ host: '127.0.0.1', port, method, headers, path: url.slice('/weft'.length) }, (response) => {
    response.pipe(outgoing.writeHead(response.statusCode, response.headers));
  });
  incoming.pipe(passed.on('error', () => outgoing.writeHead(502).end()));
}).listen(0, '127.0.0.1');
await once(proxy, 'listening');
const behindProxy = (node) => `https://${node}.localhost:${proxy.address().port}/weft/${WALL}`;
const offered = (tab) => tab.$$eval('#alerts a', (links) => links.map(({ href }) => href));

/** Logs in, and waits until the page has heard of all three nodes. */
async function watch(tab, url) {
  const hasAll = async (response) =>
    response.ok() && response.url().includes('viewer/paths') && (await response.json()).consoles?.length === 3;
  const informed = tab.waitForResponse(hasAll, { timeout: 60000 });
  await tab.setExtraHTTPHeaders({ Via: '1.1 proxy' });
  await tab.goto(url);
  await (await tab.waitForSelector('[name=user]', { visible: true })).type('guard');
  await tab.type('[name=secret]', 'secret\n');
  await informed;
}

const direct = await (await page.browser().createBrowserContext()).newPage();

await run({
  async 'both walls are open'() {
    await watch(direct, `http://127.0.0.1:${a}/${WALL}`);
    await watch(page, behindProxy('a'));
  },
  async 'they offer the other nodes'() {
    await direct.waitForSelector('#alerts a');
    assert.ok((await offered(direct)).includes(`http://127.0.0.1:${b}/${WALL}`));
    await sees('#alerts a');
    assert.deepEqual(await offered(page), [behindProxy('b')]);
    await press('#alerts a');
    await fill({ user: 'guard', secret: 'secret\n' });
    await sees('.cell', 'yard');
  },
});
