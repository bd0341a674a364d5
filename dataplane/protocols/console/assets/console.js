// Fetches the console's pages and submits their forms, because each request needs the session header
// (see src/session.rs). The server renders all HTML, and directs this script with attributes:
//
//   data-live     on <main>: refresh the page while it is visible
//   data-target   on a form: replace only this element with the reply
//   data-errors   on a form without a target: show an error in this element, and keep the fields
//   data-repeat   on that element: the job still runs, so send the same fields again
//   data-csv      on a button: save this file
//   data-more     on that button: post this baton and data-at to data-url, and append the reply to the file
//   data-confirm  on a button: ask this first
//   data-copy     on a button: copy the text of its card
//   data-kind     on a field of a row: the type that it gets with a value
//   data-was      on a cell: a double click edits its value

import { editCell } from "./cells.js";
import { forgetSql, startEditor } from "./editor.js";

const ROOT = "/_orion/console/";
/** The name of the header, and the key in local storage. */
const SESSION = "x-orion-console";
const REFRESH_MS = 2000;
const REPEAT_MS = 500;

/** @typedef {{ response: Response, html: Document }} Reply */

/** Counts navigations, so that a late reply cannot replace a newer page. */
let visits = 0;

/**
 * @param {string} selector
 * @param {ParentNode} within
 * @returns {HTMLElement | null}
 */
function find(selector, within = document) {
    return within.querySelector(selector);
}

/** @param {number} ms */
function sleep(ms) {
    return new Promise((resolve) => setTimeout(resolve, ms));
}

/** @param {string} message An empty message hides the banner. */
function showFailure(message) {
    const banner = find("#failure");
    if (banner) Object.assign(banner, { textContent: message, hidden: !message });
}

/** @param {unknown} error */
function describe(error) {
    return error instanceof Error ? error.message : String(error);
}

/**
 * @param {string} url
 * @param {RequestInit} options
 * @returns {Promise<Reply>}
 */
async function request(url, options = {}) {
    const headers = { [SESSION]: localStorage.getItem(SESSION) ?? "" };
    const response = await fetch(url, { ...options, headers });
    const html = new DOMParser().parseFromString(await response.text(), "text/html");
    if (!response.ok && !find("#page", html)) {
        throw new Error(`HTTP ${response.status} ${html.body.textContent.trim().slice(0, 300)}`);
    }
    return { response, html };
}

/** @param {Document} html */
function showPage(html) {
    const page = find("#page", html);
    if (!page) throw new Error("the reply is not a page of the console");
    document.title = html.title;
    find("#page")?.replaceWith(page);
    showFailure("");
    reveal();
}

function reveal() {
    find("#login")?.removeAttribute("hidden");
    startEditor((url) => fetch(url, { headers: { [SESSION]: localStorage.getItem(SESSION) ?? "" } }));
    for (const link of document.querySelectorAll("[aria-current]")) link.scrollIntoView({ block: "nearest" });
    (find("[autofocus]") ?? find("main"))?.focus({ preventScroll: true });
    scrollTo(0, 0);
}

/**
 * @param {string} url
 * @param {"pushState" | "replaceState"} record
 */
async function visit(url, record = "pushState") {
    const current = ++visits;
    document.body.classList.add("loading");
    try {
        const { response, html } = await request(url);
        if (current !== visits) return;
        if (response.url !== location.href) history[record](null, "", response.url);
        showPage(html);
    } catch (error) {
        if (current === visits) showFailure(`The page cannot be loaded: ${describe(error)}`);
    } finally {
        if (current === visits) document.body.classList.remove("loading");
    }
}

/**
 * Makes `node` equal to `wanted` with few changes, which keeps the focus, selection and scroll positions.
 * @param {ChildNode} node
 * @param {ChildNode} wanted
 */
function patch(node, wanted) {
    if (node.isEqualNode(wanted)) return;
    if (!node.cloneNode().isEqualNode(wanted.cloneNode())) return node.replaceWith(wanted);
    const [old, fresh] = [[...node.childNodes], [...wanted.childNodes]];
    fresh.forEach((child, index) => (old[index] ? patch(old[index], child) : node.appendChild(child)));
    old.slice(fresh.length).forEach((child) => child.remove());
}

async function refresh() {
    const main = find("main[data-live]");
    if (!main || document.hidden) return;
    try {
        const { response, html } = await request(location.href, { signal: AbortSignal.timeout(15_000) });
        if (!main.isConnected) return;
        const wanted = find("#main", html);
        if (!wanted) return showPage(html);
        if (!response.ok) throw new Error(find(".notice", wanted)?.textContent);
        patch(main, wanted);
        showFailure("");
    } catch (error) {
        if (main.isConnected) showFailure(`This page is out of date, and keeps trying: ${describe(error)}`);
    }
}

/** @param {string} session Empty after signing out. */
async function replaceSession(session) {
    forgetSql();
    if (!session) {
        localStorage.removeItem(SESSION);
        return location.assign(`${ROOT}login`);
    }
    localStorage.setItem(SESSION, session);
    await visit(location.pathname === `${ROOT}login` ? ROOT : location.href, "replaceState");
    if (find("#login") && !find("[role=alert]:not([hidden])")) {
        showFailure("The browser did not keep the session. Allow cookies for this site.");
    }
}

/**
 * @param {HTMLFormElement} form
 * @param {URLSearchParams} body
 * @returns {Promise<void>}
 */
async function post(form, body) {
    const { response, html } = await request(form.action, { method: "POST", body });
    const session = response.headers.get(SESSION);
    if (session !== null) return replaceSession(session);
    const target = form.dataset.target;
    const errors = target ?? form.dataset.errors;
    const part = target && !response.redirected ? find(target, html) : null;
    const error = response.ok ? null : find("#main .notice", html);
    if (!form.isConnected) {
        // The user has gone on to another page, and still needs to hear of a failure.
        const failure = find("[role=alert]:not([hidden])", html);
        if (failure) showFailure(failure.textContent);
    } else if (target && part) {
        find(target)?.replaceWith(part);
    } else if (errors && error) {
        find(errors)?.replaceChildren(error);
    } else {
        if (response.redirected) history.pushState(null, "", response.url);
        showPage(html);
    }
    if (part?.hasAttribute("data-repeat")) return sleep(REPEAT_MS).then(() => post(form, body));
}

/** @param {SubmitEvent} event */
async function onSubmit(event) {
    const form = /** @type {HTMLFormElement} */ (event.target);
    event.preventDefault();
    const entries = [...new FormData(form, event.submitter)];
    const fields = new URLSearchParams(entries.map(([name, value]) => [name, String(value)]));
    if (form.method === "get") return visit(`${form.action}?${fields}`);
    const question = event.submitter?.dataset.confirm;
    if (form.classList.contains("busy") || (question && !confirm(question))) return;
    form.classList.add("busy");
    showFailure("");
    if (form.dataset.target) find(form.dataset.target)?.replaceChildren();
    try {
        await post(form, fields);
    } catch (error) {
        showFailure(`The request failed, and may or may not have been applied: ${describe(error)}`);
    } finally {
        form.classList.remove("busy");
    }
}

/**
 * @param {string} url
 * @param {string} baton
 * @param {string} at the moment of a view of the past, or empty
 * @returns {Promise<Blob>}
 */
async function fetchRest(url, baton, at) {
    const headers = { [SESSION]: localStorage.getItem(SESSION) ?? "" };
    const response = await fetch(url, { method: "POST", headers, body: new URLSearchParams({ baton, at }) });
    if (!response.ok) throw new Error("the server no longer has the rows");
    return response.blob();
}

/** @param {HTMLButtonElement} button */
async function download(button) {
    const { csv = "", file = "", more = "", url = "" } = button.dataset;
    const binary = atob(csv);
    /** @type {BlobPart[]} */
    const parts = [new Uint8Array(binary.length).map((_, index) => binary.charCodeAt(index))];
    if (more) {
        button.disabled = true;
        try {
            parts.push(await fetchRest(url, more, button.dataset.at ?? ""));
        } catch (error) {
            return showFailure(`The download failed; run the statement again: ${describe(error)}`);
        }
    }
    const href = URL.createObjectURL(new Blob(parts, { type: "text/csv" }));
    Object.assign(document.createElement("a"), { href, download: file }).click();
    setTimeout(() => URL.revokeObjectURL(href), 60_000);
}

/**
 * Selects the text too, because only a secure page may write to the clipboard.
 * @param {HTMLButtonElement} button
 */
function copy(button) {
    const text = button.closest(".card")?.querySelector("pre");
    if (!text) return;
    getSelection()?.selectAllChildren(text);
    navigator.clipboard?.writeText(text.textContent).catch(() => {});
}

/** @param {MouseEvent} event */
function onClick(event) {
    const control = event.target instanceof Element ? event.target.closest("a, button") : null;
    if (control instanceof HTMLButtonElement) {
        // A fast statement has ended before the second click of a double click, which would run it again.
        if (event.detail > 1) event.preventDefault();
        else if (control.dataset.csv) download(control);
        else if (control.hasAttribute("data-copy")) copy(control);
    }
    // A cell shows one line of a long value until it is clicked.
    if (event.target instanceof Element && getSelection()?.isCollapsed) event.target.closest(".grid td div")?.classList.toggle("open");
    const isModified = event.ctrlKey || event.metaKey || event.shiftKey || event.altKey;
    if (!(control instanceof HTMLAnchorElement) || isModified) return;
    event.preventDefault();
    if (control.hash) find(control.hash)?.focus();
    else visit(control.href);
}

/** @param {MouseEvent} event */
function onDoubleClick({ target }) {
    const cell = target instanceof Element ? target.closest("td[data-was]") : null;
    if (!(cell instanceof HTMLElement)) return;
    editCell(cell, async (url, body) => (await request(url, { method: "POST", body })).html, showFailure);
}

/** @param {KeyboardEvent} event */
function onKey(event) {
    const isShortcut = event.key === "Enter" && (event.ctrlKey || event.metaKey);
    if (!isShortcut || !(event.target instanceof HTMLTextAreaElement)) return;
    event.preventDefault();
    if (!event.repeat) event.target.form?.requestSubmit();
}

/** @param {Event} event */
function onInput({ target }) {
    const select = target instanceof HTMLTextAreaElement && target.dataset.kind ? target.nextElementSibling : null;
    if (select instanceof HTMLSelectElement && ["null", "default"].includes(select.value)) {
        select.value = /** @type {HTMLElement} */ (target).dataset.kind ?? "text";
    }
    const field = target instanceof HTMLSelectElement ? target.previousElementSibling : null;
    if (field instanceof HTMLTextAreaElement && field.dataset.kind) {
        if (["null", "default"].includes(/** @type {HTMLSelectElement} */ (target).value)) field.value = "";
    }
}

/** Moves the token of `login#token=…` from the address into the form. Returns whether there was one. */
function useLinkedToken() {
    // A static token may contain a plus sign, which must not become a space.
    const token = new URLSearchParams(location.hash.slice(1).replaceAll("+", "%2B")).get("token");
    if (token === null) return false;
    history.replaceState(null, "", location.pathname + location.search);
    const input = find("#login input");
    if (!(input instanceof HTMLInputElement)) return false;
    input.value = token;
    reveal();
    if (find("#login[data-trusted]")) input.form?.requestSubmit();
    else find("#linked")?.removeAttribute("hidden");
    return true;
}

async function start() {
    addEventListener("submit", onSubmit);
    addEventListener("click", onClick);
    addEventListener("dblclick", onDoubleClick);
    addEventListener("keydown", onKey);
    addEventListener("input", onInput);
    addEventListener("popstate", () => useLinkedToken() || visit(location.href, "replaceState"));
    // Signing out also clears the other tabs.
    addEventListener("storage", ({ key, newValue }) => key === SESSION && !newValue && location.reload());
    if (!useLinkedToken()) {
        if (find("#login[hidden]") && localStorage.getItem(SESSION)) visit(location.href, "replaceState");
        else reveal();
    }
    for (;;) await sleep(REFRESH_MS).then(refresh);
}

start().catch((error) => showFailure(`The console cannot start: ${describe(error)}`));
