# For `.ci/run`: the linters that always run.

check_format() {
    # `cargo fmt` does not see modules that a macro declares.
    git ls-files '*.rs' | xargs rustfmt --edition 2024 --check
}

# Checks the Python files, also those that git does not know yet. Tests get no type check.
check_python() {
    local unchecked=(
        examples/http-store/client.py
        examples/http-store/server.py
        examples/maelstrom/broadcast.py
        examples/pysyncobj/server.py
    )
    local files file
    mapfile -d '' files < <(git ls-files -z --cached --others --exclude-standard -- '*.py' "${unchecked[@]/#/:!}")
    [ ${#files[@]} -gt 0 ] || return 0
    # Fixed versions, because a new one may format or judge the same file differently.
    local tools=$PWD/target/python-tools
    [ -x "$tools/bin/python" ] || python3 -m venv --without-pip --system-site-packages "$tools"
    "$tools/bin/python" -m pip install -q ruff==0.17.8 mypy==2.5.0
    "$tools/bin/python" -m ruff check --no-cache "${files[@]}"
    "$tools/bin/python" -m ruff format --no-cache --check "${files[@]}"
    for file in "${files[@]}"; do
        case /$file in
            */tests/* | */test_*.py | *_test.py | */conftest.py) ;;
            # One at a time, because programs in different folders may have the same name. The library that an adaptor
            # tests is not installed here.
            *) "$tools/bin/python" -m mypy --cache-dir "$tools/cache" --ignore-missing-imports --check-untyped-defs "$file" ;;
        esac
    done
}

go_modules=(adaptors/*/go.mod reproducers/*/go.mod tests/*/go.mod workloads/src/systems/package/marks/go.mod)

# `check_go` gets only idle CPU time, and then a TLS handshake can exceed its time limit. So its downloads happen here.
install_for_go() {
    CGO_ENABLED=0 GOBIN=$PWD/target/go-tools go install honnef.co/go/tools/cmd/staticcheck@v0.8.2
    for module in "${go_modules[@]}"; do CGO_ENABLED=0 go -C "$(dirname "$module")" list -deps -test ./... >/dev/null; done
}

# Checks each Go module, and the templates as `rafture init` writes them.
check_go() (
    export CGO_ENABLED=0 GOBIN=$PWD/target/go-tools
    rm -rf target/go-template target/go-kit
    target/debug/rafture init --client go target/go-kit
    target/debug/rafture init --adaptor go target/go-template
    for module in "${go_modules[@]}" target/go-{template,kit}/go.mod; do
        (cd "$(dirname "$module")" && ! gofmt -l . | grep . && go vet ./... && "$GOBIN/staticcheck" ./...)
    done
)

# Checks the kit for Java and the sources for Ratis, as `rafture init` writes them, and the other Java files.
check_java() {
    local folder=target/java-kit packages=${XDG_CACHE_HOME:-$HOME/.cache}/rafture/packages
    local jars=("$packages"/ratis-server-3.2.2-*/lib) jgroups=("$packages"/jgroups-raft-1.1.4.Final-*/lib)
    rm -rf "$folder"
    target/debug/rafture init --client java "$folder"
    target/debug/rafture init --like ratis "$folder/ratis.toml"
    javac -Xlint -Werror "$folder/Client.java"
    javac -Xlint -Werror -d "$folder" tests/coverage/others/Store.java
    javac -Xlint -Werror -cp "${jars[0]}/*" "$folder"/Ratis*.java
    javac -Xlint -Werror -cp "${jars[0]}/*" -d "$folder" reproducers/ratis/*.java
    javac -Xlint -Werror -cp "${jgroups[0]}/*" -d "$folder" {examples,reproducers}/jgroups-raft/*.java
}
