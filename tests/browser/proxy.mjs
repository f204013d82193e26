// A reverse proxy that serves the server under a path prefix, as an operator's web server might. Returns a page's proxied URL.

import { createServer, request } from 'node:http';

const BELOW = '/media';

export async function behindProxy(page) {
  const { hostname, port, pathname, search } = new URL(page);
  const proxy = createServer((asked, answer) => {
    if (!asked.url.startsWith(`${BELOW}/`)) {
      answer.writeHead(404).end();
      return;
    }
    const { method, headers } = asked;
    const passed = request({ hostname, port, method, headers, path: asked.url.slice(BELOW.length) }, (said) => {
      answer.writeHead(said.statusCode, said.headers);
      said.pipe(answer);
    });
    passed.on('error', () => answer.destroy());
    asked.pipe(passed);
  });
  await new Promise((done) => { proxy.listen(0, '127.0.0.1', done); });
  return `http://127.0.0.1:${proxy.address().port}${BELOW}${pathname}${search}`;
}
