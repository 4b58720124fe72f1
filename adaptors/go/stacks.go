// Failures with file and line, the places where goroutines wait, and prints.

package rafture

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"runtime"
	"slices"
	"strings"
	"time"
)

const (
	framesMax = 5
	// After a violation of liveness, a wait for a lock of so many election timeouts is a deadlock.
	deadlockTimeouts = 30
	// The most bytes that one step prints.
	printedMax = 64 << 10
)

func frames(stack []uintptr) []runtime.Frame {
	var all []runtime.Frame
	for rest, hasMore := runtime.CallersFrames(stack), true; hasMore; {
		var frame runtime.Frame
		frame, hasMore = rest.Next()
		all = append(all, frame)
	}
	return all
}

// split returns the import path and the name of a function.
func split(frame runtime.Frame) (importPath, name string) {
	folder, rest := path.Split(frame.Function)
	last, name, _ := strings.Cut(rest, ".")
	return folder + strings.ReplaceAll(last, "%2e", "."), name
}

func (h *host) isTested(frame runtime.Frame) bool {
	importPath, _ := split(frame)
	return slices.Contains(h.adaptor.Tested, importPath)
}

// own returns the frames in the tested code, or else those outside of the runtime and this package.
func (h *host) own(stack []uintptr) []runtime.Frame {
	all := frames(stack)
	hasTested := slices.ContainsFunc(all, h.isTested)
	return slices.DeleteFunc(all, func(frame runtime.Frame) bool {
		importPath, name := split(frame)
		isLogger := strings.HasSuffix(name, ".Panicf") || strings.HasSuffix(name, ".Fatalf")
		return hasTested && !h.isTested(frame) || importPath == "runtime" || importPath == "rafture" || isLogger
	})
}

// places is a stack in one line, the innermost call first.
func (h *host) places(stack []uintptr) string {
	var all []string
	for _, frame := range h.own(stack) {
		_, name := split(frame)
		if _, method, hasReceiver := strings.Cut(name, ")."); hasReceiver {
			name = method
		}
		all = append(all, fmt.Sprintf("%s:%d %s", path.Base(frame.File), frame.Line, name))
	}
	all = slices.Compact(all)
	return strings.Join(all[:min(len(all), framesMax)], " < ")
}

func (h *hooks) Fail(what string, value any) {
	stack := make([]uintptr, 64)
	place, callers, hasCallers := strings.Cut(h.places(stack[:runtime.Callers(0, stack)]), " < ")
	if what == "exit" {
		// log.Fatal has just printed the reason.
		value = fmt.Sprintf("code %v [%s]", value, strings.TrimSpace(string(h.lastPrint)))
	}
	if hasCallers {
		callers = " [called from " + callers + "]"
	}
	h.current.Fatalf("%s: %s: %v%s", place, what, value, callers)
}

func (h *hooks) Print(text []byte, isStandard bool) bool {
	if !isStandard && !h.adaptor.LogsToFiles {
		return false
	}
	text = text[:min(len(text), printedMax)]
	h.lastPrint = append(h.lastPrint[:0], text...)
	if h.current.Verbose && len(h.printed) < printedMax {
		h.printed = append(h.printed, text...)
	}
	return true
}

// printStacks prints where the goroutines of a node wait in the tested code, the longest waits first.
func (h *host) printStacks(n *Node) {
	type wait struct{ reason, places string }
	counts, longest, locks := map[wait]int{}, map[wait]time.Duration{}, map[wait]bool{}
	n.process.Blocked(func(reason string, isLock bool, waited int64, stack []uintptr) {
		if slices.ContainsFunc(frames(stack), h.isTested) {
			one := wait{strings.TrimSuffix(reason, " (durable)"), h.places(stack)}
			counts[one], longest[one], locks[one] = counts[one]+1, max(longest[one], time.Duration(waited)), isLock
		}
	})
	for _, one := range slices.SortedFunc(maps.Keys(counts), func(one, other wait) int {
		return cmp.Or(cmp.Compare(longest[other], longest[one]), cmp.Compare(one.places, other.places))
	}) {
		seconds := longest[one].Seconds()
		h.printed = fmt.Appendf(h.printed, "%d × %s for %.1f s at %s\n", counts[one], one.reason, seconds, one.places)
		if h.failure == "" && locks[one] && longest[one] > deadlockTimeouts*h.adaptor.ElectionTimeout {
			h.failure = fmt.Sprintf("deadlock [a goroutine has waited %.0f s for the lock at %s]", seconds, one.places)
		}
	}
}
