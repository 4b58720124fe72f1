//go:build rafture

// Only this file names the additions to the runtime. So editors, `go vet` and `go test` work with the usual runtime too.

package rafture

import "runtime"

func init() {
	patched.install = func(h *hooks) { runtime.SimInstall(h) }
	patched.newProcess = func() process { return new(runtime.SimProcess) }
	patched.yield = runtime.SimYield
}
