// Draws the diagrams in the colors of the page. The script of mdbook-mermaid expects the theme menu of mdBook 0.4.
const isDark = globalThis.document.documentElement.matches(".ayu, .coal, .navy");
globalThis.mermaid.initialize({ startOnLoad: true, theme: isDark ? "dark" : "default" });
