// Package tester stands for MIT's tester: it starts the servers of a solution, and is their network, disk and service.
//
// The types of the lab differ from year to year, so it reaches them by reflection.
package tester

import (
	"reflect"
	"time"

	"rafture"
)

// Solution is what the sources say about a solution.
type Solution struct {
	// Package is its import path, and Year that of the lab.
	Package, Year string
	// These are the parts B, C and D.
	Replicates, Persists, Snapshots bool
	// AsksToInstall says that the service calls CondInstallSnapshot.
	AsksToInstall bool
	// SkipsOldCommands says that the service ignores an index that it has applied.
	SkipsOldCommands bool
}

// raft is what all years have in common.
type raft interface {
	Start(command any) (index, term int, isLeader bool)
	GetState() (term int, isLeader bool)
}

type server struct {
	Solution
	node      *rafture.Node
	raft      raft
	persister any
	ends      []any
	handlers  map[string]reflect.Value
	service
}

// The latest life of each node.
var servers [10]*server

// Serve serves the simulator. Its arguments are the functions Make and MakePersister.
func Serve(solution Solution, makeRaft, makePersister any) {
	adaptor := rafture.Adaptor{
		// MIT's reliable network has no delay at all, and solutions have short timeouts for their RPCs.
		Latency:  5 * time.Millisecond,
		Nodes:    []int{3, 3, 5},
		Promises: []string{"lab-limits"},
		// labrpc repeats no message, and the persister takes no time. Figure 2 has no no-op entry, so a new leader may wait for a command.
		Without: []string{"duplicate", "slow-disk", "power-loss", "catch-up"},
		// The longest time until a lost RPC returns false, besides a share of the election timeout. labrpc takes up to 7 s.
		Settings:    map[string][]any{"rpc_timeout_ms": {0, 2600, 7000}},
		Tested:      []string{solution.Package},
		LogsToFiles: true,
		Start: func(node *rafture.Node) rafture.Replica {
			return start(solution, node, reflect.ValueOf(makeRaft), reflect.ValueOf(makePersister))
		},
	}
	parts := "parts A to C"
	switch {
	case !solution.Replicates:
		parts, adaptor.Without = "part A", append(adaptor.Without, "kill", "serves", "majority")
	case !solution.Persists:
		parts, adaptor.Without = "parts A and B", append(adaptor.Without, "kill")
	case solution.Snapshots:
		parts, adaptor.Features = "parts A to D", []string{"snapshot"}
		adaptor.Settings["snapshot_interval"] = []any{0, 10, 3}
	}
	adaptor.Name = "mit-lab " + solution.Year + ", " + parts
	rafture.Serve(adaptor)
}

func start(solution Solution, node *rafture.Node, makeRaft, makePersister reflect.Value) *server {
	s, parameters := &server{Solution: solution, node: node, handlers: map[string]reflect.Value{}}, makeRaft.Type()
	servers[node.ID] = s
	s.persister = makePersister.Call(nil)[0].Interface()
	if len(node.Saved) > 0 {
		s.persister = copyOf(node.Saved[len(node.Saved)-1])
	}
	if snapshot := s.persister.(interface{ ReadSnapshot() []byte }).ReadSnapshot(); len(snapshot) > 0 {
		s.restore(snapshot, "the persister")
	}
	ends := reflect.Zero(parameters.In(0))
	for range node.Voters {
		end := reflect.New(parameters.In(0).Elem().Elem())
		ends, s.ends = reflect.Append(ends, end), append(s.ends, end.Interface())
	}
	applied := reflect.MakeChan(reflect.ChanOf(reflect.BothDir, parameters.In(3).Elem()), 0)
	me := reflect.ValueOf(node.ID - 1).Convert(parameters.In(1))
	s.raft = makeRaft.Call([]reflect.Value{ends, me, reflect.ValueOf(s.persister), applied})[0].Interface().(raft)
	s.requests, s.asked = map[int]uint64{}, make(chan struct{}, 1)
	go s.applyAll(applied)
	return s
}

// Saved is called after each change of a persister.
func Saved(persister any) {
	for _, s := range servers {
		if s != nil && s.persister == persister {
			s.node.ReplaceSync(copyOf(persister))
		}
	}
}

// copyOf takes what survives a crash, in the way of the tester of that year.
func copyOf(persister any) any {
	method := reflect.ValueOf(persister).MethodByName("Copy")
	if !method.IsValid() {
		method = reflect.ValueOf(persister).MethodByName("Checkpoint")
	}
	return method.Call(nil)[0].Interface()
}

func (s *server) Handle(input rafture.Input) {
	switch {
	case input.Type == "message":
		s.dispatch(input)
	case input.Type == "snapshot":
		select {
		case s.asked <- struct{}{}:
		default:
		}
	case input.Type == "propose" && s.Replicates:
		// The command may be applied before Start returns.
		s.requests[int(input.Command)] = input.Request
		if _, _, isLeader := s.raft.Start(int(input.Command)); !isLeader {
			s.node.Fail(input.Request)
		}
	}
}

func (s *server) Status(status *rafture.Status) {
	term, isLeader := s.raft.GetState()
	*status = rafture.Status{Role: "not-leader", Term: uint64(max(term, 0)), Applied: uint64(len(s.log))}
	if isLeader {
		status.Role = "leader"
	}
}
