// @ts-check
// Puts the `ips` of a user into words.

/** The `ips` of the default user. */
const PRIVATE_NETWORKS = [
  '127.0.0.0/8',
  '10.0.0.0/8',
  '172.16.0.0/12',
  '192.168.0.0/16',
  '100.64.0.0/10',
  '169.254.0.0/16',
  '::1',
  'fe80::/10',
  'fc00::/7',
];

export const hasPrivateNetworks = (/** @type {string[]} */ ips) =>
  PRIVATE_NETWORKS.every((network) => ips.includes(network));

/** Lists addresses, with a name for those of the default user. */
export function networks(/** @type {string[]} */ ips) {
  if (!hasPrivateNetworks(ips)) return ips.join(', ');
  return ['private networks', ...ips.filter((ip) => !PRIVATE_NETWORKS.includes(ip))].join(', ');
}
