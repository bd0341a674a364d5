// Edits a value of a table in place (see src/pages/cell.rs). Enter saves it, and Escape leaves it as it was.

/** @typedef {(url: string, body: URLSearchParams) => Promise<Document>} Post */

/**
 * @param {HTMLElement} cell
 * @param {string} text
 * @param {Post} post
 */
async function save(cell, text, post) {
    const [row, table] = [cell.closest("tr"), cell.closest("table")];
    if (!row || !table) return;
    const { column = "", was = "" } = cell.dataset;
    const fields = { table: table.dataset.table ?? "", key: row.dataset.key ?? "", column, was, text };
    const html = await post(table.dataset.url ?? "", new URLSearchParams(fields));
    const saved = html.getElementById("saved");
    if (!saved) throw new Error(html.querySelector("#main .notice")?.textContent ?? "The value was not saved.");
    // The column may be a part of the row's key.
    row.dataset.key = saved.dataset.key;
    const link = row.querySelector(".action a");
    if (link instanceof HTMLAnchorElement) {
        const query = new URLSearchParams(link.search);
        query.set("key", saved.dataset.key ?? "");
        link.search = query.toString();
    }
    cell.replaceWith(...saved.children);
}

/**
 * @param {HTMLElement} cell
 * @param {Post} post
 * @param {(message: string) => void} showFailure
 */
export function editCell(cell, post, showFailure) {
    if (cell.querySelector("textarea")) return;
    const { text = "", column = "" } = cell.dataset;
    const shown = [...cell.childNodes];
    const field = Object.assign(document.createElement("textarea"), { value: text, rows: 1, spellcheck: false });
    field.ariaLabel = `Value of ${column}`;
    field.addEventListener("keydown", async (event) => {
        const saves = event.key === "Enter" && !event.shiftKey && !event.isComposing;
        if (field.readOnly || !(saves || event.key === "Escape")) return;
        event.preventDefault();
        showFailure("");
        if (!saves || field.value === text) return cell.replaceChildren(...shown);
        field.readOnly = true;
        await save(cell, field.value, post).catch((error) => showFailure(error.message));
        field.readOnly = false;
    });
    cell.replaceChildren(field);
    field.focus();
    field.select();
}
