// A cluster of RawNodes with MemoryStorage. Nothing happens unless a test calls settle.

package reproducers

import (
	"io"
	"log"
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

const electionTicks = 10

type node struct {
	*raft.RawNode
	config  raft.Config
	storage *raft.MemoryStorage
	// The state machine. A write is acknowledged when the node that took it has applied it.
	values  []string
	applied uint64
	reads   []raft.ReadState
	// Work that waits, in order, while the disk or the state machine is slow.
	unsaved               []*pb.Message
	unapplied             []*pb.Entry
	slowDisk, slowMachine bool
}

type cluster struct {
	nodes   []*node
	network []*pb.Message
	drops   func(*pb.Message) bool
}

// newCluster starts the voters, whose IDs count from 1, and elects n1.
func newCluster(config raft.Config, voters ...uint64) *cluster {
	c := &cluster{}
	config.ElectionTick, config.HeartbeatTick = electionTicks, 1
	config.MaxSizePerMsg, config.MaxInflightMsgs = 1<<20, 256
	config.Logger = &raft.DefaultLogger{Logger: log.New(io.Discard, "", 0)}
	for _, id := range voters {
		storage := raft.NewMemoryStorage()
		check(storage.ApplySnapshot(&pb.Snapshot{Metadata: &pb.SnapshotMetadata{
			Index: new(uint64(1)), Term: new(uint64(1)), ConfState: &pb.ConfState{Voters: voters},
		}}))
		config.ID, config.Storage = id, storage
		n := &node{config: config, storage: storage}
		n.restart()
		c.nodes = append(c.nodes, n)
	}
	c.isolate(raft.None)
	c.do(c.nodes[0].Campaign())
	return c
}

// restart keeps only what is in the storage.
func (n *node) restart() {
	raw, err := raft.NewRawNode(&n.config)
	check(err)
	*n = node{RawNode: raw, config: n.config, storage: n.storage}
}

// isolate cuts the links of one node, and heals all others.
func (c *cluster) isolate(id uint64) {
	c.drops = func(m *pb.Message) bool { return m.GetFrom() == id || m.GetTo() == id }
}

// do takes the result of a call, and lets the call take effect.
func (c *cluster) do(err error) {
	check(err)
	c.settle()
}

// read returns the state of a node, if the library confirms the read.
func (c *cluster) read(n *node) (values []string, ok bool) {
	n.reads = nil
	n.ReadIndex([]byte("read"))
	c.settle()
	return n.values, len(n.reads) > 0 && n.reads[0].Index <= n.applied
}

func (c *cluster) settle() {
	for {
		for _, n := range c.nodes {
			for c.work(n); n.HasReady(); c.work(n) {
				c.takeReady(n)
			}
		}
		if len(c.network) == 0 {
			return
		}
		m := c.network[0]
		c.network = c.network[1:]
		if m.GetFrom() == m.GetTo() || raft.IsLocalMsgTarget(m.GetFrom()) || !c.drops(m) {
			if err := c.nodes[m.GetTo()-1].Step(proto.CloneOf(m)); err != raft.ErrStepPeerNotFound {
				check(err)
			}
		}
	}
}

func (c *cluster) takeReady(n *node) {
	ready := n.Ready()
	n.reads = append(n.reads, ready.ReadStates...)
	if !n.config.AsyncStorageWrites {
		n.save(ready.HardState, ready.Entries)
		c.network = append(c.network, ready.Messages...)
		n.unapplied = append(n.unapplied, ready.CommittedEntries...)
		c.work(n)
		n.Advance(ready)
		return
	}
	for _, m := range ready.Messages {
		switch m.GetTo() {
		case raft.LocalAppendThread:
			n.unsaved = append(n.unsaved, m)
		case raft.LocalApplyThread:
			n.apply(m.Entries)
			c.network = append(c.network, m.Responses...)
		default:
			c.network = append(c.network, m)
		}
	}
}

func (c *cluster) work(n *node) {
	if !n.slowDisk {
		for _, m := range n.unsaved {
			n.save(&pb.HardState{Term: m.Term, Vote: m.Vote, Commit: m.Commit}, m.Entries)
			c.network = append(c.network, m.Responses...)
		}
		n.unsaved = nil
	}
	if !n.slowMachine {
		n.apply(n.unapplied)
		n.unapplied = nil
	}
}

func (n *node) save(state *pb.HardState, entries []*pb.Entry) {
	check(n.storage.Append(entries))
	if !raft.IsEmptyHardState(state) {
		check(n.storage.SetHardState(state))
	}
}

func (n *node) apply(entries []*pb.Entry) {
	for _, entry := range entries {
		if entry.GetType() == pb.EntryConfChange {
			change := &pb.ConfChange{}
			check(proto.Unmarshal(entry.Data, change))
			n.ApplyConfChange(change)
		} else if len(entry.Data) > 0 {
			n.values = append(n.values, string(entry.Data))
		}
		n.applied = entry.GetIndex()
	}
}

func (n *node) leads() bool { return n.BasicStatus().RaftState == raft.StateLeader }

// write proposes a value, which must then be acknowledged.
func (c *cluster) write(n *node, value string) {
	c.do(n.Propose([]byte(value)))
	if !slices.Contains(n.values, value) {
		panic("the write was not acknowledged: " + value)
	}
}

func removal(id uint64) *pb.ConfChange {
	return &pb.ConfChange{Type: pb.ConfChangeRemoveNode.Enum(), NodeId: &id}
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}
