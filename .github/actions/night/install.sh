#!/usr/bin/env bash
# Puts rafture into `.rafture-program`, where night.sh looks for it. If a cache has restored the right program there, it does nothing.
#
# With the variable ARCHIVE, the program comes from that archive of a release. Otherwise it is built from the sources around this script.
# ARCHIVE and SHA256 are the inputs of action.yml. With the argument `key`, it only prints a hash that identifies the program.
set -euo pipefail
shopt -s inherit_errexit
fail() { echo "rafture: $*" >&2 && exit 4; }
root=$(realpath "$(dirname "$0")/../../..")
folder=$PWD/.rafture-program

# Prints a file, or what an address has.
get() {
    case $1 in
        *://*) curl --fail --silent --show-error --location --connect-timeout 60 --max-time 900 "$1" ;;
        *) cat -- "$1" ;;
    esac
}

key_of_archive() {
    local sum=${SHA256:-}
    [ -n "$sum" ] || sum=$(get "$ARCHIVE.sha256") || fail "the archive has no checksum (hint: keep its file .sha256 beside it, or set SHA256)"
    [[ ${sum,,} =~ [0-9a-f]{64} ]] || fail "the checksum of the archive is no SHA-256 (hint: \`sha256sum FILE\` prints one)"
    echo "${BASH_REMATCH[0]}"
}

key_of_sources() (
    [ -x "$root/.ci/build-static" ] || fail "\`$root\` does not have the sources of rafture (hint: give the input \`archive\`)"
    cd "$root"
    { uname -m && find .ci/build-static ./* \( -name target -o -name runs \) -prune -o -type f -exec sha256sum {} +; } | LC_ALL=C sort | sha256sum | cut -c 1-64
)

unpack() {
    get "$ARCHIVE" >"$work/archive" || fail "cannot read \`$ARCHIVE\` (hint: the path or the address of a file rafture-….tar.gz)"
    sha256sum --check --status <<<"$key  $work/archive" || fail "\`$ARCHIVE\` does not have the checksum $key (hint: download it again)"
    tar -xzf "$work/archive" -C "$work" --strip-components=1 || fail "cannot unpack \`$ARCHIVE\` (hint: it must be the .tar.gz of a release)"
    echo "$work/bin/rafture"
}

build() {
    export CARGO_TARGET_DIR=$work
    if ! command -v rustup >/dev/null; then
        command -v cargo >/dev/null || fail "there is no Rust to build it with (hint: install rustup, or give the input \`archive\`)"
        exec "$root/.ci/build-static"
    fi
    # As a submodule, rafture lies below the user's rust-toolchain.toml. So the version must be named.
    exec rustup run --install "$(sed -n 's/^rust-version = "\(.*\)"/\1.0/p' "$root/Cargo.toml")" "$root/.ci/build-static"
}

if [ -n "${ARCHIVE:-}" ]; then
    key=$(key_of_archive) make=(unpack)
elif [ -x "$root/bin/rafture" ]; then
    # This script is part of an installed package.
    key=$(sha256sum <"$root/bin/rafture" | cut -c 1-64) make=(echo "$root/bin/rafture")
else
    key=$(key_of_sources) make=(build)
fi
if [ "${1:-}" = key ]; then
    echo "$key"
elif [ ! -x "$folder/rafture" ] || ! grep -qsx "$key" "$folder/key"; then
    work=$(mktemp -d)
    trap 'rm -rf "$work"' EXIT
    program=$("${make[@]}")
    rm -f "$folder/key"
    install -D "$program" "$folder/rafture"
    echo "$key" >"$folder/key"
fi
