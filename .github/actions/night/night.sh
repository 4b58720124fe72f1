#!/usr/bin/env bash
# One night in a CI job. Only the folder `.rafture-memory` must survive until the next job.
# The variables SYSTEM, PROGRAM, FILE and TIME_BUDGET are the inputs of action.yml.
set -euo pipefail
memory=.rafture-memory
night=$(date -u +%Y%m%dT%H%M%S)
commit=${GITHUB_SHA:-${CI_COMMIT_SHA:-}}
mkdir -p runs "$memory"
cp -R "$memory/." runs

command=(rafture campaign ${FILE:+"$FILE"} ${SYSTEM:+"--system=$SYSTEM"} ${PROGRAM:+"--program=$PROGRAM"})
command+=(${TIME_BUDGET:+"--time-budget=$TIME_BUDGET"} ${commit:+"--label=commit=$commit"} --night "$night")
# As root, every fault is possible. The files belong to the user of the job nevertheless.
if [ "$(id -u)" != 0 ] && sudo -n true 2>/dev/null; then
    command=(sudo env "PATH=$PATH" "${command[@]}")
fi
status=0
"${command[@]}" || status=$?

# A night without a summary leaves the memory as it was.
for folder in runs/*/nights/"$night"; do
    [ -f "$folder/summary.json" ] || continue
    kept=$memory/${folder#runs/}
    rm -rf "${kept%/*}"
    mkdir -p "$kept"
    cp "$folder/night.json" "$folder/summary.json" "$kept"
    cat "$folder/summary.md" >>"${GITHUB_STEP_SUMMARY:-/dev/null}"
done
exit "$status"
