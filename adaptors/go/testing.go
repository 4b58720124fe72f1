// Searches and replays in `go test`.

package rafture

import (
	"cmp"
	"os"
	"os/exec"
	"regexp"
	"strings"

	"rafture/build"
)

// T is the part of [testing.T] that a search needs.
type T interface {
	Helper()
	Name() string
	Logf(format string, values ...any)
	Fatalf(format string, values ...any)
}

// Search runs `rafture sim` with these flags, and fails the test at a new finding. A test or subtest can have only one adaptor.
//
// It builds the tests of the package again with the deterministic runtime. In that program, this call serves the adaptor.
// The program `rafture` must be in PATH, or in the environment variable RAFTURE.
func Search(t T, adaptor Adaptor, flags ...string) {
	t.Helper()
	if patched.install != nil {
		Serve(adaptor)
	}
	simulator, err := exec.LookPath(cmp.Or(os.Getenv("RAFTURE"), "rafture"))
	if err != nil {
		t.Fatalf("%v (hint: install rafture, or set RAFTURE to its path)", err)
	}
	folder, _ := os.Getwd()
	program, err := build.Job{Folder: folder, Test: true}.Run()
	if err != nil {
		t.Fatalf("%v", err)
	}
	pattern := "^" + strings.ReplaceAll(regexp.QuoteMeta(t.Name()), "/", "$/^") + "$"
	command := strings.Join([]string{"exec", quoted(program), "-test.run", quoted(pattern), redirection}, " ")
	output, err := exec.Command(simulator, append([]string{"sim", "--adaptor", command}, flags...)...).CombinedOutput()
	if err != nil {
		t.Fatalf("rafture: %v\n%s", err, output)
	}
	t.Logf("%s", output)
}

// Replay repeats a case.json that a search has saved, and fails the test if it still has a violation.
func Replay(t T, adaptor Adaptor, file string, flags ...string) {
	t.Helper()
	Search(t, adaptor, append([]string{"--case", file}, flags...)...)
}

func quoted(word string) string { return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'" }
