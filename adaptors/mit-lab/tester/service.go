// The service above Raft: it reads applyCh, and makes snapshots.

package tester

import (
	"bytes"
	"encoding/gob"
	"reflect"
)

type service struct {
	// The command at each index from 1. An entry that Raft has added itself is 0.
	log []int
	// The number of commands in it.
	length int
	// The index of the last snapshot.
	covered int
	// The request of each command that this server was given.
	requests map[int]uint64
	// The simulator wants a snapshot.
	asked chan struct{}
}

// applyAll calls Snapshot on the goroutine that reads applyCh, as MIT's tester does.
func (s *server) applyAll(applied reflect.Value) {
	cases := []reflect.SelectCase{{Dir: reflect.SelectRecv, Chan: applied}, {Dir: reflect.SelectRecv, Chan: reflect.ValueOf(s.asked)}}
	for {
		switch chosen, message, isOpen := reflect.Select(cases); {
		case chosen == 1:
			s.snapshot()
		case !isOpen:
			s.node.Fatalf("applyCh was closed while the server runs")
		case s.Snapshots && message.FieldByName("SnapshotValid").Bool():
			term, index := message.FieldByName("SnapshotTerm"), message.FieldByName("SnapshotIndex")
			s.install(whole(term), whole(index), message.FieldByName("Snapshot").Bytes())
		case message.FieldByName("CommandValid").Bool():
			command, _ := message.FieldByName("Command").Interface().(int)
			s.apply(whole(message.FieldByName("CommandIndex")), max(command, 0))
		}
	}
}

func whole(number reflect.Value) int { return int(number.Convert(reflect.TypeFor[int]()).Int()) }

func (s *server) apply(index, command int) {
	// Only the tests of part D refuse an index that was applied, such as the dummy entry 0. It must have the same command.
	if index <= len(s.log) && (s.SkipsOldCommands || !s.Snapshots) && (index < 1 || s.log[index-1] == command) {
		return
	}
	if index != len(s.log)+1 {
		s.node.Fatalf("applyCh is out of order [it has index %d with command %d after index %d]", index, command, len(s.log))
	}
	if s.log = append(s.log, command); command > 0 {
		s.length++
		s.node.Apply(uint64(command))
	}
	if request, isOwn := s.requests[command]; isOwn {
		delete(s.requests, command)
		s.node.OK(request, s.length)
	}
	if s.Snapshots {
		if interval := s.node.Number("snapshot_interval"); interval > 0 && (index+1)%interval == 0 {
			s.snapshot()
		}
	}
}

// A snapshot begins with its index in gob, as that of MIT's tester does. Some solutions read it.
func (s *server) snapshot() {
	if len(s.log) > s.covered {
		var data bytes.Buffer
		encoder := gob.NewEncoder(&data)
		s.covered = len(s.log)
		encoder.Encode(s.covered)
		encoder.Encode(s.log)
		s.raft.(interface{ Snapshot(int, []byte) }).Snapshot(s.covered, data.Bytes())
	}
}

func (s *server) install(term, index int, data []byte) {
	type asker interface{ CondInstallSnapshot(int, int, []byte) bool }
	if s.AsksToInstall && !s.raft.(asker).CondInstallSnapshot(term, index, data) {
		return
	}
	// The tests without snapshots ignore such a message, and a server without a snapshot may send it at its start.
	if len(data) == 0 && index <= 0 {
		return
	}
	if s.restore(data, "applyCh"); s.covered != index {
		s.node.Fatalf("SnapshotIndex does not fit the snapshot [it is %d, but the service made this snapshot at index %d]", index, s.covered)
	}
}

func (s *server) restore(data []byte, source string) {
	decoder := gob.NewDecoder(bytes.NewReader(data))
	if s.log = nil; decoder.Decode(&s.covered) != nil || decoder.Decode(&s.log) != nil {
		s.node.Fatalf("%s has a snapshot that the service did not make [%d bytes]", source, len(data))
	}
	var commands []uint64
	for _, command := range s.log {
		if command > 0 {
			commands = append(commands, uint64(command))
		}
	}
	s.length = len(commands)
	s.node.Restore(commands)
}
