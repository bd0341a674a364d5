import js from "@eslint/js";
import globals from "globals";

const browser = ["dataplane/protocols/console/assets/*.js", "examples/notes/*.js"];

export default [
    js.configs.recommended,
    { ignores: browser, languageOptions: { globals: globals.node } },
    { files: browser, languageOptions: { globals: globals.browser } },
];
