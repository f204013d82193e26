// @ts-check
// Launches headless Chromium for a test, with a temporary profile, and closes it when this process is terminated.

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import puppeteer from 'puppeteer-core';

/** Whether the browser is shutting down, in which case pages no longer respond. */
export let ends = false;

/**
 * Opens a page of this size and forwards its console output and errors to stderr. SIGUSR1 takes a screenshot.
 * @param {{ width: number, height: number }} size
 * @param {string} screenshot
 * @param {import('puppeteer-core').LaunchOptions} [options]
 */
export async function openPage(size, screenshot, options) {
  const profile = options?.userDataDir ?? mkdtempSync(join(tmpdir(), 'weft-chromium-'));
  const browser = await puppeteer.launch({
    ...options,
    executablePath: process.env.WEFT_CHROMIUM || '/usr/bin/chromium',
    headless: true,
    // Chromium ends when the pipe closes, even if this process is killed.
    pipe: true,
    userDataDir: profile,
    handleSIGINT: false,
    handleSIGTERM: false,
    acceptInsecureCerts: true,
    args: [
      '--no-sandbox', '--disable-gpu', '--disable-quic', '--no-first-run', '--disable-background-networking',
      '--disable-component-update', '--disable-sync', '--autoplay-policy=no-user-gesture-required', '--mute-audio',
      '--use-fake-device-for-media-stream', '--use-fake-ui-for-media-stream',
      ...(process.env.WEFT_MICROPHONE ? [`--use-file-for-fake-audio-capture=${process.env.WEFT_MICROPHONE}`] : []),
    ],
  });
  const end = async () => {
    ends = true;
    await browser.close().catch(() => {});
    if (!options?.userDataDir) rmSync(profile, { recursive: true, force: true });
    process.exit(0);
  };
  process.on('SIGINT', end);
  process.on('SIGTERM', end);
  const page = await browser.newPage();
  await page.setViewport(size);
  page.on('console', (message) => console.error(`console: ${message.text()}`));
  page.on('pageerror', (error) => console.error(`page error: ${/** @type {Error} */ (error).message}`));
  process.on('SIGUSR1', () => page.screenshot({ path: screenshot }).then(() => console.log('{"screenshot":true}')));
  return page;
}
