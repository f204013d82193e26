// Serves pages of another origin than Weft's, as an integrator's site does. It also has hls.js, as /hls.js.

import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';

const HLS_JS = readFileSync(new URL('node_modules/hls.js/dist/hls.min.js', import.meta.url));

/** Returns a function that opens a page with some HTML. */
export async function serveOwnSite(page) {
  let html = '';
  const site = createServer((request, response) =>
    response.end(request.url === '/hls.js' ? HLS_JS : `<!doctype html>${html}`),
  );
  await new Promise((done) => {
    site.listen(0, '127.0.0.1', done);
  });
  return (content) => {
    html = content;
    return page.goto(`http://127.0.0.1:${site.address().port}/`);
  };
}
