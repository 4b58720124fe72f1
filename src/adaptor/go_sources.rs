//! The files of `adaptors/` that an installed rafture needs for Go, each with its path.

macro_rules! sources {
    ($($path:literal),+ $(,)?) => {
        &[$(($path, include_str!(concat!("../../adaptors/", $path)))),+]
    };
}

/// The Go package.
pub(super) const PACKAGE: &[(&str, &str)] = sources![
    "go/go.mod",
    "go/run",
    "go/adaptor.go",
    "go/coverage.go",
    "go/node.go",
    "go/patched.go",
    "go/schedule.go",
    "go/serve.go",
    "go/stacks.go",
    "go/testing.go",
    "go/text.go",
    "go/timeout.go",
    "go/wire.go",
    "go/build/build.go",
    "go/build/edits.go",
    "go/build/runtime.go",
    "go/cmd/run/main.go"
];

/// The adaptor for the solutions of MIT's lab.
pub(super) const LAB: &[(&str, &str)] = sources![
    "mit-lab/go.mod",
    "mit-lab/run",
    "mit-lab/main.go",
    "mit-lab/solution.go",
    "mit-lab/hooks.go",
    "mit-lab/tester/server.go",
    "mit-lab/tester/rpc.go",
    "mit-lab/tester/service.go"
];
