// Runs the package oidc-provider for single_sign_on.py, which passes the settings as JSON.
// Its sign-in page accepts anyone as alice@example.com, who is in the group `vision`.

const { generateKeyPairSync } = require("node:crypto");
const { appendFileSync, readFileSync } = require("node:fs");
const { createServer } = require("node:https");

const settings = JSON.parse(process.argv[2]);
const accountId = "alice@example.com";

async function signIn(provider, request, response) {
  if (request.method === "GET") {
    response.setHeader("Content-Type", "text/html");
    return response.end('<form method="post"><button>Continue as Alice</button></form>');
  }
  const { params } = await provider.interactionDetails(request, response);
  const grant = new provider.Grant({ accountId, clientId: params.client_id });
  grant.addOIDCScope(params.scope);
  await provider.interactionFinished(request, response, { login: { accountId }, consent: { grantId: await grant.save() } });
}

// Only `require` looks in NODE_PATH.
import(require.resolve("oidc-provider")).then(({ default: Provider }) => {
  const provider = new Provider(`https://127.0.0.1:${settings.port}`, {
    clients: settings.clients,
    claims: { email: ["email", "email_verified"], groups: ["groups"], profile: ["groups"] },
    conformIdTokenClaims: false,
    cookies: { keys: ["test"] },
    features: { devInteractions: { enabled: false } },
    findAccount: () => ({ accountId, claims: () => ({ sub: accountId, email: accountId, email_verified: true, groups: ["vision"] }) }),
    issueRefreshToken: () => true,
    jwks: { keys: [generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey.export({ format: "jwk" })] },
    ttl: {
      IdToken: (_context, _token, client) => settings.lifetimes[client.clientId],
      Grant: (_context, grant) => settings.sessions[grant.clientId],
    },
  });
  provider.on("grant.success", ({ body }) => appendFileSync(settings.tokens, `${body.id_token}\n`));
  const serve = provider.callback();
  createServer({ cert: readFileSync(settings.cert), key: readFileSync(settings.key) }, (request, response) =>
    request.url.startsWith("/interaction/") ? signIn(provider, request, response) : serve(request, response),
  ).listen(settings.port, "127.0.0.1");
});
