// Package raft is etcd-io/raft behind the interface of MIT's lab. It solves nothing itself. The tests plant bugs in a copy of it.
package raft

import (
	"encoding/binary"
	"io"
	"log"
	"math"
	"slices"
	"sync"
	"time"

	etcd "go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"6.5840/labrpc"
)

// ApplyMsg is a command or a snapshot for the service. Its indexes count only commands.
type ApplyMsg struct {
	CommandValid, SnapshotValid               bool
	Command                                   any
	Snapshot                                  []byte
	CommandIndex, SnapshotTerm, SnapshotIndex int
}

// Raft is one server.
type Raft struct {
	mu        sync.Mutex
	peers     []*labrpc.ClientEnd
	persister *Persister
	node      *etcd.RawNode
	storage   *etcd.MemoryStorage
	members   pb.ConfState
	// The number of committed commands, and the library's index of each.
	count   int
	indexes map[int]uint64
	queue   chan ApplyMsg
}

// Letter carries a message of the library.
type Letter struct {
	Topic string
	Data  []byte
}

// Make starts a server.
func Make(peers []*labrpc.ClientEnd, me int, persister *Persister, applyCh chan ApplyMsg) *Raft {
	rf := &Raft{peers: peers, persister: persister, storage: etcd.NewMemoryStorage(), indexes: map[int]uint64{}, queue: make(chan ApplyMsg, 2000)}
	for peer := range peers {
		rf.members.Voters = append(rf.members.Voters, uint64(peer+1))
	}
	var saved pb.Message
	if saved.Unmarshal(persister.state); saved.Snapshot == nil {
		saved.Snapshot = &pb.Snapshot{Data: []byte{0}, Metadata: pb.SnapshotMetadata{Index: 1, ConfState: rf.members}}
	}
	rf.install(*saved.Snapshot)
	rf.storage.Append(saved.Entries)
	rf.storage.SetHardState(pb.HardState{Term: saved.Term, Vote: saved.Vote, Commit: saved.Snapshot.Metadata.Index})
	rf.node, _ = etcd.NewRawNode(&etcd.Config{
		ID: uint64(me + 1), ElectionTick: 5, HeartbeatTick: 1, Storage: rf.storage, MaxSizePerMsg: 1 << 20, MaxInflightMsgs: 1,
		DisableProposalForwarding: true, Logger: &etcd.DefaultLogger{Logger: log.New(io.Discard, "", 0)},
	})
	log.Printf("server %d wakes up", me)
	go func() {
		for message := range rf.queue {
			applyCh <- message
		}
	}()
	go func() {
		time.Sleep(time.Duration(me) * 13 * time.Millisecond)
		for range time.Tick(100 * time.Millisecond) {
			rf.step(rf.node.Tick)
		}
	}()
	return rf
}

// GetState returns the term, and whether this server leads.
func (rf *Raft) GetState() (int, bool) {
	rf.mu.Lock()
	defer rf.mu.Unlock()
	status := rf.node.BasicStatus()
	return int(status.Term), status.RaftState == etcd.StateLeader
}

// Start proposes a command. rafture reads only the last result.
func (rf *Raft) Start(command any) (_, _ int, isLeader bool) {
	rf.step(func() { isLeader = rf.node.Propose(binary.AppendUvarint(nil, uint64(command.(int)))) == nil })
	return
}

// Snapshot removes the entries up to a command.
func (rf *Raft) Snapshot(index int, snapshot []byte) {
	rf.step(func() {
		rf.storage.CreateSnapshot(rf.indexes[index], &rf.members, slices.Concat(binary.AppendUvarint(nil, uint64(index)), snapshot))
		rf.storage.Compact(rf.indexes[index])
		rf.persist()
	})
}

// Deliver is the only RPC.
func (rf *Raft) Deliver(letter *Letter, _ *bool) {
	var message pb.Message
	message.Unmarshal(letter.Data)
	rf.step(func() { rf.node.Step(message) })
}

func (rf *Raft) step(input func()) {
	rf.mu.Lock()
	defer rf.mu.Unlock()
	for input(); rf.node.HasReady(); {
		ready := rf.node.Ready()
		if !etcd.IsEmptySnap(ready.Snapshot) {
			data := rf.install(ready.Snapshot)
			rf.queue <- ApplyMsg{SnapshotValid: true, Snapshot: data, SnapshotIndex: rf.count}
		}
		if rf.storage.Append(ready.Entries); ready.MustSync || !etcd.IsEmptySnap(ready.Snapshot) {
			rf.persist()
		}
		for _, message := range ready.Messages {
			data, _ := message.Marshal()
			go func() {
				if rf.peers[message.To-1].Call("Raft.Deliver", &Letter{message.Type.String(), data}, new(bool)); message.Type == pb.MsgSnap {
					rf.step(func() { rf.node.ReportSnapshot(message.To, etcd.SnapshotFinish) })
				}
			}()
		}
		for _, entry := range ready.CommittedEntries {
			if command, length := binary.Uvarint(entry.Data); length > 0 {
				rf.count++
				rf.indexes[rf.count] = entry.Index
				rf.queue <- ApplyMsg{CommandValid: true, Command: int(command), CommandIndex: rf.count}
			}
		}
		rf.node.Advance(ready)
	}
}

// install returns the service's part of a snapshot. The number of commands comes before it.
func (rf *Raft) install(snapshot pb.Snapshot) []byte {
	count, length := binary.Uvarint(snapshot.Data)
	rf.count = int(count)
	rf.storage.ApplySnapshot(snapshot)
	return snapshot.Data[length:]
}

// A message of the library has fields for all that must be saved.
func (rf *Raft) persist() {
	snapshot, _ := rf.storage.Snapshot()
	last, _ := rf.storage.LastIndex()
	entries, _ := rf.storage.Entries(snapshot.Metadata.Index+1, last+1, math.MaxUint64)
	status := rf.node.BasicStatus()
	state, _ := (&pb.Message{Term: status.Term, Vote: status.Vote, Entries: entries, Snapshot: &snapshot}).Marshal()
	_, length := binary.Uvarint(snapshot.Data)
	rf.persister.Save(state, snapshot.Data[length:])
}
