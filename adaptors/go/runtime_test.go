// Tests the deterministic runtime through the program rafture, with a node that is no Raft.

package rafture_test

import (
	cryptorand "crypto/rand"
	"encoding/json"
	"fmt"
	"iter"
	"log"
	"maps"
	"math/rand"
	"regexp"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"rafture"
)

// single is a cluster of one node that does some work before it applies a command.
type single struct {
	node   *rafture.Node
	work   func()
	length int
}

func (s *single) Handle(input rafture.Input) {
	s.work()
	s.length++
	s.node.WriteSync(input.Command)
	s.node.Apply(input.Command)
	s.node.OK(input.Request, s.length)
}

func (s *single) Status(status *rafture.Status) { status.Role = "leader" }

func adaptor(work func()) rafture.Adaptor {
	start := func(node *rafture.Node) rafture.Replica {
		for _, command := range node.Saved {
			node.Apply(command.(uint64))
		}
		return &single{node, work, len(node.Saved)}
	}
	return rafture.Adaptor{Name: "single", ElectionTimeout: time.Second, Nodes: []int{1}, Tested: []string{"rafture_test"}, Start: start}
}

// failing keeps the message with which a search would fail the test.
type failing struct {
	*testing.T
	text string
}

func (f *failing) Fatalf(format string, values ...any) { f.text += fmt.Sprintf(format, values...) }

func recurse(depth int) int {
	if depth < 0 {
		return 0
	}
	return recurse(depth+1) + 1
}

func lostUpdate() {
	var mutex sync.Mutex
	var group sync.WaitGroup
	count := 0
	for range 2 {
		group.Go(func() {
			mutex.Lock()
			seen := count
			mutex.Unlock()
			mutex.Lock()
			count = seen + 1
			mutex.Unlock()
		})
	}
	if group.Wait(); count != 2 {
		panic("lost update")
	}
}

func TestEachFailureIsAFindingWithItsLine(t *testing.T) {
	const place = `runtime_test.go:\d+ [\w.]+`
	for name, one := range map[string]struct {
		work    func()
		pattern string
	}{
		"panic":    {func() { go func() { panic("boom") }() }, place + ": panic: boom"},
		"unlock":   {func() { new(sync.Mutex).Unlock() }, place + ": fatal error: sync: unlock of unlocked"},
		"exit":     {func() { log.Fatal("giving up") }, place + ": exit: code 1 .*giving up"},
		"overflow": {func() { fmt.Print(recurse(0)) }, `stack overflow \[` + place},
		"deadlock": {func() { m := new(sync.Mutex); m.Lock(); m.Lock() }, "deadlock .* for the lock at " + place},
		"blocked":  {func() { <-make(chan int) }, "(?s)serves/write.*chan receive for .* at " + place},
		"race":     {lostUpdate, `(?s)lost update.*(goroutines = "s|call stall)`},
		"loop": {func() {
			for count := new(atomic.Int64); count.Add(2) != 1; {
			}
		}, `endless loop \[` + place},
	} {
		t.Run(name, func(t *testing.T) {
			search, limit := &failing{T: t}, "--seeds=100"
			if name == "loop" {
				// Each trial of shrinking takes seconds.
				limit = "--budget=1s"
			}
			rafture.Search(search, adaptor(one.work), limit, "--jobs=1", "--store", t.TempDir())
			if !regexp.MustCompile(one.pattern + `(?s).*page: `).MatchString(search.text) {
				t.Fatalf("no %q in:\n%s", one.pattern, search.text)
			}
		})
	}
}

func TestCrashesFreeGoroutinesInEveryKindOfWait(t *testing.T) {
	work := func() {
		mutex, shared, group, channel := new(sync.Mutex), new(sync.RWMutex), new(sync.WaitGroup), make(chan [9]*int)
		mutex.Lock()
		shared.Lock()
		group.Add(1)
		condition := sync.NewCond(new(sync.Mutex))
		condition.L.Lock()
		next, _ := iter.Pull(func(func(int) bool) { <-channel })
		for _, wait := range []func(){
			mutex.Lock, mutex.Lock, shared.RLock, group.Wait, condition.Wait, func() { next() }, func() { time.Sleep(time.Hour) },
			func() {
				select {
				case <-channel:
				case <-time.After(time.Hour):
				}
			},
		} {
			go func() {
				defer panic("a deferred call has run")
				wait()
			}()
		}
		// A busy loop must let time pass.
		var isDone atomic.Bool
		for time.AfterFunc(time.Millisecond, func() { isDone.Store(true) }); !isDone.Load(); {
			runtime.Gosched()
		}
		if runtime.NumGoroutine() > 5000 {
			panic("the goroutines of earlier runs are still there")
		}
	}
	t.Setenv("GOGC", "10")
	rafture.Search(t, adaptor(work), "--seeds=60", "--faults=kill", "--jobs=1", "--store", t.TempDir())
}

var outlivesRuns = rand.New(rand.NewSource(time.Now().UnixNano()))

func TestACaseHasTheSameChoicesInAnotherProcess(t *testing.T) {
	all := adaptor(func() {
		keys, ready, order := map[string]bool{}, make(chan int), ""
		close(ready)
		for i := range 20 {
			keys[fmt.Sprint(i)] = true
			select {
			case <-ready:
				order += "a"
			case <-ready:
				order += "b"
			}
		}
		for key := range maps.Keys(keys) {
			order += key
		}
		panic(fmt.Sprint([]any{order, rand.Int(), outlivesRuns.Int(), cryptorand.Text(), time.Now().UnixNano()}))
	})
	finding := func(flags ...string) (line struct{ Sentence, Case string }) {
		search := &failing{T: t}
		rafture.Search(search, all, append(flags, "--json", "--store", t.TempDir())...)
		if err := json.Unmarshal([]byte(regexp.MustCompile(`(?m)^\{.*`).FindString(search.text)), &line); err != nil {
			t.Fatal(search.text)
		}
		return line
	}
	one, other := finding("--seed=1"), finding("--seed=2")
	t.Setenv("GOGC", "5")
	if again := finding("--case", one.Case); again.Sentence != one.Sentence || other.Sentence == one.Sentence {
		t.Fatalf("first: %v\nagain: %v\nanother seed: %v", one, again, other)
	}
	replay := &failing{T: t}
	if rafture.Replay(replay, all, one.Case, "--store", t.TempDir()); !strings.Contains(replay.text, one.Sentence) {
		t.Fatalf("Replay has not failed with %q:\n%s", one.Sentence, replay.text)
	}
}
