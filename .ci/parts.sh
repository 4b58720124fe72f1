# For `.ci/run`: the slow parts. tests/README.md says what each of them checks.
#
# Each file in `.ci/parts/` is one part. It defines the first of these, and may define the others:
#   tests           a regular expression for the names of its tests in the second tier
#   install         installs its packages
#   prepare         builds what its tests need, so that no compiler slows down their clusters
#   check           its work other than tests
parts=(.ci/parts/*)
parts=("${parts[@]##*/}")

# Runs a command with the definitions of a part.
part() (
    install() { :; }
    prepare() { :; }
    check() { :; }
    . ".ci/parts/$1"
    "${@:2}"
)

value() { echo "${!1}"; }
