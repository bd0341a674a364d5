// The SQL editor: keeps its text and its history in the browser, and completes keywords and the names of
// tables and columns.
//
// SQL can hold private data, so signing in or out removes all that is kept.

import { KEYWORDS, highlight } from "./highlight.js";

const KEPT = "orion-sql:";
const HISTORY_MAX = 50;
const COMPLETIONS_MAX = 8;
const BEFORE_TABLE = /\b(from|join|into|update|table)\s+$/i;

/** @typedef {{ table: string, column: string | null }} Name */
/** @typedef {(url: string) => Promise<Response>} Get */

export function forgetSql() {
    for (const key of Object.keys(localStorage)) if (key.startsWith(KEPT)) localStorage.removeItem(key);
}

/**
 * A script may be too large for the browser's storage, and must run all the same.
 * @param {string} key
 * @param {string} value
 */
function keep(key, value) {
    try {
        localStorage.setItem(KEPT + key, value);
    } catch {
        localStorage.removeItem(KEPT + key);
    }
}

/**
 * @param {HTMLTextAreaElement} editor
 * @param {HTMLSelectElement} select
 */
function keepHistory(editor, select) {
    const key = `history:${location.pathname}`;
    const read = () => /** @type {string[]} */ (JSON.parse(localStorage.getItem(KEPT + key) ?? "[]"));
    const show = () => {
        const options = read().map((sql) => new Option(sql.replace(/\s+/g, " ").slice(0, 80), sql));
        select.replaceChildren(new Option("History", ""), ...options);
        select.disabled = options.length === 0;
    };
    editor.form?.addEventListener("submit", () => {
        const all = new Set([editor.value, ...read()].filter((sql) => sql.trim() && sql.length < 20_000));
        keep(key, JSON.stringify([...all].slice(0, HISTORY_MAX)));
        show();
    });
    select.addEventListener("change", () => {
        editor.select();
        replace(editor, select.value);
        select.value = "";
    });
    show();
}

/**
 * Replaces the selection in a way that the user can undo.
 * @param {HTMLTextAreaElement} editor
 * @param {string} text
 */
function replace(editor, text) {
    editor.focus();
    if (!document.execCommand("insertText", false, text)) editor.setRangeText(text, editor.selectionStart, editor.selectionEnd, "end");
}

/**
 * The names and keywords that fit the end of `before`, each with its SQL. After `table.` these are that table's columns.
 * @param {string} before
 * @param {Name[]} names
 */
function candidates(before, names) {
    const [, owner, word] = /(?:([\p{L}\d_]+)\.)?([\p{L}\d_]*)$/u.exec(before.slice(-200)) ?? ["", "", ""];
    const wantsTable = BEFORE_TABLE.test(before.slice(-200, before.length - word.length));
    const own = names.filter(({ table }) => table.toLowerCase() === owner?.toLowerCase());
    const columns = wantsTable ? [] : (own.length ? own : names).flatMap(({ column }) => column ?? []);
    const all = new Set([...(owner ? [] : names.map(({ table }) => table)), ...columns]);
    const fits = [...all].filter((name) => name !== word && name.toLowerCase().startsWith(word.toLowerCase()));
    const isStart = (/** @type {string} */ keyword) => keyword.length > word.length && keyword.startsWith(word.toUpperCase());
    const keywords = word.length < 2 || owner || wantsTable ? [] : [...KEYWORDS].filter(isStart);
    const texts = [...fits.map((name) => [name, written(name)]), ...keywords.map((keyword) => [keyword, keyword])];
    return { word, fits: word || owner || wantsTable ? texts.slice(0, COMPLETIONS_MAX) : [] };
}

/** @param {string} name */
function written(name) {
    const isPlain = /^[\p{L}_][\p{L}\d_]*$/u.test(name) && !KEYWORDS.has(name.toUpperCase());
    return isPlain ? name : `"${name.replaceAll('"', '""')}"`;
}

/**
 * @param {HTMLTextAreaElement} editor
 * @param {HTMLElement} list
 * @param {Get} get
 */
function complete(editor, list, get) {
    /** @type {Promise<Name[]> | null} */
    let names = null;
    const close = () => (list.hidden = true);
    editor.addEventListener("input", async () => {
        names ??= get(editor.dataset.names ?? "").then((reply) => reply.json()).catch(() => []);
        const known = await names;
        const at = editor.selectionStart;
        const { word, fits } = candidates(editor.value.slice(0, at), known);
        const button = (/** @type {string[]} */ [name, sql]) => {
            const onclick = () => {
                editor.setSelectionRange(at - word.length, at);
                replace(editor, sql);
            };
            return Object.assign(document.createElement("button"), { type: "button", textContent: name, onclick });
        };
        list.replaceChildren(...fits.map(button));
        list.hidden = fits.length === 0;
    });
    editor.addEventListener("keydown", (event) => {
        if (event.key === "Tab" && !event.shiftKey && !list.hidden) {
            event.preventDefault();
            list.querySelector("button")?.click();
        }
        if (event.key.length > 1) close();
    });
    editor.addEventListener("click", close);
    // The script may change the schema.
    editor.form?.addEventListener("submit", () => (names = null));
}

/**
 * Sets up the editor of the page that has just been shown, if it has one.
 * @param {Get} get
 */
export function startEditor(get) {
    const [editor, select, list, copy] = ["sql", "history", "completions", "colours"].map((id) => document.getElementById(id));
    if (!(editor instanceof HTMLTextAreaElement && select instanceof HTMLSelectElement && list && copy)) return;
    const key = `text:${location.pathname}${location.search}`;
    editor.value = localStorage.getItem(KEPT + key) ?? editor.value;
    editor.addEventListener("input", () => keep(key, editor.value));
    keepHistory(editor, select);
    complete(editor, list, get);
    highlight(editor, copy);
}
