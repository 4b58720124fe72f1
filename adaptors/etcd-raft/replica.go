// One node: passes each input to the library, and keeps its status.

package main

import (
	"cmp"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"rafture"
)

type replica struct {
	node    *rafture.Node
	raw     *raft.RawNode
	store   *store
	machine machine
	// The members that the library uses. It takes those of a snapshot before the state machine does.
	members confState
	// The status at the last Ready. In between, the library has entries that it does not show.
	status rafture.Status
	// The requests that wait for each command, and the reads without an answer.
	proposals map[uint64][]uint64
	reading   map[uint64]bool
	backlog
	clock
}

func start(node *rafture.Node) rafture.Replica {
	r := &replica{node: node, proposals: map[uint64][]uint64{}, reading: map[uint64]bool{}}
	r.store = openStore(node, &r.machine)
	r.restore(must(r.store.MemoryStorage.Snapshot()))
	r.members = r.machine.members
	config := config(node, r.store, r.machine.index)
	r.raw = must(raft.NewRawNode(config))
	if len(node.Joins) == 0 && r.store.shown.last() == 0 {
		var peers []raft.Peer
		for _, voter := range node.Voters {
			peers = append(peers, raft.Peer{ID: uint64(voter)})
		}
		check(r.raw.Bootstrap(peers))
	}
	r.work()
	r.startClock(config)
	return r
}

func (r *replica) Handle(input rafture.Input) {
	r.skipTicks()
	defer r.planTick(input)
	if m, is := input.Message.Body.(message); is && get(m.Type) == pb.MsgSnap {
		// The library takes the members of a snapshot at once. An older change must not be applied to them.
		r.inbox = append(r.inbox, task{run: func() { r.applyAll(); r.take(input) }, needsAdvance: true})
		r.work()
		return
	}
	r.input(func() { r.take(input) })
}

func (r *replica) take(input rafture.Input) {
	switch peer := uint64(input.Peer); cmp.Or(input.Name, input.Type) {
	case "message":
		isTaken(r.raw.Step(clone(input.Message.Body.(message))))
	case "propose":
		if isTaken(r.raw.Propose(encode(input.Command))) {
			r.proposals[input.Command] = append(r.proposals[input.Command], input.Request)
		} else {
			r.node.Fail(input.Request)
		}
	case "read":
		r.reading[input.Request] = true
		r.read(input.Request, r.node.Number("read_retries"))
	case "snapshot":
		r.compact()
	case "transfer":
		r.raw.TransferLeader(peer)
	case "change":
		r.proposeChange(input)
	case "receipt":
		r.raw.ReportSnapshot(peer, map[bool]raft.SnapshotStatus{true: raft.SnapshotFinish, false: raft.SnapshotFailure}[input.Delivered])
	case "campaign":
		isTaken(r.raw.Campaign())
	case "forget-leader":
		r.forgetLeader()
	case "update-node":
		isTaken(r.raw.ProposeConfChange(oldChange(pb.ConfChangeUpdateNode, input.Peer)))
	case "unreachable":
		if input.Peer != r.node.ID {
			r.raw.ReportUnreachable(peer)
		}
	}
}

// The manual leaves retries to the caller. A client also retries after an answer, if that answer is late or lost.
func (r *replica) read(request uint64, retries int) {
	r.raw.ReadIndex(encode(request))
	if retries > 0 && !r.node.Healed() {
		time.AfterFunc(rand.N(2*electionTimeout), func() { r.input(func() { r.read(request, retries-1) }) })
	}
}

func (r *replica) Status(status *rafture.Status) {
	*status = r.status
	status.Applied = r.machine.index
}

var roles = [...]string{
	raft.StateFollower: "follower", raft.StatePreCandidate: "pre-candidate", raft.StateCandidate: "candidate", raft.StateLeader: "leader",
}

// observe may be called only while the store shows all that the library has.
func (r *replica) observe() {
	basic, log, status := r.raw.BasicStatus(), r.store.shown, &r.status
	status.Role, status.Term, status.Vote, status.Leader = roles[basic.RaftState], get(basic.Term), int(get(basic.Vote)), int(basic.Lead)
	status.Last, status.Terms, status.Commit = log.last(), log.terms, get(basic.Commit)
	status.Voters, status.OldVoters = convert[int](r.members.Voters), convert[int](r.members.VotersOutgoing)
	status.Learners, status.Followers = convert[int](r.members.Learners), status.Followers[:0]
	if basic.RaftState == raft.StateLeader {
		r.raw.WithProgress(func(id uint64, _ raft.ProgressType, progress tracker.Progress) {
			status.Followers = append(status.Followers, rafture.Progress{Node: int(id), Matched: progress.Match, Next: progress.Next})
		})
		status.Followers = slices.DeleteFunc(status.Followers, func(one rafture.Progress) bool { return one.Node == r.node.ID })
	}
}

// hasNewStanding reports whether term, vote or role differ from the status.
func (r *replica) hasNewStanding() bool {
	basic := r.raw.BasicStatus()
	return get(basic.Term) != r.status.Term || int(get(basic.Vote)) != r.status.Vote || roles[basic.RaftState] != r.status.Role
}

// isTaken tells the refusals that a caller must expect from the errors that it must not get.
func isTaken(err error) bool {
	if !errors.Is(err, raft.ErrProposalDropped) && !errors.Is(err, raft.ErrStepPeerNotFound) {
		check(err)
	}
	return err == nil
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func convert[To, From int | uint64](nodes []From) []To {
	all := make([]To, len(nodes))
	for i, node := range nodes {
		all[i] = To(node)
	}
	return all
}

func encode(numbers ...uint64) []byte { return must(binary.Append(nil, binary.BigEndian, numbers)) }

func decode(data []byte) []uint64 {
	numbers := make([]uint64, len(data)/8)
	must(binary.Decode(data, binary.BigEndian, numbers))
	return numbers
}
