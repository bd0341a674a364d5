// OpenID Connect's authorization code flow with PKCE. A library such as oidc-client-ts also renews the token.

/** @typedef {{issuer: string, clientId: string}} Provider */

const page = location.origin + location.pathname;

/** @param {Uint8Array} bytes */
const base64url = (bytes) =>
    btoa(String.fromCharCode(...bytes)).replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");

/** @param {Provider} provider */
async function endpoints({ issuer }) {
    return (await fetch(`${issuer.replace(/\/$/, "")}/.well-known/openid-configuration`)).json();
}

/**
 * Sends the user to the provider, which returns to this page.
 * @param {Provider} provider
 */
export async function signIn(provider) {
    const [state, verifier] = [16, 32].map((length) => base64url(crypto.getRandomValues(new Uint8Array(length))));
    sessionStorage.setItem(`verifier ${state}`, verifier);
    const challenge = await crypto.subtle.digest("SHA-256", new TextEncoder().encode(verifier));
    const query = new URLSearchParams({
        response_type: "code",
        scope: "openid",
        client_id: provider.clientId,
        redirect_uri: page,
        state,
        code_challenge: base64url(new Uint8Array(challenge)),
        code_challenge_method: "S256",
    });
    location.assign(`${(await endpoints(provider)).authorization_endpoint}?${query}`);
}

/**
 * Returns the user's ID token, if the provider has just returned to this page.
 * @param {Provider} provider
 * @returns {Promise<string | undefined>}
 */
export async function receiveToken(provider) {
    const query = new URLSearchParams(location.search);
    const key = `verifier ${query.get("state")}`;
    const verifier = sessionStorage.getItem(key);
    if (!verifier) return undefined;
    sessionStorage.removeItem(key);
    history.replaceState(null, "", page);
    const body = new URLSearchParams({
        grant_type: "authorization_code",
        code: query.get("code") ?? "",
        client_id: provider.clientId,
        redirect_uri: page,
        code_verifier: verifier,
    });
    const reply = await (await fetch((await endpoints(provider)).token_endpoint, { method: "POST", body })).json();
    if (!reply.id_token) throw new Error(`The sign-in has failed: ${query.get("error") ?? reply.error}`);
    return reply.id_token;
}
