// Keeps a page of the console current. The server renders everything: this script fetches the page again and applies
// the differences, so that focus, selection and scrolling stay. Every page also works without it.

const patience = 10_000;
const calm = matchMedia("(prefers-reduced-motion: reduce)");
let timer = 0;
let running = new AbortController();

/**
 * Makes the children of an element equal to those of another.
 * @param {Element} have
 * @param {Element} want
 */
function morph(have, want) {
  const wanted = [...want.childNodes];
  wanted.forEach((next, i) => {
    const old = have.childNodes[i];
    if (!old) {
      have.append(next);
    } else if (old.nodeName !== next.nodeName) {
      old.replaceWith(next);
    } else if (old instanceof Element && next instanceof Element) {
      copyAttributes(old, next);
      morph(old, next);
    } else if (old.nodeValue !== next.nodeValue) {
      old.nodeValue = next.nodeValue;
    }
  });
  while (have.childNodes.length > wanted.length) have.lastChild?.remove();
}

/**
 * @param {Element} have
 * @param {Element} want
 */
function copyAttributes(have, want) {
  for (const name of have.getAttributeNames()) {
    if (name !== "open" && !want.hasAttribute(name)) have.removeAttribute(name); // the visitor opens <details>
  }
  for (const { name, value } of want.attributes) {
    if (have.getAttribute(name) !== value) have.setAttribute(name, value);
  }
}

/** Returns where each node of the picture is, relative to its figure. */
function places() {
  return new Map(
    [...document.querySelectorAll(".node[data-node]")].map((node) => {
      const { x, y } = node.getBoundingClientRect();
      const figure = (node.closest(".figure") ?? node).getBoundingClientRect();
      return [node.getAttribute("data-node"), { node, x: x - figure.x, y: y - figure.y }];
    }),
  );
}

/**
 * Shows another version of the page. A node that has changed its place, as a new master does, glides there.
 * @param {Document} page
 */
function show(page) {
  for (const animation of document.getAnimations()) animation.finish();
  const before = places();
  document.title = page.title;
  copyAttributes(document.body, page.body);
  // A span that arrives late moves the rows below it, so the open rows are remembered by their ids.
  const wasOpen = new Map([...document.querySelectorAll(".span")].map((row) => [row.id, row.hasAttribute("open")]));
  morph(document.body, page.body);
  for (const row of document.querySelectorAll(".span")) row.toggleAttribute("open", wasOpen.get(row.id) ?? false);
  if (calm.matches) return;
  for (const [id, { node, x, y }] of places()) {
    const was = before.get(id);
    if (was && Math.hypot(was.x - x, was.y - y) > 40) {
      node.animate({ translate: [`${was.x - x}px ${was.y - y}px`, "0 0"] }, { duration: 400, easing: "ease-in-out" });
    }
  }
}

async function refresh() {
  clearTimeout(timer);
  running.abort();
  running = new AbortController();
  const replaced = running.signal;
  try {
    const response = await fetch(location.href, { signal: AbortSignal.any([replaced, AbortSignal.timeout(patience)]) });
    if (response.redirected) return location.assign(response.url); // the session has ended
    const page = new DOMParser().parseFromString(await response.text(), "text/html");
    if (!page.querySelector(".brand")) throw new Error("a reverse proxy has answered in place of the console");
    show(page);
  } catch {
    if (replaced.aborted) return;
    document.body.classList.add("offline");
    document.querySelector(".lost")?.replaceChildren("The console does not answer. This page is out of date.");
  }
  schedule();
}

function schedule() {
  const every = Number(document.body.getAttribute("data-every"));
  if (every > 0 && !document.hidden) timer = setTimeout(refresh, every);
}

document.addEventListener("visibilitychange", () => {
  if (!document.hidden && document.body.hasAttribute("data-every")) refresh();
});

// A question that the browser has kept for its Back button may have been answered since.
addEventListener("pageshow", ({ persisted }) => {
  if (persisted && document.querySelector("[name=ticket]")) location.reload();
});

// A filter applies while it is typed.
document.addEventListener("input", ({ target }) => {
  if (!(target instanceof HTMLInputElement) || !target.form?.hasAttribute("data-filter")) return;
  const url = new URL(location.href);
  url.searchParams.set(target.name, target.value);
  url.searchParams.delete("page");
  history.replaceState(null, "", url);
  clearTimeout(timer);
  timer = setTimeout(refresh, 120);
});

document.addEventListener("keydown", (event) => {
  const search = document.querySelector("input[type=search]");
  if (event.key === "/" && search instanceof HTMLElement && !(event.target instanceof HTMLInputElement)) {
    event.preventDefault();
    search.focus();
  }
});

schedule();
