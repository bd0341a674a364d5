// Drives Chromium as a user would: by the roles and labels on the page.

import assert from "node:assert/strict";
import path from "node:path";
import { chromium } from "playwright-core";

export const ROOT = "/_orion/console";
export const SCREENSHOTS = process.env.ORION_SCREENSHOTS;
const WIDE = { width: 1280, height: 760 };
const NARROW = { width: 390, height: 760 };

export const browser = await chromium.launch({
    executablePath: process.env.ORION_CHROMIUM,
    args: ["--disable-gpu", "--disable-quic", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"],
});

/** Script errors and violations of the content security policy, from all pages. */
export const pageErrors = [];

/** Opens `url` in a browser profile of its own. */
export async function open(url) {
    const context = await browser.newContext({ viewport: WIDE, ignoreHTTPSErrors: true });
    const page = await context.newPage();
    page.on("pageerror", (error) => pageErrors.push(error.message));
    page.on("console", (line) => /Content.Security.Policy/.test(line.text()) && pageErrors.push(line.text()));
    await page.goto(url);
    return page;
}

export const go = (page, to) => page.goto(new URL(ROOT + to, page.url()).href);
export const sees = (page, text) => page.getByText(text).first().waitFor();
export const heading = (page, name) => page.getByRole("heading", { name, exact: true }).waitFor();
export const press = (page, name) => page.getByRole("button", { name, exact: true }).click();
export const alert = (page) => page.getByRole("alert").textContent();
export const column = (page, number) => page.locator(`td:nth-child(${number})`).allTextContents();

export async function follow(page, name) {
    await page.getByRole("link", { name, exact: true }).click();
    await page.locator("body:not(.loading)").waitFor();
}

/** Runs SQL in the open editor, and returns the text of all cells. */
export async function run(page, sql) {
    await page.getByLabel("SQL").fill(sql);
    await page.keyboard.press("Control+Enter");
    await page.locator(".editor:not(.busy)").waitFor();
    return page.locator("#results td").allTextContents();
}

export async function downloadCsv(page) {
    const [download] = await Promise.all([page.waitForEvent("download"), press(page, "Download CSV")]);
    return Buffer.concat(await (await download.createReadStream()).toArray()).toString();
}

/** Checks that the page fits a phone, and takes its screenshots if they are wanted. */
export async function inspect(page, name) {
    const shoot = async (variant, colorScheme) => {
        if (!SCREENSHOTS) return;
        await page.emulateMedia({ colorScheme });
        await page.screenshot({ path: path.join(SCREENSHOTS, `${name}-${variant}.png`), caret: "initial" });
    };
    await shoot("dark", "dark");
    await shoot("light", "light");
    await page.setViewportSize(NARROW);
    await shoot("narrow", "light");
    const width = await page.locator("html").evaluate((html) => html.scrollWidth);
    await page.setViewportSize(WIDE);
    assert.equal(width, NARROW.width, `${name} is wider than a phone`);
}
