//go:build coverage

// The simulator kills its adaptors, so a build with coverage must write its counters from time to time.

package rafture

import (
	"errors"
	"os"
	"runtime/coverage"
	"time"
)

func init() {
	last := time.Now()
	betweenRuns = func() {
		if folder := os.Getenv("GOCOVERDIR"); time.Since(last) > 5*time.Second {
			last = time.Now()
			if err := errors.Join(coverage.WriteCountersDir(folder), coverage.ClearCounters()); err != nil {
				quit(err)
			}
		}
	}
}
