// A proxy in front of a shop, as a tunnel or an online editor has one.

import { once } from "node:events";
import { createServer, request } from "node:http";

/**
 * Starts a proxy that ends with the test `t`. Set its `target` to the shop's URL.
 * While it `buffers`, it forwards an answer only when that has ended. `disconnect` closes its connections.
 */
export async function startProxy(t, { host = "localhost", prefix = "", buffers = false }) {
  const proxy = { buffers };
  const server = createServer((asked, answer) => {
    if (!asked.url.startsWith(`${prefix}/`)) return answer.writeHead(404).end();
    const { method, headers } = asked;
    const forwarded = request(
      proxy.target + asked.url.slice(prefix.length),
      { method, headers, agent: false },
      (response) => {
        const held = [];
        answer.writeHead(response.statusCode, response.headers);
        response.on("data", (data) => (proxy.buffers ? held.push(data) : answer.write(data)));
        response.on("end", () => answer.end(Buffer.concat(held))).on("error", () => answer.destroy());
      },
    );
    asked
      .pipe(forwarded)
      .on("error", () => (answer.headersSent ? answer.destroy() : answer.writeHead(502).end()));
    answer.on("close", () => forwarded.destroy());
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  return Object.assign(proxy, {
    url: `http://${host}:${server.address().port}${prefix}`,
    disconnect: () => server.closeAllConnections(),
  });
}
