// Builds the adaptor for a solution of MIT's Raft lab, and prints the path of the program. The solution's folder is only read.
//
//	solution.go  finds the solution, its year and its finished parts
//	hooks.go     what the build inserts into its files
//	tester/      the adaptor, which stands for MIT's tester
package main

import (
	"fmt"
	"go/version"
	"os"
	"path/filepath"

	"rafture/build"
)

// The solution is a dependency, so it keeps the language version of its own go.mod.
const manifest = `module adaptor

go 1.25

require (
	rafture v0.0.0
	rafture/lab v0.0.0
	%[3]q v0.0.0
)

replace (
	rafture => %[1]q
	rafture/lab => %q
	%q => %q
)
`

// Go 1.27 has removed this setting. There, the lab's own tests run with the new timers too.
const timers = "//go:build !go1.27\n\n//go:debug asynctimerchan=%d\n\npackage main\n"

const program = `package main

import (
	labrpc %q
	saving %q
	raft %q
	"rafture/lab/tester"
)

func main() {
	labrpc.RaftureCall, saving.RaftureSaved = tester.Call, tester.Saved
	tester.Serve(%#v, raft.Make, saving.MakePersister)
}
`

func main() {
	path, err := buildAdaptor(os.Args[1])
	// An empty path tells the script of the failure. For an exit code, `go run` would print a line of its own.
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
	}
	fmt.Println(path)
}

func buildAdaptor(folder string) (string, error) {
	s, err := find(folder)
	if err != nil {
		return "", err
	}
	files, err := s.hooked()
	if err != nil {
		return "", err
	}
	own, _ := os.Getwd()
	work, unlock, err := build.Workplace(own + s.raft.folder)
	if err != nil {
		return "", err
	}
	defer unlock()
	// Before Go 1.23, a timer could deliver a stale value after Reset. Solutions rely on that in both ways.
	oldTimers := 0
	if version.Compare("go"+s.language, "go1.23") < 0 {
		oldTimers = 1
	}
	sums, _ := os.ReadFile(filepath.Join(s.root, "go.sum"))
	for name, text := range map[string]string{
		"go.mod":    fmt.Sprintf(manifest, filepath.Join(own, "../go"), own, s.module, s.root),
		"go.sum":    string(sums),
		"timers.go": fmt.Sprintf(timers, oldTimers),
		"main.go":   fmt.Sprintf(program, s.labrpc.path, s.saving.path, s.raft.path, s.facts()),
	} {
		if err := os.WriteFile(filepath.Join(work, name), []byte(text), 0o666); err != nil {
			return "", err
		}
	}
	return build.Job{Folder: work, Flags: []string{"-mod=mod"}, Files: files}.Run()
}
