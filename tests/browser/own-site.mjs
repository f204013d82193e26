// Serves pages of another origin than Weft's, as an integrator's site does. It also has the scripts of other players.

import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';

const SCRIPTS = new Map([
  ['/hls.js', 'node_modules/hls.js/dist/hls.min.js'],
  ['/shaka.js', 'node_modules/shaka-player/dist/shaka-player.compiled.js'],
  ['/shaka-experimental.js', 'node_modules/shaka-player/dist/shaka-player.experimental.js'],
]);

/** Returns a function that opens a page with some HTML. */
export async function serveOwnSite(page) {
  let html = '';
  const site = createServer((request, response) => {
    const file = SCRIPTS.get(request.url);
    response.end(file ? readFileSync(new URL(file, import.meta.url)) : `<!doctype html>${html}`);
  });
  await new Promise((done) => {
    site.listen(0, '127.0.0.1', done);
  });
  return (content) => {
    html = content;
    return page.goto(`http://127.0.0.1:${site.address().port}/`);
  };
}
