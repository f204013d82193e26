// Runs a wall of sixteen tiles through camera outages, node restarts and cuts of 35 s, and prints the page's memory after each.
//
//     unshare --net node endurance.mjs WEFT_BINARY MINUTES FOLDER_FOR_SCREENSHOTS

import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { CONSOLE, startInstallation } from './installation.mjs';
import { openConsole } from './steps.mjs';

const [binary, minutes, folder] = process.argv.slice(2);
const site = await startInstallation(binary, 16);
// DevTools would keep a log of all requests in the page's process, which looks like a leak.
const { page, until, shot, press, fill, plays, run } = await openConsole(folder, 'endurance', { networkEnabled: false });
page.setDefaultTimeout(150000);
const tab = await page.createCDPSession();
const browser = await page.browser().target().createCDPSession();

const cut = () => execFileSync('nft', ['add table inet cut { chain input { type filter hook input priority 0; th dport { 9997, 8189 } drop; th sport { 9997, 8189 } drop; }; }']);

/** Each fault with the number of tiles that it stops, its start and its end. */
const FAULTS = [
  ['camera outage', 4, () => [1, 6, 11, 16].forEach((number) => site.broken.add(number)), () => site.broken.clear()],
  ['node restart', 16, site.killNode, site.startNode],
  ['cut', 16, cut, () => execFileSync('nft', ['delete table inet cut'])],
];

async function memory() {
  await tab.send('HeapProfiler.collectGarbage');
  const { JSHeapUsedSize, Nodes, JSEventListeners } = await page.metrics();
  const renderers = (await browser.send('SystemInfo.getProcessInfo')).processInfo.filter(({ type }) => type === 'renderer');
  const resident = Math.max(...renderers.map(({ id }) => readFileSync(`/proc/${id}/status`, 'utf8').match(/RssAnon:\s*(\d+)/)[1]));
  return `heap ${(JSHeapUsedSize / 1e6).toFixed(1)} MB, renderer ${Math.round(resident / 1000)} MB, ${Nodes} nodes, ${JSEventListeners} listeners`;
}

await run({
  async 'log in'() {
    await page.goto(CONSOLE);
    await press('[name=stay]', '', 'Space');
    await fill({ user: 'owner', secret: 'secret\n' });
    await plays(16, 'websocket');
  },
  async endure() {
    const began = Date.now();
    for (let round = 0; Date.now() - began < minutes * 60000; round += 1) {
      const [name, count, begin, end] = FAULTS[round % FAULTS.length];
      begin();
      await sleep(35000);
      await until((count) => [...document.querySelectorAll('weft-player')].filter((one) => one.shadowRoot.textContent.includes('Picture from')).length === count, count);
      if (round < FAULTS.length) await shot(name.replace(' ', '-'));
      end();
      const ended = Date.now();
      await plays(16, 'websocket');
      const seconds = (Date.now() - ended) / 1000;
      await sleep(70000);
      console.log(`minute ${((Date.now() - began) / 60000).toFixed(1)}, ${name}: back after ${seconds.toFixed(1)} s; ${await memory()}`);
    }
    await plays(16, 'websocket');
  },
});
