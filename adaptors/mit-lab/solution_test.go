package main

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/fstest"
)

const (
	skeleton  = "import (\"mine/labrpc\"; \"mine/tester1\")\nfunc Make(peers []*labrpc.ClientEnd,\r\n p *Persister) {}\n// rf.persister.Save(nil)\n"
	persister = "type Persister struct{}\n"
	old       = persister + "func (p *Persister) SaveRaftState() {}"
	partB     = "func b() { m.CommandValid = true }\n"
	partD     = partB + "func d() { p.Save(); _ = M{SnapshotValid: true} }\n"
)

// found describes the solution in a folder with these files, or says why there is none.
func found(t *testing.T, files map[string]string) string {
	all, folder := fstest.MapFS{"my labs/go.mod": {Data: []byte("module mine\r\n\r\ngo 1.15\r\n")}}, t.TempDir()
	files["labrpc/labrpc.go"] = "type ClientEnd struct{}"
	for name, text := range files {
		all["my labs/"+name] = &fstest.MapFile{Data: []byte("package p\n" + text)}
	}
	if err := os.CopyFS(folder, all); err != nil {
		t.Fatal(err)
	}
	s, err := find(folder)
	if err != nil {
		return err.Error()
	}
	return fmt.Sprintf("%+v", s.facts())
}

func TestTheYearAndThePartsFollowFromTheSources(t *testing.T) {
	for text, files := range map[string]map[string]string{
		"mine/raft Year:2021 Replicates:false":              {"raft/r.go": skeleton, "raft/p.go": old, "backup/r.go": skeleton},
		"Year:2022 Replicates:true Persists:false":          {"raft/r.go": skeleton + partB, "raft/p.go": old, "raft/c.go": "func make_config() { ingestSnap(); p.Save() }"},
		"2024 Replicates:true Persists:true Snapshots:true": {"moved/r.go": skeleton + partD, "moved/p.go": persister},
		"mine/raft1 Year:2025":                              {"raft1/r.go": skeleton + "func Kill() {}", "tester1/p.go": persister},
		"mine/raft1 Year:2026":                              {"raft1/r.go": skeleton, "tester1/p.go": persister},
		"several solutions (hint: give one of":              {"raft/r.go": skeleton, "raft1/r.go": skeleton},
		"with the type Persister":                           {"raft/r.go": skeleton},
		"has the lab's `func Make`":                         {},
	} {
		if result := found(t, files); !strings.Contains(result, text) {
			t.Errorf("no %q in %q", text, result)
		}
	}
}
