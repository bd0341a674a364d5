// Colours the SQL of the editor. The editor's own text is transparent, and a copy lies behind it.

/** LIMIT: a longer script has no colours, because each key would take too long. */
const CHARACTERS_MAX = 50_000;

export const KEYWORDS = new Set(
    `ABORT ADD AFTER ALL ALTER ANALYZE AND AS ASC AUTOINCREMENT BEFORE BEGIN BETWEEN BLOB BY CASCADE CASE CAST CHECK
    COLLATE COLUMN COMMIT CONCURRENT CONFLICT CONSTRAINT CREATE CROSS DEFAULT DEFERRED DELETE DESC DISTINCT DO DROP ELSE
    END ESCAPE EXCEPT EXISTS EXPLAIN FALSE FILTER FOREIGN FROM FULL GLOB GROUP HAVING IF IGNORE IMMEDIATE IN INDEX INNER
    INSERT INSTEAD INTEGER INTERSECT INTO IS JOIN KEY LEFT LIKE LIMIT MATCH NOT NOTHING NULL OFFSET ON OR ORDER OUTER OVER
    PARTITION PLAN PRAGMA PRIMARY QUERY REAL RECURSIVE REFERENCES RELEASE RENAME REPLACE RETURNING RIGHT ROLLBACK
    SAVEPOINT SELECT SET STRICT TABLE TEMP TEXT THEN TO TRANSACTION TRIGGER TRUE UNION UNIQUE UPDATE USING VACUUM VALUES
    VIEW VIRTUAL WHEN WHERE WINDOW WITH WITHOUT`.split(/\s+/),
);

const TOKEN = new RegExp(
    [
        String.raw`(?<comment>--.*|/\*[^]*?(?:\*/|$))`,
        String.raw`(?<string>'[^']*'?)`,
        String.raw`"[^"]*"?|\x60[^\x60]*\x60?|\[[^\]]*\]?`,
        String.raw`(?<number>\d[\w.]*)`,
        String.raw`(?<word>[\p{L}_][\p{L}\d_$]*)`,
    ].join("|"),
    "gu",
);

/**
 * @param {string} sql
 * @returns {(string | HTMLElement)[]}
 */
function coloured(sql) {
    const parts = [];
    let end = 0;
    for (const { 0: text, index, groups = {} } of sql.matchAll(TOKEN)) {
        const kind = ["comment", "string", "number"].find((name) => groups[name]);
        const className = kind ?? (KEYWORDS.has(text.toUpperCase()) ? "keyword" : null);
        if (!className) continue;
        parts.push(sql.slice(end, index), Object.assign(document.createElement("span"), { className: `sql-${className}`, textContent: text }));
        end = index + text.length;
    }
    // A last empty line needs a character, or the copy would be shorter than the editor.
    return [...parts, `${sql.slice(end)}\n`];
}

/**
 * @param {HTMLTextAreaElement} editor
 * @param {HTMLElement} copy
 */
export function highlight(editor, copy) {
    const follow = () => {
        Object.assign(copy.style, { width: `${editor.clientWidth}px`, height: `${editor.clientHeight}px` });
        copy.scrollTop = editor.scrollTop;
    };
    const paint = () => {
        const isColoured = editor.classList.toggle("coloured", editor.value.length <= CHARACTERS_MAX);
        copy.replaceChildren(...(isColoured ? coloured(editor.value) : []));
        follow();
    };
    editor.addEventListener("input", paint);
    editor.addEventListener("scroll", follow);
    new ResizeObserver(follow).observe(editor);
    paint();
}
