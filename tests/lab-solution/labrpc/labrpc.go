// Package labrpc has the one type of the lab's network that a solution sees.
package labrpc

// ClientEnd is the way to one peer.
type ClientEnd struct{ _ int }

// Call loses each request. So a test passes only if rafture has taken its place.
func (e *ClientEnd) Call(method string, args any, reply any) bool { return false }
