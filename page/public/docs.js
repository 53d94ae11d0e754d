// @ts-check
// Starts Swagger UI on /docs/.

/** @type {any} Swagger UI is a global without type declarations. */
const swagger = Reflect.get(window, "SwaggerUIBundle");
const ui = swagger({
  url: "/openapi.json",
  dom_id: "#swagger-ui",
  deepLinking: true,
  defaultModelsExpandDepth: 0, // collapses the list of schemas
  tryItOutEnabled: true,
  responseInterceptor: (/** @type {any} */ response) => fillInId(withoutServer(response)),
});

/**
 * Makes "Execute" call the origin of this page. The shop may not know it, for example behind a proxy that
 * replaces `Host`.
 * @template {{ url: string, text: string, ok: boolean }} Response
 * @param {Response} response
 */
function withoutServer(response) {
  if (response.ok && response.url.endsWith("/openapi.json")) {
    response.text = JSON.stringify({ ...JSON.parse(response.text), servers: undefined });
  }
  return response;
}

/**
 * Writes the id of a new purchase or round into the requests that need it. Ids are random, so no example can
 * have one.
 * @param {{ headers: { location?: string } }} response
 */
function fillInId(response) {
  const [, collection, id] = /^(.+)\/(.+)$/.exec(response.headers.location ?? "") ?? [];
  if (!id) return response;
  for (const [path, operations] of ui.specSelectors.specJson().get("paths")) {
    if (!path.startsWith(`${collection}/{id}`)) continue;
    for (const method of operations.keys()) ui.specActions.changeParam([path, method], "id", "path", id);
  }
  return response;
}
