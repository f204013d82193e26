#!/bin/sh
# Creates the folders of recordings.yml for the given nodes, and moves their recordings there. It is safe to run again.
set -eu

fail() {
  echo "$1" >&2
  exit 1
}

[ $# != 0 ] || fail "name the nodes, such as: move-recordings a b c"
for node in "$@"; do
  [ -d "/state/$node" ] || fail "there is no node $node"
  ! nc -w 2 "$node" 8700 </dev/null >/dev/null 2>&1 || fail "$node is running: docker compose stop $node"
  old=/state/$node/recordings
  mkdir -p "/disk/$node"
  if [ -d "$old" ]; then
    cp -a "$old/." "/disk/$node"
    sync -f "/disk/$node"
    find "$old" -mindepth 1 -maxdepth 1 -exec rm -r {} +
  fi
  chown 10554:10554 "/disk/$node"
  chmod 750 "/disk/$node"
  echo "the recordings of $node are on the disk"
done
