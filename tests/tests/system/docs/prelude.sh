# Runs before the commands from the documentation. `$weft`, `$chaos`, `$ffmpeg` and `$ffprobe` name the programs.
set -eux
shopt -s expand_aliases

# Background jobs are killed by process id when the shell exits, and by the kernel if the shell is killed.
trap 'kill -KILL $(jobs -p) || true; wait' EXIT
alias weft='setpriv --pdeathsig KILL "$weft"'
alias weft-chaos='setpriv --pdeathsig KILL "$chaos"'
alias ffmpeg='setpriv --pdeathsig KILL "$ffmpeg" -v error'

# No load balancer has to notice a drain.
export WEFT_DRAINDELAY=0s

# An HTTP error fails the test.
alias curl='curl --fail --silent --show-error --noproxy "*" --output /dev/null'

# There is no display: playing means decoding a frame.
ffplay() {
  timeout 30 "$ffprobe" -v error -probesize 50000 -read_intervals '%+#5' -show_entries frame=width "$@" | grep '^width=[1-9]'
}

wait_until() {
  local limit=$((SECONDS + 30))
  until eval "$1"; do
    ((SECONDS < limit))
    sleep 0.2
  done
}
