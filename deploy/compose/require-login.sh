#!/bin/sh
# Limits the default user `any` to the nodes themselves, unless the ports are published only on loopback. That user admits
# private networks, and Docker Desktop, rootless Docker and Docker's proxy for IPv6 give every client a private address.
#
#     require-login.sh ADDRESS
set -eu
case $1 in 127.* | ::1 | '[::1]') exit ;; esac

default_networks='["127.0.0.0/8","10.0.0.0/8","172.16.0.0/12","192.168.0.0/16","100.64.0.0/10","169.254.0.0/16","::1","fe80::/10","fc00::/7"]'
# Hooks publish and read from the node itself.
local_user='{"user": "any", "ips": ["127.0.0.1", "::1"], "permissions": [{"action": "publish"}, {"action": "read"}, {"action": "playback"}]}'

# api NODE ROUTE [FLAG…]
api() {
  token=$(cat "/state/$1/weft-data/api.token") || return
  url=http://$1:9997/$2
  shift 2
  # BusyBox ignores no_proxy, and would send the token to a proxy from Docker's settings.
  timeout 5 wget -Y off -q -O - --header "Authorization: Bearer $token" "$@" "$url"
}

# Prints the id of the default entry in a list of users.
default_entry() {
  sed 's/{"user":/\n/g' | grep -F "$default_networks" | grep '^"any".*"publish".*"read".*"playback"' |
    sed 's/.*"id":"\([^"]*\)".*/\1/'
}

limit_default_user() {
  users=$(api "$1" 'v3/config/internal-users/list?search=any') || return
  for id in $(printf %s "$users" | default_entry); do
    # A change before the cluster has formed would keep the node from joining it.
    api "$1" ready >/dev/null || return
    api "$1" "v3/config/internal-users/replace/$id" --post-data "$local_user" >/dev/null || return
    echo "the ports are open to the network, so clients need a login: run \`docker compose exec a weft setup\`"
  done
}

deadline=$(($(date +%s) + 60))
while [ "$(date +%s)" -lt $deadline ]; do
  for node in a b c; do
    output=$(limit_default_user $node 2>&1) && echo "$output" && exit
  done
  sleep 0.2
done
echo "error: strangers may get in without a login, so unset WEFT_BIND until the cluster is ready: $output" >&2
exit 1
