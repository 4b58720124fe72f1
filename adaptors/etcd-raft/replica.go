// One node: passes each input to the library, and keeps its status.

package main

import (
	"cmp"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"rafture"
)

type replica struct {
	node    *rafture.Node
	library library
	store   *store
	machine machine
	// If the library is not told what is applied, it hands out the entries up to this index again.
	skipped uint64
	// The members that the library uses. It takes those of a snapshot before the state machine does.
	members confState
	// The status at the last Ready. In between, the library has entries that it does not show.
	status rafture.Status
	// The requests that wait for each command, and the reads without an answer.
	proposals map[uint64][]uint64
	reading   map[uint64]bool
	batch     batch
	backlog
	clock
}

func start(node *rafture.Node) rafture.Replica {
	r := &replica{node: node, proposals: map[uint64][]uint64{}, reading: map[uint64]bool{}}
	r.store = openStore(node, &r.machine)
	r.openMachine()
	r.members = r.machine.members
	config := config(node, r.store, r.machine.index)
	if node.Text("machine") == "durable-untold" {
		config.Applied, r.skipped = 0, r.machine.index
	}
	var peers []raft.Peer
	if len(node.Joins) == 0 && r.store.shown.last() == 0 {
		for _, voter := range node.Voters {
			peers = append(peers, raft.Peer{ID: uint64(voter)})
		}
	}
	r.library = openLibrary(node.Text("interface"), config, peers)
	r.work()
	r.startClock(config)
	return r
}

func (r *replica) Handle(input rafture.Input) {
	r.skipTicks()
	defer r.planTick(input)
	if r.takeQuiet(input.Message) {
		return
	}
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
		isTaken(r.library.Step(clone(input.Message.Body.(message))))
	case "propose":
		r.propose(input)
	case "read":
		r.reading[input.Request] = true
		r.read(input.Request, r.node.Number("read_retries"))
	case "snapshot":
		r.compact()
	case "transfer":
		r.library.TransferLeader(peer)
	case "change":
		r.proposeChange(input)
	case "receipt":
		r.library.ReportSnapshot(peer, map[bool]raft.SnapshotStatus{true: raft.SnapshotFinish, false: raft.SnapshotFailure}[input.Delivered])
	case "campaign":
		isTaken(r.library.Campaign())
	case "forget-leader":
		isTaken(r.library.(interface{ ForgetLeader() error }).ForgetLeader())
	case "update-node":
		r.submit(oldChange(pb.ConfChangeUpdateNode, input.Peer))
	case "unreachable":
		if input.Peer != r.node.ID {
			r.library.ReportUnreachable(peer)
		}
	}
}

// The manual leaves retries to the caller. A client also retries after an answer, if that answer is late or lost.
func (r *replica) read(request uint64, retries int) {
	r.library.ReadIndex(encode(request))
	if retries > 0 && !r.node.Healed() {
		r.after(rand.N(2*electionTimeout), func() { r.input(func() { r.read(request, retries-1) }) })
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
	basic, log, status := r.library.BasicStatus(), r.store.shown, &r.status
	status.Role, status.Term, status.Vote, status.Leader = roles[basic.RaftState], get(basic.Term), int(get(basic.Vote)), int(basic.Lead)
	status.Last, status.Terms, status.Commit = log.last(), log.terms, get(basic.Commit)
	status.Voters, status.OldVoters = convert[int](r.members.Voters), convert[int](r.members.VotersOutgoing)
	status.Learners, status.Followers = convert[int](r.members.Learners), status.Followers[:0]
	if basic.RaftState == raft.StateLeader {
		r.library.WithProgress(func(id uint64, _ raft.ProgressType, progress tracker.Progress) {
			status.Followers = append(status.Followers, rafture.Progress{Node: int(id), Matched: progress.Match, Next: progress.Next})
		})
		status.Followers = slices.DeleteFunc(status.Followers, func(one rafture.Progress) bool { return one.Node == r.node.ID })
	}
}

// hasNewStanding reports whether term, vote or role differ from the status.
func (r *replica) hasNewStanding() bool {
	basic := r.library.BasicStatus()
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
