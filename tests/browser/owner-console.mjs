// Opens the console as the administrator `owner`, for scripts whose steps each set up what they need through the API.

import assert from 'node:assert/strict';
import { openConsole } from './steps.mjs';

export async function openAsOwner(url, folder, name) {
  const steps = await openConsole(folder, name);
  const { page, fill, sees, go, lacks } = steps;

  /** Returns the body of a request that must succeed. */
  async function api(request, body) {
    const [method, route] = request.split(' ');
    const headers = { Authorization: 'Bearer owner:secret' };
    const response = await fetch(new URL(`..${route}`, url), { method, headers, body: JSON.stringify(body) });
    assert.ok(response.ok, `${request}: ${response.status} ${response.ok || (await response.text())}`);
    return response.json();
  }

  /** Opens a page in a browser that shares nothing with the owner's. */
  async function visit(address, user) {
    const other = await (await page.browser().createBrowserContext()).newPage();
    await other.goto(new URL(address, url).href);
    if (user) {
      await (await other.waitForSelector('[name=user]', { visible: true })).type(user);
      await other.type('[name=secret]', 'secret\n');
    }
    const has = (text) => document.querySelector('main').textContent.includes(text);
    return Object.assign(other, { says: (text) => other.waitForFunction(has, { polling: 50 }, text) });
  }

  /** The node carries the next change out, but its response never arrives. */
  function loseNextResponse() {
    return page.evaluate(() => {
      const send = window.fetch;
      window.fetch = async (address, options) => {
        const response = await send(address, options);
        if (!options?.method || !/\/v3\//.test(address) || /dryRun|\/try\//.test(address)) return response;
        window.fetch = send;
        throw new TypeError('Failed to fetch');
      };
    });
  }

  async function closeDialog() {
    await page.keyboard.press('Escape');
    await lacks('dialog');
  }

  /** Waits until the page of this camera is drawn. */
  async function openCamera(path, title = path) {
    await go(`path?path=${path}`);
    await sees('h1', title);
  }

  await page.goto(url);
  await fill({ user: 'owner', secret: 'secret\n' });
  await sees('nav a', 'System');
  const revision = async () => (await api('GET /cluster/config')).revision;
  const text = (selector) => page.$$eval(selector, (all) => all.map((one) => one.textContent).join(' '));
  return { ...steps, api, visit, loseNextResponse, closeDialog, openCamera, revision, text };
}
