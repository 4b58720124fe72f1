// Errors and delays of the parts that the caller gives to the library. A run has one kind, until the faults end.

package main

import (
	"errors"
	"math/rand/v2"
	"time"
)

var errDevice = errors.New("input/output error")

// hits decides whether one call has this kind of trouble. A failed call has no effect.
func (s *store) hits(kind string) bool {
	return s.trouble == kind && !s.isInstalling && !s.node.Healed() && rand.N(4) == 0
}

// maybeFail is for a call that changes nothing.
func maybeFail[T any](s *store, kind string, result T) (none T, _ error) {
	if s.hits(kind) {
		return none, errDevice
	}
	return result, nil
}

func (s *store) maybeDelay() {
	if s.hits("slow-fsm") {
		time.Sleep(rand.N(2*electionTimeout) >> rand.N(6))
	}
}
