// Finds the solution in a student's folder, with its year and its finished parts. Students rename modules and move folders.

package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/scanner"
	"go/token"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"rafture/lab/tester"
)

// The search for the solution gives up after so many files, such as in a home folder.
const filesMax = 100_000

var (
	positions   = token.NewFileSet()
	makeRaft    = regexp.MustCompile(`(?m)^func Make\([^)]*ClientEnd[^)]*Persister`)
	moduleLine  = regexp.MustCompile(`(?m)^\x{feff}?\s*module\s+"?([^\s"]+)`)
	versionLine = regexp.MustCompile(`(?m)^go\s+(\S+)`)
)

type solution struct {
	root, module, language string
	// The packages with Make, with ClientEnd and with Persister.
	raft, labrpc, saving *source
}

// A source is a package without its tests.
type source struct {
	folder, path string
	files        []file
}

type file struct {
	path, text string
	tree       *ast.File
}

func isSource(name string) bool {
	return strings.HasSuffix(name, ".go") && !strings.HasSuffix(name, "_test.go") && !isIgnored(name)
}

// Go ignores these names too.
func isIgnored(name string) bool { return name[0] == '.' || name[0] == '_' }

func find(folder string) (*solution, error) {
	raft, err := raftFolder(folder)
	if err != nil {
		return nil, err
	}
	s := &solution{root: raft, language: "1.16"}
	for {
		text, _ := os.ReadFile(filepath.Join(s.root, "go.mod"))
		if match := moduleLine.FindSubmatch(text); match != nil {
			if s.module = string(match[1]); versionLine.Match(text) {
				s.language = string(versionLine.FindSubmatch(text)[1])
			}
			break
		}
		if s.root == "/" {
			return nil, fmt.Errorf("no go.mod is above %s (hint: the labs have src/go.mod since 2021)", raft)
		}
		s.root = filepath.Dir(s.root)
	}
	if s.raft, err = s.read(raft); err != nil {
		return nil, err
	}
	if s.labrpc, err = s.declaring("ClientEnd"); err != nil {
		return nil, err
	}
	s.saving, err = s.declaring("Persister")
	return s, err
}

func raftFolder(folder string) (string, error) {
	var found []string
	count := 0
	err := filepath.WalkDir(folder, func(path string, entry fs.DirEntry, err error) error {
		switch count++; {
		case count > filesMax:
			return fmt.Errorf("%s has more than %d files (hint: give the folder of the labs)", folder, filesMax)
		case err != nil:
		case entry.IsDir() && path != folder && isIgnored(entry.Name()):
			return fs.SkipDir
		case entry.Type().IsRegular() && isSource(entry.Name()):
			if text, _ := os.ReadFile(path); makeRaft.Match(text) && !slices.Contains(found, filepath.Dir(path)) {
				found = append(found, filepath.Dir(path))
			}
		}
		return nil
	})
	// Copies of earlier attempts have other names.
	usual := slices.DeleteFunc(slices.Clone(found), func(one string) bool { return path.Base(one) != "raft" && path.Base(one) != "raft1" })
	switch {
	case err != nil:
		return "", err
	case slices.Contains(found, folder):
		return folder, nil
	case len(usual) == 1:
		return usual[0], nil
	case len(found) == 1:
		return found[0], nil
	case len(found) == 0:
		return "", fmt.Errorf("no file below %s has the lab's `func Make` (hint: give the folder that has src/raft or src/raft1)", folder)
	}
	return "", fmt.Errorf("there are several solutions (hint: give one of %s)", strings.Join(found, ", "))
}

func (s *solution) read(folder string) (*source, error) {
	entries, err := os.ReadDir(folder)
	all := &source{folder: folder, path: s.module + strings.TrimPrefix(folder, s.root)}
	for _, entry := range entries {
		if path := filepath.Join(folder, entry.Name()); isSource(entry.Name()) && !entry.IsDir() {
			text, err := os.ReadFile(path)
			if err != nil {
				return nil, err
			}
			// The compiler reports a syntax error later, in its own words.
			tree, _ := parser.ParseFile(positions, path, text, parser.SkipObjectResolution|parser.AllErrors)
			all.files = append(all.files, file{path, string(text), tree})
		}
	}
	return all, err
}

// declaring returns the solution's package if it declares this type, or else the import that does.
func (s *solution) declaring(name string) (*source, error) {
	if s.raft.declares(name) {
		return s.raft, nil
	}
	for _, one := range s.raft.files {
		for _, imported := range one.tree.Imports {
			if rest, isOwn := strings.CutPrefix(strings.Trim(imported.Path.Value, `"`), s.module+"/"); isOwn {
				if other, err := s.read(filepath.Join(s.root, rest)); err == nil && other.declares(name) {
					return other, nil
				}
			}
		}
	}
	return nil, fmt.Errorf("%s imports no package of the module %s with the type %s (hint: does `go build` work there?)", s.raft.folder, s.module, name)
}

func (s *source) declares(name string) bool {
	return slices.ContainsFunc(s.files, func(one file) bool { return one.declares(name) })
}

func (f file) declares(name string) bool { return f.has("type", name) }

// isTester reports whether MIT has written this file.
func (f file) isTester() bool {
	return f.declares("Persister") || f.has("func", "make_config") || f.declares("rfsrv") || f.has("func", "makeTest")
}

// has reports whether these tokens follow each other. The skeleton has most names in its comments.
func (f file) has(words ...string) bool {
	var tokens scanner.Scanner
	tokens.Init(token.NewFileSet().AddFile("", -1, len(f.text)), []byte(f.text), nil, 0)
	for last := make([]string, len(words)); !slices.Equal(last, words); {
		_, kind, word := tokens.Scan()
		if kind == token.EOF {
			return false
		}
		if word == "" {
			word = kind.String()
		}
		last = append(last[1:], word)
	}
	return true
}

func (s *solution) facts() tester.Solution {
	has := func(isTester bool, words ...string) bool {
		return slices.ContainsFunc(s.raft.files, func(one file) bool { return one.isTester() == isTester && one.has(words...) })
	}
	sets := func(field string) bool { return has(false, field, ":", "true") || has(false, field, "=", "true") }
	calls := func(method string) bool { return has(false, ".", method, "(") }
	facts := tester.Solution{Package: s.raft.path, AsksToInstall: has(true, "CondInstallSnapshot")}
	facts.Replicates = sets("CommandValid") || has(false, "ApplyMsg", "{")
	facts.Persists = facts.Replicates && (calls("Save") || calls("SaveRaftState") || calls("SaveStateAndSnapshot"))
	facts.Snapshots = facts.Persists && (sets("SnapshotValid") || has(false, "ApplyMsg", "{", "false"))
	switch {
	case s.saving != s.raft && (has(false, "Kill") || has(true, "Kill")) && !has(true, "NewRfsrv"):
		facts.Year = "2025"
	case s.saving != s.raft:
		facts.Year = "2026"
	case !has(true, "SaveRaftState"):
		facts.Year = "2023 or 2024"
	case has(true, "ingestSnap"):
		facts.Year = "2022"
	default:
		facts.Year, facts.AsksToInstall, facts.SkipsOldCommands = "2021", has(false, "CondInstallSnapshot"), true
	}
	return facts
}
