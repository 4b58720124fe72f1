# For `.ci/run`: decides which slow parts run, and records those that have passed. docs/testing.md has the rules.
#
# Each file in `.ci/parts/` is one part. It may define:
#   tests           a regular expression for the names of its tests in the second tier
#   inputs          the paths whose change always makes it run; `further_inputs` prints what no path can name
#   turn            0 to 3, if a change in any other file can break it too
#   install         installs its packages
#   prepare         builds what its tests need, so that no compiler slows down their clusters
#   check           its work other than tests
record=.ci/passed
turns=4
# A push of several commits can jump over the turn of a part. So a record this many commits old no longer excuses the part.
age_max=20
parts=(.ci/parts/*)
parts=("${parts[@]##*/}")
commits=$(git rev-list --count HEAD)

# A snapshot of the work tree, so that uncommitted changes count, and changes during the run are not recorded as tested.
GIT_INDEX_FILE=$scratch/index git add --all
files() { GIT_INDEX_FILE=$scratch/index git ls-files "$@"; }
digest() { sha256sum | cut -c 1-16; }
tree=$(files --stage -- . ":!$record" | digest)

# Runs a command with the definitions of a part.
part() (
    tests= inputs=() turn=
    further_inputs() { :; }
    install() { :; }
    prepare() { :; }
    check() { :; }
    . ".ci/parts/$1"
    "${@:2}"
)

value() { echo "${!1}"; }

list_inputs() {
    # After a rename, a part must not lose an input silently.
    files --stage --error-unmatch -- ".ci/parts/$1" "${inputs[@]}" ${tests:+tests/command}
    further_inputs
}

declare -A digests
for name in "${parts[@]}"; do digests[$name]=$(part "$name" list_inputs "$name" | digest); done

# Succeeds if the part must run. Prints the reason in both cases.
is_due() {
    local inputs_then tree_then commits_then turn
    read -r _ inputs_then tree_then commits_then < <(grep -s "^$1 " "$record")
    turn=$(part "$1" value turn)
    if [[ ! $commits_then =~ ^[0-9]+$ ]]; then
        echo "$record has no record of it"
    elif [ "$inputs_then" != "${digests[$1]}" ]; then
        echo "its inputs have changed"
    elif [ -z "$turn" ] || [ "$tree_then" = "$tree" ]; then
        echo "its inputs are the same as when it last passed" && false
    elif ((commits < commits_then)) || [ "$(git rev-parse --is-shallow-repository)" = true ]; then
        echo "this clone lacks the history that decides its turn"
    elif ((commits - commits_then >= age_max)); then
        echo "its record is $((commits - commits_then)) commits old"
    elif ((commits % turns == turn)); then
        echo "it is its turn"
    else
        echo "it is not its turn" && false
    fi
}

record_pass() {
    {
        echo "# Written by .ci/run: a part that has passed, the hash of its inputs, the hash of all files, the number of commits."
        { grep -sv -e "^$1 " -e '^#' "$record" || true; echo "$1 ${digests[$1]} $tree $commits"; } | LC_ALL=C sort
    } >"$scratch/record"
    cp "$scratch/record" "$record"
}
