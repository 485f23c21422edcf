// SPDX-License-Identifier: Apache-2.0
// Strings become text nodes here. Nothing on this page is ever parsed as markup.

function fill(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, value);
  element.append(...children);
  return element;
}

export const html = (tag, attributes, ...children) =>
  fill(document.createElement(tag), attributes, children);

export const svg = (tag, attributes, ...children) =>
  fill(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes, children);

// Leaves what has not changed alone, so that selections stay and screen readers keep quiet.
export function show(id, ...children) {
  const element = document.getElementById(id);
  const next = fill(element.cloneNode(), {}, children);
  if (!next.isEqualNode(element)) element.replaceChildren(...next.childNodes);
}

// A card with nothing to say takes no room.
export function card(id, isShown, render) {
  document.getElementById(id).closest("section").hidden = !isShown;
  if (isShown) render(id);
}

// The head and body of a table. A column is [title, item => content, class]. One with a fourth
// element is shown if that holds for some item.
export function rows(all, items) {
  const columns = all.filter(([, , , needs]) => !needs || items.some(needs));
  const head = ([title, , kind = ""]) => html("th", { scope: "col", class: kind }, title);
  const cell = (title, kind, content) =>
    html("td", { "data-label": title, class: content === "–" ? `${kind} none` : kind }, content);
  const row = (item) =>
    html("tr", {}, ...columns.map(([title, content, kind = ""]) => cell(title, kind, content(item))));
  return [
    html("thead", {}, html("tr", {}, ...columns.map(head))),
    html("tbody", {}, ...items.map(row)),
  ];
}
