// Finds English on a page that is shown in Spanish.

import assert from "node:assert/strict";

/** Frequent words of the page and of the server that Spanish does not have. */
const ENGLISH = new RegExp(
  `\\b(${`the is are was not of to with without and this that for from it its in on at by try again seats? sold tickets? buyers?
  locks? key pass fail failed unknown skipped pending replayed round step up down ready running request answer purchases? events? leader
  follower none stock status page create buy results?`
    .split(/\s+/)
    .join("|")})\\b`,
  "i",
);
/** Names from the API and from SQL, which are the same in both languages. */
const NAMES =
  /^[A-Z]{3}$|Last Ticket|cargo run -- lab|select … for update|Idempotency-Key|\bnone\b(?=:|$)|· none|«none»|\S*\/\S*|\b[a-z]+\d*(-[a-z\d]+)*-[a-z]*\d[a-z\d]*\b/g;

/** Checks all texts, also those of hidden views, tooltips and screen readers. */
export async function checkSpanish(page) {
  const texts = await page.evaluate(() => {
    const [all, nodes] = [[document.title], document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT)];
    while (nodes.nextNode()) {
      if (!nodes.currentNode.parentElement.closest("code, .code, noscript, #lab, #locks .name, q[lang=en]")) {
        all.push(nodes.currentNode.data);
      }
    }
    for (const name of ["aria-label", "placeholder", "title"]) {
      for (const element of document.querySelectorAll(`[${name}]:not(code, .status)`)) {
        all.push(element.getAttribute(name));
      }
    }
    return all;
  });
  // Without the accents, "\b" would find a word inside "petición".
  const english = texts.filter((text) =>
    ENGLISH.test(text.replace(NAMES, "").normalize("NFD").replace(/\p{M}/gu, "")),
  );
  assert.deepEqual([...new Set(english)], []);
}
