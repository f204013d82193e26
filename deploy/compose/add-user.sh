#!/bin/sh
# Adds a user with one permission to the cluster, and keeps its random password in /login/password.
#
#     add-user.sh NAME PERMISSION
set -eu
name=$1
permission=$2

# api ROUTE [FLAG…]
api() {
  route=$1
  shift
  # BusyBox ignores no_proxy, and would send the token to a proxy from Docker's settings.
  timeout 10 wget -Y off -q -O - --header "Authorization: Bearer $(cat /state/weft-data/api.token)" "$@" "http://a:9997/$route"
}

add_user() {
  api ready >/dev/null || return
  users=$(api "v3/config/internal-users/list?search=$name") || return
  case $users in *"\"$name\""*) return ;; esac
  user="{\"user\": \"$name\", \"pass\": \"$(cat /login/password)\", \"permissions\": [$permission]}"
  api v3/config/internal-users/add --post-data "$user" >/dev/null
}

[ -s /login/password ] || head -c 32 /dev/urandom | sha256sum | head -c 32 >/login/password
for _ in $(seq 60); do
  error=$(add_user 2>&1) && exit
  sleep 1
done
# Not a failure, which would keep Prometheus from starting just when the cluster is down.
echo "warning: the user $name was not added, so run \`docker compose up\` again when node a is ready: $error" >&2
