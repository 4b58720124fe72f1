#!/usr/bin/env bash
# One night in a CI job. Only the folder `.rafture-memory` must survive until the next job.
# The variables SYSTEM, PROGRAM, FILE, TIME_BUDGET, LINE_COVERAGE, CHANGED_SINCE and COVERAGE_SOURCES are the inputs of action.yml.
set -euo pipefail
memory=.rafture-memory
night=$(date -u +%Y%m%dT%H%M%S)
commit=${GITHUB_SHA:-${CI_COMMIT_SHA:-}}
PATH=$PWD/.rafture-program:$PATH
command -v rafture >/dev/null || "$(dirname "$0")/install.sh"
mkdir -p runs "$memory"
cp -R "$memory/." runs
# `actions/setup-go` and the images of Go forbid other versions of Go. A server such as `etcd@3.7.4` may need a newer one than the job has.
[ "$(go env GOTOOLCHAIN 2>/dev/null)" != local ] || export GOTOOLCHAIN=auto

command=(rafture campaign ${FILE:+"$FILE"} ${SYSTEM:+"--system=$SYSTEM"} ${PROGRAM:+"--program=$PROGRAM"})
command+=(${TIME_BUDGET:+"--time-budget=$TIME_BUDGET"} ${commit:+"--label=commit=$commit"} --night "$night")
[ "${LINE_COVERAGE:-}" != true ] || command+=(--coverage)
command+=(${CHANGED_SINCE:+"--changed-since=$CHANGED_SINCE"} ${COVERAGE_SOURCES:+"--sources=$COVERAGE_SOURCES"})
as_root=()
# As root, every fault is possible.
[ "$(id -u)" = 0 ] || ! sudo -n true 2>/dev/null || as_root=(sudo)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
# Even `sudo -E` drops variables such as PYTHONPATH and LD_LIBRARY_PATH. Arguments would show the job's secrets in sudo's log, so a file has them.
(unset "${!SUDO_@}" USER LOGNAME && export -p) >"$work/environment"
# shellcheck disable=SC2016
"${as_root[@]}" bash -c 'echo $$ >"$0/pid"; . "$0/environment" 2>/dev/null; exec "$@"' "$work" "${command[@]}" &
campaign=$!
# A cancelled job signals only this script. The night needs the signal to end its runs, and this script must still store its summary.
# Not every version of sudo passes a signal on.
stop() {
    until [ -s "$work/pid" ] || [ ! -e "/proc/$campaign" ]; do sleep 0.05; done
    "${as_root[@]}" bash -c "kill -TERM $(cat "$work/pid")" 2>/dev/null || true
}
trap stop INT TERM
# A signal ends `wait` early.
while [ -e "/proc/$campaign" ]; do wait "$campaign" || true; done
status=0
wait "$campaign" || status=$?
# A run that was killed has not removed core dumps and passwords from its folder, which is about to be uploaded.
# shellcheck disable=SC2016
"${as_root[@]}" bash -c '. "$0/environment" 2>/dev/null; exec rafture clean' "$work" >/dev/null || true

# A night without a summary leaves the memory as it was.
for folder in runs/*/nights/"$night"; do
    [ -f "$folder/summary.json" ] || continue
    kept=$memory/${folder#runs/}
    rm -rf "${kept%/*}"
    mkdir -p "$kept"
    cp "$folder/night.json" "$folder/summary.json" "$kept"
    counts=${folder%/nights/*}/crash-images.counts
    [ ! -f "$counts" ] || cp "$counts" "$memory/${counts#runs/}"
    cat "$folder/summary.md" >>"${GITHUB_STEP_SUMMARY:-/dev/null}"
done
# rafture gives its runs to the user of the job. But package managers and compilers have run as root too, with that user's folders.
if [ ${#as_root[@]} -gt 0 ]; then
    folders=("${XDG_CACHE_HOME:-$HOME/.cache}" "${GOPATH:-$HOME/go}" "${CARGO_HOME:-$HOME/.cargo}" ${GOCACHE:+"$GOCACHE"} ${GOMODCACHE:+"$GOMODCACHE"})
    folders+=("$HOME"/{.config,.conda,.local,.m2,.mamba,.rustup,micromamba})
    [ ! -O . ] || folders+=(.)
    sudo find -H "${folders[@]}" -xdev -user 0 -cnewer "$work/environment" -exec chown -h "$(id -u):$(id -g)" {} + 2>/dev/null || true
fi
# One path with such a character ends GitHub's upload, and servers name files after their address. Only `data` has files of a server.
find runs -type d -path '*/nodes/*' -name data -prune -print0 | while IFS= read -rd '' data; do
    [ -z "$(find "$data" -name '*[":<>|*?]*' -print -quit)" ] || { tar --sparse -czf "$data.tar.gz" -C "${data%/*}" data && rm -rf "$data"; }
done || true
# CI services limit the size of artifacts. The summary keeps the results of the deleted runs.
# If the night proves nothing, a valid run such as its canary may show why.
if [ "${PRUNE_VALID_RUNS:-}" = true ] && [ "$status" -le 1 ]; then rafture prune --verdict valid >/dev/null || true; fi
exit "$status"
