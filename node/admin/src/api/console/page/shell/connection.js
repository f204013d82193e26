// @ts-check
// Keeps the open view supplied: with the viewer's paths, and for administrators with the cluster's frames.

/** @import { Frame, View, Viewer } from '../types.js' */
import { ApiError, frames, get, hasCredentials, isProxyLogin, takeNewLogin } from './api.js';
import { consolesOf, rememberNodes } from './other-nodes.js';
import { route, toQuery } from './route.js';

/** Milliseconds between attempts to connect, and between two requests for the viewer's paths. */
const [RETRY, LIST_INTERVAL] = [1000, 3000];

/** Milliseconds after which a repeated request for the paths counts as lost. */
const LIST_TIMEOUT = 10000;

/** Zero until the first frame. */
let memberCount = 0;

/** Whether the last frame had several nodes. A lone node's pages leave out all that concerns clusters. */
export const isCluster = () => memberCount > 1;

/** The last response to a request without credentials. @type {Viewer | null} */
let lastViewer = null;

/** Only a navigation lets a proxy send its user to the login again. The new page has no last response, so it cannot loop. */
function reloadIfProxyLoginEnded(/** @type {unknown} */ error) {
  if (isProxyLogin(lastViewer) && error instanceof ApiError && [401, 403].includes(error.status)) location.reload();
  throw error;
}

/** The page's other parameters may have another meaning in `cluster/live`. */
function frameFilters() {
  const { search, path, node, sort, offset } = route().parameters;
  return { search, path, node, sort, offset };
}

const sleep = (/** @type {number} */ milliseconds) => new Promise((done) => { setTimeout(done, milliseconds); });

/**
 * Runs until `signal` aborts it. After a failure it starts over.
 * @param {View} view
 * @param {AbortSignal} signal
 * @param {{ viewer: (viewer: Viewer) => void, frame: (frame: Frame) => void, failure: (error: unknown) => void }} on
 */
export async function follow(view, signal, on) {
  while (!signal.aborted) {
    const attempt = new AbortController();
    const both = AbortSignal.any([signal, attempt.signal]);
    const list = async (limit = both) => {
      const query = toQuery({ ...view.lists?.() ?? { itemsPerPage: 1 }, login: Number(takeNewLogin()) });
      /** @type {Viewer} */
      const viewer = await get(`v3/viewer/paths${query}`, limit).catch(reloadIfProxyLoginEnded);
      both.throwIfAborted();
      lastViewer = hasCredentials() ? null : viewer;
      rememberNodes(viewer.consoles ?? []);
      on.viewer(viewer);
      return viewer;
    };
    const keepListing = async () => {
      for (;;) await sleep(LIST_INTERVAL).then(() => list(AbortSignal.any([both, AbortSignal.timeout(LIST_TIMEOUT)])));
    };
    const keepStreaming = async () => {
      for await (const frame of frames(toQuery({ ...frameFilters(), ...view.wants }), both)) {
        memberCount = frame.status.nodes.length;
        rememberNodes(consolesOf(frame));
        // A view without frames needs only the first.
        if (!view.wants) return;
        on.frame(frame);
      }
    };
    try {
      const { isAdministrator } = await list();
      const streams = isAdministrator && view.wants;
      if (isAdministrator && !streams && !memberCount) keepStreaming().catch(() => {});
      await Promise.race([...(streams ? [keepStreaming()] : []), ...(view.lists || !streams ? [keepListing()] : [])]);
    } catch (error) {
      if (!signal.aborted) on.failure(error);
    }
    attempt.abort();
    await sleep(RETRY);
  }
}
