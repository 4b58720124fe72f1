// Measures the election timeout of a library that does not state it.

package rafture

import (
	"bytes"
	"encoding/json"
	"fmt"
	"time"
)

const (
	probes = 12
	// Each probe ends after so many elections, so many steps, or this time.
	probeElections = 5
	probeSteps     = 20_000
	probeTime      = 30 * time.Second
	// Below it, the heartbeats and RPC timeouts of a library matter more than its election timeout.
	timeoutMin = 300 * time.Millisecond
)

// measureTimeout lets a node wait for peers that never answer. The timeout is the longest time between its messages, or between its terms.
func (h *host) measureTimeout() {
	// Nodes get the settings as JSON has them.
	first, settings := map[string]any{}, map[string]any{}
	for name, values := range h.adaptor.Settings {
		if len(values) > 0 {
			first[name] = values[0]
		}
	}
	if text, err := json.Marshal(first); err == nil {
		json.Unmarshal(text, &settings)
	}
	h.adaptor.ElectionTimeout = timeoutMin
	var longest uint64
	for probe := range probes {
		h.answer(&request{Type: "reset"})
		in := request{Type: "start", Node: 1 + probe%3, Life: 1, Voters: []int{1, 2, 3}, Settings: settings}
		in.Now, in.Random = uint64(probe)*1_234_567, uint64(probe)*probeSteps
		longest = max(longest, h.probe(in))
		// The first run will report it.
		if h.failure != "" {
			return
		}
	}
	if longest == 0 {
		quit(fmt.Errorf("%s: a node without a leader starts no election within %v", h.adaptor.Name, probeTime))
	}
	h.adaptor.ElectionTimeout = max(timeoutMin, (time.Duration(longest) * time.Microsecond).Round(50*time.Millisecond))
}

func (h *host) probe(in request) (longest uint64) {
	end, sentAt, termAt, term := in.Now+uint64(probeTime.Microseconds()), in.Now, in.Now, uint64(0)
	for step, elections := 0, 0; step < probeSteps && elections < probeElections && in.Now < end; step++ {
		h.answer(&in)
		n := h.current
		if bytes.Contains(h.outputs, []byte(`"send"`)) {
			longest, sentAt = max(longest, in.Now-sentAt, 1), in.Now
		}
		if n.status.Term > term {
			longest, termAt, term, elections = max(longest, in.Now-termAt), in.Now, n.status.Term, elections+1
		}
		switch in.Random++; {
		case h.failure == "" && len(n.unfinished) > 0:
			in.Type, in.Count = "written", len(n.unfinished)
		case h.failure == "" && n.timer != 0:
			in.Type, in.Now = "tick", uint64(n.timer-epoch)/1000+1
		default:
			return longest
		}
	}
	return longest
}
