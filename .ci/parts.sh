# For `.ci/run`: decides which slow parts run, and records those that have passed. tests/README.md has the rules.
#
# Each file in `.ci/parts/` is one part. It defines the first two of these, and may define the others:
#   tests           a regular expression for the names of its tests in the second tier
#   turn            0 to 3: it runs if the number of commits leaves this remainder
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
tree=$(GIT_INDEX_FILE=$scratch/index git ls-files --stage -- . ":!$record" | sha256sum | cut -c 1-16)

# Runs a command with the definitions of a part.
part() (
    install() { :; }
    prepare() { :; }
    check() { :; }
    . ".ci/parts/$1"
    "${@:2}"
)

value() { echo "${!1}"; }

# Succeeds if the part must run. Prints the reason in both cases.
is_due() {
    local tree_then commits_then turn
    read -r _ tree_then commits_then < <(grep -s "^$1 " "$record")
    turn=$(part "$1" value turn)
    if [[ ! $commits_then =~ ^[0-9]+$ ]]; then
        echo "$record has no record of it"
    elif [ "$tree_then" = "$tree" ]; then
        echo "it has passed with the same files" && false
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
        echo "# Written by .ci/run: a part that has passed, the hash of all files, the number of commits."
        { grep -sv -e "^$1 " -e '^#' "$record" || true; echo "$1 $tree $commits"; } | LC_ALL=C sort
    } >"$scratch/record"
    cp "$scratch/record" "$record"
}
