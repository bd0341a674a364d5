import { receiveToken, signIn } from "./sign-in.js";

/** @typedef {[id: number, text: string]} Note */

const config = await (await fetch("config.json")).json();
const [problem, signInButton, list] = ["[role=alert]", "#sign-in", "ul"].map(
    (selector) => /** @type {HTMLElement} */ (document.querySelector(selector)),
);
const form = document.forms[0];

/** @param {Error} error */
function report(error) {
    problem.textContent = error.message;
}

const token = await receiveToken(config).catch(report);

/** @param {boolean} isSignedIn */
function showSignedIn(isSignedIn) {
    form.hidden = !isSignedIn;
    signInButton.hidden = isSignedIn;
}

/**
 * @param {string} path
 * @param {object} body
 */
async function post(path, body) {
    const headers = { authorization: `Bearer ${token}`, "content-type": "application/json" };
    const response = await fetch(config.database + path, { method: "POST", headers, body: JSON.stringify(body) });
    if (response.status === 401) showSignedIn(false);
    if (!response.ok) throw new Error((await response.json()).message);
    problem.textContent = "";
    return response;
}

/** @param {Note} note */
function itemOf([id, text]) {
    const item = document.createElement("li");
    const button = Object.assign(document.createElement("button"), { textContent: "Delete" });
    button.onclick = () => post("/procedures/delete_note", { args: { id } }).catch(report);
    item.append(text, button);
    return item;
}

/** Keeps the list current until the stream ends. `EventSource` cannot send a token. */
async function follow() {
    const { body } = await post("/live", { procedure: "my_notes" });
    const reader = /** @type {ReadableStream} */ (body).pipeThrough(new TextDecoderStream()).getReader();
    let rest = "";
    for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
        const lines = (rest + chunk.value).split("\n");
        rest = lines.pop() ?? "";
        for (const line of lines.filter((line) => line.startsWith("data:"))) {
            const { rows, removed = [], added = [] } = JSON.parse(line.slice(5));
            if (rows) list.replaceChildren(...rows.map(itemOf));
            for (const { index } of removed.toReversed()) list.children[index].remove();
            for (const { index, row } of added) list.insertBefore(itemOf(row), list.children[index] ?? null);
        }
    }
}

signInButton.onclick = () => signIn(config).catch(report);
form.onsubmit = (event) => {
    event.preventDefault();
    post("/procedures/add_note", { args: Object.fromEntries(new FormData(form)) }).then(() => form.reset(), report);
};
showSignedIn(Boolean(token));
while (!form.hidden) {
    await follow().catch(report);
    await new Promise((resolve) => setTimeout(resolve, 1000));
}
