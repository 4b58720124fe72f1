package raft

// Persister is the disk of a server.
type Persister struct{ state, snapshot []byte }

// MakePersister returns an empty one.
func MakePersister() *Persister { return &Persister{} }

// Copy returns what survives a crash.
func (p *Persister) Copy() *Persister { return &Persister{p.state, p.snapshot} }

// Save is one atomic write.
func (p *Persister) Save(state, snapshot []byte) { p.state, p.snapshot = state, snapshot }

// ReadSnapshot returns the last snapshot.
func (p *Persister) ReadSnapshot() []byte { return p.snapshot }
