// The stable store, which has the term and the vote.

package main

import (
	"bytes"
	"encoding/binary"
	"errors"

	"github.com/hashicorp/raft"
)

// The library tells its vote only to this store. 1.6 tells its term only to it, or with a lock.
const termKey, voteTermKey, candidateKey = "CurrentTerm", "LastVoteTerm", "LastVoteCand"

func (s *store) Set(key, value []byte) error {
	name := string(key)
	// The library panics by design if it cannot save its term.
	if name != termKey && s.hits("votes") {
		s.isVoting = false
		return errDevice
	}
	s.isVoting = s.isVoting || name == voteTermKey && !bytes.Equal(value, s.finished.values[name])
	err := s.write(func(d *disk) { d.values[name] = value })
	s.isVoting = s.isVoting && name != candidateKey
	return err
}

func (s *store) SetUint64(key []byte, value uint64) error {
	return s.Set(key, binary.AppendUvarint(nil, value))
}

func (s *store) Get(key []byte) ([]byte, error) {
	value, has := s.finished.values[string(key)]
	if !has && s.node.Flag("not_found_error") {
		return nil, errors.New("not found")
	}
	return maybeFail(s, "reads", value)
}

func (s *store) GetUint64(key []byte) (uint64, error) {
	value, err := s.Get(key)
	number, _ := binary.Uvarint(value)
	return number, err
}

func (d *disk) number(key string) uint64 {
	number, _ := binary.Uvarint(d.values[key])
	return number
}

// vote is what the library would read as its vote in this term, or 0.
func (s *store) vote(term uint64) int {
	candidate := s.finished.values[candidateKey]
	if s.isVoting || candidate == nil || s.finished.number(voteTermKey) != term {
		return 0
	}
	return nodeAt(raft.ServerAddress(candidate))
}
