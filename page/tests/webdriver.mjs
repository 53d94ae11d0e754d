// Controls Debian's Firefox and WebKitGTK with the WebDriver protocol. Playwright can only control its own
// builds of them.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { writeFileSync } from "node:fs";
import { eventually, reservePorts } from "./shop.mjs";

export const BROWSERS = {
  firefox: {
    command: (port) => ["geckodriver", `--port=${port}`, `--websocket-port=${port + 1}`],
    capabilities: {
      "moz:firefoxOptions": { binary: process.env.FIREFOX ?? "/usr/bin/firefox-esr", args: ["-headless"] },
    },
  },
  webkit: {
    command: (port) => ["xvfb-run", `--server-num=${port}`, "WebKitWebDriver", `--port=${port}`],
    capabilities: {},
  },
};

/** Opens a URL in a new browser, which ends with the test `t`. */
export async function openIn(t, name, url, { width, height }) {
  const port = (await reservePorts()) + 1;
  const [program, ...args] = BROWSERS[name].command(port);
  const driver = spawn(program, args, { detached: true, stdio: "ignore" });
  driver.unref();
  process.once("exit", () => driver.pid && driver.exitCode === null && process.kill(-driver.pid));

  let base = `http://127.0.0.1:${port}`;
  async function call(method, path, body) {
    const response = await fetch(base + path, {
      method,
      headers: { "content-type": "application/json" },
      body: JSON.stringify(body),
    });
    const { value } = await response.json();
    assert(response.ok, `${path}: ${value?.error} ${value?.message}`);
    return value;
  }
  await eventually(() => call("GET", "/status"));
  const { sessionId, capabilities } = await call("POST", "/session", {
    capabilities: { alwaysMatch: BROWSERS[name].capabilities },
  });
  base += `/session/${sessionId}`;
  t.after(() => call("DELETE", ""));

  const page = {
    version: capabilities.browserVersion,
    goto: (url) => call("POST", "/url", { url }),
    evaluate: (work, ...args) =>
      call("POST", "/execute/sync", { script: `return (${work})(...arguments)`, args }),
    press: (value) =>
      call("POST", "/actions", {
        actions: [
          { type: "key", id: "keys", actions: ["keyDown", "keyUp"].map((type) => ({ type, value })) },
        ],
      }),
    click: (value) =>
      eventually(async () => {
        const [element] = Object.values(await call("POST", "/element", { using: "css selector", value }));
        await call("POST", `/element/${element}/click`, {});
      }),
    shows: (selector, pattern) =>
      eventually(async () =>
        assert.match(
          await page.evaluate((selector) => {
            const element = document.querySelector(selector);
            return element.closest("[hidden]") ? "" : element.textContent;
          }, selector),
          pattern,
        ),
      ),
    async switchToOtherWindow() {
      const current = await call("GET", "/window");
      await eventually(async () =>
        call("POST", "/window", {
          handle: (await call("GET", "/window/handles")).find((handle) => handle !== current),
        }),
      );
    },
    async save(title) {
      if (!process.env.SCREENSHOTS) return;
      await eventually(async () =>
        assert.equal(await page.evaluate(() => document.getAnimations().length), 0),
      );
      writeFileSync(
        `${process.env.SCREENSHOTS}/${name}-${title}.png`,
        await call("GET", "/screenshot"),
        "base64",
      );
    },
  };
  await call("POST", "/window/rect", { width, height });
  await page.goto(url);
  return page;
}
