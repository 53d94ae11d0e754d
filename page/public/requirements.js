// Replaces a page that cannot work with the reason: the browser is too old, or a proxy has put the shop under
// a path.
//
// Each page loads this script by a relative address, so that it is also found under such a path. It is first
// in the body, because Chromium never draws a page that was stopped in its head. It must run where the
// modules do not. So it uses only the JavaScript of 2009, and has its own texts in both languages.

(function () {
  var TEXTS = {
    en: {
      old: [
        "This browser is too old for the talk",
        "Open this address in Chrome or Edge 123, Firefox 125, Safari 17.5, or a newer version.",
      ],
      phone: [
        "This browser is too old",
        "To play along, use a phone with iOS 15 or newer, or update your browser.",
      ],
      path: [
        "The shop cannot run under a path",
        "This address begins with the path {0}, but the page looks for its files at /. Give the shop its own host name or port in your proxy, or open the address that the shop has printed.",
      ],
      join: "Are you in the audience? Play along here.",
    },
    es: {
      old: [
        "Este navegador es demasiado antiguo para la charla",
        "Abre esta dirección en Chrome o Edge 123, Firefox 125, Safari 17.5 o una versión más reciente.",
      ],
      phone: [
        "Este navegador es demasiado antiguo",
        "Para participar, usa un teléfono con iOS 15 o posterior, o actualiza tu navegador.",
      ],
      path: [
        "La tienda no funciona bajo una ruta",
        "Esta dirección empieza con la ruta {0}, pero la página busca sus archivos en /. Dale a la tienda su propio nombre de host o puerto en tu proxy, o abre la dirección que mostró la tienda.",
      ],
      join: "¿Estás en el público? Participa aquí.",
    },
  };
  var folder = location.pathname.replace(/[^/]*$/, "");

  /** @returns {"path" | "phone" | "old" | null} */
  function findObstacle() {
    if (folder !== "/") return "path";
    // These are the newest features that the pages cannot do without.
    if (location.pathname === "/buy") return "replaceChildren" in document ? null : "phone";
    return window.CSS && CSS.supports("color", "light-dark(red, red)") && "Segmenter" in Intl ? null : "old";
  }

  /** @type {(tag: string, words: string) => HTMLElement} */
  function add(tag, words) {
    var element = document.body.appendChild(document.createElement(tag));
    element.textContent = words;
    return element;
  }

  var obstacle = findObstacle();
  if (!obstacle) return;
  // The rest of the page must not run: it would use the presenter's link, which works only once.
  if (window.stop) window.stop();

  var chosen = /[?&]lang=(\w+)/.exec(location.search);
  /** @type {"en" | "es"} */
  var language = /^es/.test(chosen ? chosen[1] : navigator.language) ? "es" : "en";
  document.documentElement.lang = language;
  for (var at = 0; at < document.styleSheets.length; at++) document.styleSheets[at].disabled = true;
  document.body = document.createElement("body");
  document.body.style.cssText =
    "max-width: 32em; margin: 12vh auto; padding: 0 1em; background: #f6f3ed; color: #1b1a21; font: 22px/1.35 Arial, sans-serif";
  add("h1", TEXTS[language][obstacle][0]);
  add("p", TEXTS[language][obstacle][1].replace("{0}", folder));
  if (obstacle === "old") add("a", TEXTS[language].join).setAttribute("href", "/buy" + location.search);
})();
