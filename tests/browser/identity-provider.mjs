// An OpenID provider for one client, `weft`. Any password fits, and tokens have the user's roles where Keycloak puts them.

import { generateKeyPairSync } from 'node:crypto';
import { createServer } from 'node:http';
import { text } from 'node:stream/consumers';
import Provider from 'oidc-provider';

/**
 * Starts the provider. `roles` maps each user to a list, and may change: a user who is not in it gets no new token.
 * @param {{ issuer: string, redirect: string, tokenSeconds: number, roles: Map<string, string[]> }} options
 */
export async function startProvider({ issuer, redirect, tokenSeconds, roles }) {
  const key = generateKeyPairSync('rsa', { modulusLength: 2048 }).privateKey.export({ format: 'jwk' });
  const claims = (name) => ({
    sub: name,
    email: `${name}@example.com`,
    email_verified: true,
    realm_access: { roles: roles.get(name) },
  });
  const provider = new Provider(issuer, {
    clients: [
      {
        client_id: 'weft',
        client_secret: 'secret',
        redirect_uris: [redirect],
        grant_types: ['authorization_code', 'refresh_token'],
      },
    ],
    jwks: { keys: [key] },
    cookies: { keys: ['secret'] },
    claims: { openid: ['sub'], email: ['email', 'email_verified'], profile: ['realm_access'] },
    conformIdTokenClaims: false,
    issueRefreshToken: () => true,
    ttl: {
      IdToken: tokenSeconds,
      AccessToken: tokenSeconds,
      RefreshToken: 3600,
      Grant: 3600,
      Session: 3600,
      Interaction: 3600,
    },
    // The built-in pages load fonts from the internet.
    features: { devInteractions: { enabled: false } },
    findAccount: (_, name) => (roles.has(name) ? { accountId: name, claims: () => claims(name) } : undefined),
  });

  async function logIn(request, response) {
    if (request.method !== 'POST') {
      response.setHeader('Content-Type', 'text/html');
      return response.end('<!doctype html><form method="post"><input name="login"></form>');
    }
    const accountId = new URLSearchParams(await text(request)).get('login');
    const grant = new provider.Grant({ accountId, clientId: 'weft' });
    grant.addOIDCScope('openid email profile');
    return provider.interactionFinished(request, response, {
      login: { accountId },
      consent: { grantId: await grant.save() },
    });
  }

  const answer = provider.callback();
  const server = createServer((request, response) =>
    (request.url.startsWith('/interaction/') ? logIn : answer)(request, response),
  );
  const { hostname, port } = new URL(issuer);
  await new Promise((done) => {
    server.listen(Number(port), hostname, done);
  });
  return provider;
}
