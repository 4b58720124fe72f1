// The edits of the standard library. Each connects one place to runtime.go, and none moves a line.

package build

import (
	_ "embed"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

//go:embed runtime.go
var runtimeSource string

// An edit replaces the first anchor after the text `within`. In the new text, $ stands for the anchor.
type edit struct{ file, within, anchor, text string }

// atStart adds statements at the start of a function.
func atStart(file, function, statements string) edit {
	return edit{file, "\nfunc " + function + "(", " {\n", " { " + statements + "\n"}
}

// importing adds an import to a file.
func importing(file, path string) edit {
	return edit{file, "", "\nimport ", "$" + path + "; import "}
}

const (
	ownRuntime = `simruntime "runtime"`
	callerPC   = `simsys "internal/runtime/sys"`
)

var edits = []edit{
	// One goroutine at a time. A bubble of synctest gives each node its clock and timers, but must not count or wake anything.
	{"runtime/runtime2.go", "\ntype g struct", "*synctestBubble", "$; simParked bool; simSince int64; simSema *uint32"},
	{"runtime/synctest.go", "", "type synctestBubble struct {", "$ simReady gQueue"},
	atStart("runtime/synctest.go", "(bubble *synctestBubble) changegstatus", "return"),
	atStart("runtime/synctest.go", "(bubble *synctestBubble) incActive", "return"),
	atStart("runtime/synctest.go", "(bubble *synctestBubble) decActive", "return"),
	atStart("runtime/synctest.go", "synctest_isInBubble", "return false"),
	{"runtime/chan.go", "", "c.bubble = b", ""},
	{"runtime/time.go", "\nfunc newTimer(", "c.timer = &t.timer", "$; c.bubble = getg().bubble"},
	atStart("runtime/proc.go", "ready", "if gp.simParked { gp.bubble.simReady.pushBack(gp); return }"),
	{"runtime/proc.go", "\nfunc newproc(", "runqput(pp, newg, true)", "if simCreated(newg) { return }; $"},
	{"runtime/proc.go", "\nfunc park_m(", "\n\tschedule()", "\nsimBlocked(gp); schedule()"},
	atStart("runtime/proc.go", "goexit0", "if gp.bubble != nil { simReturn() }"),
	{"runtime/sema.go", "\nfunc semacquire1(", "root.queue(addr, s, lifo)", "$; gp.simSema = addr"},

	// Switch points.
	atStart("runtime/chan.go", "chansend1", "SimPoint(sys.GetCallerPC(), nil)"),
	atStart("runtime/chan.go", "chanrecv1", "SimPoint(sys.GetCallerPC(), nil)"),
	atStart("runtime/chan.go", "chanrecv2", "SimPoint(sys.GetCallerPC(), nil)"),
	atStart("runtime/chan.go", "selectnbsend", "SimPoint(sys.GetCallerPC(), nil)"),
	atStart("runtime/chan.go", "selectnbrecv", "SimPoint(sys.GetCallerPC(), nil)"),
	importing("runtime/select.go", callerPC),
	atStart("runtime/select.go", "selectgo", "SimPoint(simsys.GetCallerPC(), nil)"),
	importing("sync/mutex.go", "("+ownRuntime+"; "+callerPC+`; simunsafe "unsafe")`),
	importing("sync/rwmutex.go", "("+ownRuntime+"; "+callerPC+")"),
	atStart("sync/mutex.go", "(m *Mutex) Lock", "simruntime.SimPoint(simsys.GetCallerPC(), simunsafe.Pointer(m))"),
	atStart("sync/mutex.go", "(m *Mutex) TryLock", "simruntime.SimPoint(simsys.GetCallerPC(), simunsafe.Pointer(m))"),
	atStart("sync/rwmutex.go", "(rw *RWMutex) Lock", "simruntime.SimPoint(simsys.GetCallerPC(), unsafe.Pointer(rw))"),
	atStart("sync/rwmutex.go", "(rw *RWMutex) RLock", "simruntime.SimPoint(simsys.GetCallerPC(), unsafe.Pointer(rw))"),
	atStart("runtime/proc.go", "Gosched", "if sim.isTested(sys.GetCallerPC()) { sim.hooks.Yield(); return }"),
	atStart("runtime/time.go", "timeSleep", "if ns <= 0 { SimSpin() }"),

	// Time. Two readings of a real clock differ, and a mutex measures how long its waiters starve.
	atStart("runtime/time.go", "time_runtimeNow", "if SimIsNode() { getg().bubble.now++ }"),
	{"runtime/sema.go", "\nfunc internal_sync_nanotime(", "return nanotime()", "return time_runtimeNano()"},

	// Randomness. Maps get a constant of the step, because a cache that fills only once would shift a stream.
	atStart("runtime/rand.go", "rand", "if getg().bubble != nil { return sim.mapSeed }"),
	atStart("runtime/rand.go", "maps_rand", "return sim.mapSeed"),
	{"runtime/select.go", "", "cheaprandn(uint32(norder + 1))", "uint32(SimRandom()) % uint32(norder+1)"},
	{"runtime/time.go", "", "t.rand = cheaprand()", "t.rand = uint32(SimRandom())"},
	{"math/rand/rand.go", "", "runtime_rand runtime.rand", "runtime_rand runtime.SimRandom"},
	{"math/rand/v2/rand.go", "", "runtime_rand runtime.rand", "runtime_rand runtime.SimRandom"},
	{"os/tempfile.go", "", "runtime_rand runtime.rand", "runtime_rand runtime.SimRandom"},
	// A source that a package makes at its start outlives the runs, so nodes must not use its state.
	importing("math/rand/rand.go", ownRuntime),
	{"math/rand/rand.go", "\nfunc newSource(", "var rng rngSource", "$; rng.simOwn = simruntime.SimIsNode()"},
	{"math/rand/rng.go", "", "\npackage rand", "$; import " + ownRuntime},
	{"math/rand/rng.go", "", "type rngSource struct {", "$ simOwn bool"},
	atStart("math/rand/rng.go", "(rng *rngSource) Uint64", "if !rng.simOwn && simruntime.SimIsNode() { return runtime_rand() }"),

	// What would end or block the whole process.
	{"runtime/panic.go", "\nfunc gopanic(", "preprintpanics(&p)", `simFail("panic", p.arg); $`},
	atStart("runtime/panic.go", "sync_fatal", `simFail("fatal error", s)`),
	atStart("runtime/panic.go", "internal_sync_fatal", `simFail("fatal error", s)`),
	atStart("runtime/proc.go", "os_beforeExit", `simFail("exit", exitCode)`),
	atStart("runtime/proc.go", "gopreempt_m", "simPreempted(gp)"),
	{"runtime/stack.go", "\nfunc newstack(", "if newsize > maxstacksize ||", "simGrows(gp, newsize); $"},
	atStart("os/file.go", "(f *File) Write", "if runtime.SimPrint(b, f == Stdout || f == Stderr) { return len(b), nil }"),
}

// fixedHash gives maps the same hash function on each machine and in each process.
func fixedHash(version string) edit {
	const key = "hashkey = [4]uintptr{0x243f6a89, 0x13198a2f, 0x299f31d1, 0x452821e7}; return"
	if strings.HasPrefix(version, "go1.27") {
		return atStart("internal/runtime/maps/runtime_alg.go", "AlgInit", key)
	}
	return atStart("runtime/alg.go", "alginit", key)
}

// edited returns the changed files of the Go installation in root, by path.
func edited(root, version string) (map[string]string, error) {
	source := strings.Replace(runtimeSource, "//go:build ignore", "", 1)
	if strings.HasPrefix(version, "go1.25") {
		source = strings.ReplaceAll(source, ".c.get()", ".c")
	} else if !strings.HasPrefix(version, "go1.26") && !strings.HasPrefix(version, "go1.27") {
		return nil, misfit("the deterministic runtime fits Go 1.25 to 1.27, and not " + version)
	}
	files := map[string]string{filepath.Join(root, "src/runtime/rafture.go"): source}
	for _, one := range append(edits, fixedHash(version)) {
		path := filepath.Join(root, "src", one.file)
		if files[path] == "" {
			text, err := os.ReadFile(path)
			if err != nil {
				return nil, fmt.Errorf("the Go installation lacks its sources: %w", err)
			}
			files[path] = string(text)
		}
		head, rest, _ := strings.Cut(files[path], one.within)
		middle, tail, fits := strings.Cut(rest, one.anchor)
		if !fits {
			return nil, misfit(fmt.Sprintf("%s of %s lacks %q", path, version, one.within+"…"+one.anchor))
		}
		files[path] = head + one.within + middle + strings.ReplaceAll(one.text, "$", one.anchor) + tail
	}
	return files, nil
}
