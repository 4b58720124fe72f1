# For `.ci/run`: timed steps, and one background job at a time. The caller has `set -e`.
scratch=$(mktemp -d)
finished=target/ci-steps
job= job_name=

# Prints a line now, and again at the end of the log.
note() { echo "ci: $*" | tee -a "$scratch/notes"; }

# Runs a command, and notes how long it took.
step() {
    local began=$SECONDS
    echo "ci: minute $((began / 60)): $*"
    "$@"
    printf 'ci: from minute %2d, %4d s: %s\n' $((began / 60)) $((SECONDS - began)) "$*" >>"$scratch/times"
}

# A step that is left out if it has passed with the same key. The key is the first argument, and stands for the files that it reads.
step_once() {
    if grep -qsxF -- "$*" "$finished"; then
        echo "ci: has passed before: ${*:2}"
        return
    fi
    step "${@:2}"
    mkdir -p "${finished%/*}"
    echo "$*" >>"$finished"
}

forget_steps() { rm -f "$finished"; }

# Starts a step as the background job. It gets a process group, so that its children can be stopped with it.
start() {
    set -m
    step "$@" >"$scratch/job" 2>&1 </dev/null &
    job=$! job_name=$1
    set +m
}

# Waits for the background job, prints its output, and fails if the job has failed.
finish() {
    local code=0
    wait "$job" || code=$?
    job= job_name=
    cat "$scratch/job"
    return "$code"
}

# For `start`: the job gets only the CPU time that the tests leave. Most tests wait for a cluster, which must not wait for a compiler.
# So the job itself must start no cluster. `doctor` starts one if the system has a description, as Kafka does. Otherwise it only installs the system.
when_idle() {
    local pid=$BASHPID
    chrt --idle --pid 0 "$pid"
    "$@"
}

end_run() {
    # An installation must end by itself. A stopped one would leave the packages of the machine broken.
    [ "$job_name" != when_idle ] || kill -- "-$job" 2>/dev/null || true
    wait
    if [ -e "$scratch/times" ]; then
        grep -hsv ' 0 s: ' "$scratch/times" "$scratch/notes" || true
        echo "ci: ended after $((SECONDS / 60)) minutes and $((SECONDS % 60)) s"
    fi
    rm -r "$scratch"
}
trap end_run EXIT
