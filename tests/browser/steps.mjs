// What the scripts that use the console share: finding things by their text, and running named steps.

import assert from 'node:assert/strict';
import { mkdirSync, readFileSync } from 'node:fs';
import { openPage } from './chromium.mjs';

export const [DESKTOP, PHONE] = [{ width: 1366, height: 768 }, { width: 390, height: 844 }];

/** Opens a page. Screenshots go to `FOLDER/NAME-….png`. If AXE_SCRIPT names axe-core's script, it checks the page at each. */
export async function openConsole(folder, name, options) {
  mkdirSync(folder, { recursive: true });
  const page = await openPage(DESKTOP, `${folder}/${name}.png`, options);
  page.setDefaultTimeout(60000);
  const errors = [];
  page.on('pageerror', (error) => errors.push(error.message));
  page.on('console', (message) => /Content Security Policy/.test(message.text()) && errors.push(message.text()));

  const until = (condition, ...values) => page.waitForFunction(condition, { polling: 50 }, ...values);
  const find = (selector, text) => [...document.querySelectorAll(selector)].find((one) => one.checkVisibility() && one.textContent.includes(text));
  const sees = (selector, text = '') => until(find, selector, text);
  const shot = async (suffix) => {
    await page.screenshot({ path: `${folder}/${name}-${suffix}.png` });
    if (!process.env.AXE_SCRIPT || !page.url().includes('/console/')) return;
    await page.evaluate(readFileSync(process.env.AXE_SCRIPT, 'utf8'));
    const { violations } = await page.evaluate(() => window.axe.run({ preload: false }));
    errors.push(...violations.map(({ id, nodes }) => `${suffix}: ${id} at ${nodes.map(({ target }) => target)}`));
  };
  /** Everything is done by keyboard. */
  const press = async (selector, text, key = 'Enter') => (await sees(selector, text)).press(key);
  const lacks = (selector) => until((selector) => !document.querySelector(selector), selector);
  /** Opens More if it hides a field. */
  const unfold = async (name) => (await page.waitForSelector(`[name=${name}]`)).evaluate((field) => field.closest('details')?.toggleAttribute('open', true));
  return {
    page, until, sees, shot, press, lacks, unfold,
    go: (hash) => page.evaluate((hash) => { location.hash = hash; }, hash),

    /** Confirms a form's review. */
    async confirm(verb) {
      await sees('dialog .review');
      await press('dialog .primary', verb);
      await lacks('dialog');
    },

    /** Goes from a new camera's picture to its name, and adds it. */
    async finishCamera(title = '') {
      await sees('dialog legend', 'Step 2');
      await press('dialog .primary', 'Next');
      await (await sees('[name=title]')).type(title);
      await press('dialog .primary', 'Add');
    },

    /** Replaces the text of fields, by their names. */
    async fill(fields) {
      for (const [field, text] of Object.entries(fields)) {
        await unfold(field);
        await (await sees(`input[name=${field}]`)).evaluate((input) => { input.focus(); input.select(); });
        await page.keyboard.press('Backspace');
        await page.keyboard.type(text);
      }
    },

    /** Waits until this many players show new frames. */
    async plays(count, transport = '') {
      await until((count, transport) => [...document.querySelectorAll('weft-player')].filter((player) => player.state === 'playing'
        && player.transport.startsWith(transport) && (player.video.getVideoPlaybackQuality().totalVideoFrames > 5 || (!player.video.videoWidth && player.video.currentTime > 0))).length === count, count, transport);
    },

    /** Takes screenshots on a desktop and, in the dark theme, on a phone, and checks that nothing is wider than that. With axe-core, in both themes. */
    async shots(suffix) {
      await shot(suffix);
      await page.emulateMediaFeatures([{ name: 'prefers-color-scheme', value: 'dark' }]);
      await page.setViewport(PHONE);
      await until(() => [document.documentElement, ...document.querySelectorAll('dialog')].every((one) => one.scrollWidth <= one.clientWidth));
      await shot(`${suffix}-phone`);
      await page.setViewport(DESKTOP);
      if (process.env.AXE_SCRIPT) await shot(`${suffix}-dark`);
      await page.emulateMediaFeatures([]);
      if (!process.env.AXE_SCRIPT) return;
      await page.setViewport(PHONE);
      await shot(`${suffix}-phone-light`);
      await page.setViewport(DESKTOP);
    },

    /** Prints `done: STEP` after each step, and `done: all` at the end. STEP selects steps by a regular expression. */
    async run(steps) {
      try {
        for (const [title, step] of Object.entries(steps).filter(([title]) => title.match(process.env.STEP ?? ''))) {
          const start = Date.now();
          await step();
          console.log(`done: ${title} (${Date.now() - start} ms)`);
        }
        assert.deepEqual(errors, []);
        console.log('done: all');
      } catch (error) {
        await shot('failure');
        const players = () => [...document.querySelectorAll('weft-player')].map((one) => `${one.state} ${one.transport} ${one.message}`);
        console.error(page.url(), error, await page.evaluate(() => document.body.innerText), await page.evaluate(players));
      } finally {
        process.kill(process.pid, 'SIGTERM');
      }
    },
  };
}
