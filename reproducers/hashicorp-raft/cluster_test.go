// Three voters with the library's stores in memory, and its NetworkTransport over net.Pipe.
// The tests run in testing/synctest, so all time is virtual.

package reproducers

import (
	"errors"
	"io"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

type node struct {
	*raft.Raft
	id        raft.ServerID
	config    *raft.Config
	logs      raft.LogStore
	stable    raft.StableStore
	snapshots raft.SnapshotStore
	machine   *raft.MockFSM
	incoming  chan net.Conn
	// A test may wrap the transport.
	wrap func(*transport) raft.Transport
}

type cluster struct {
	t     *testing.T
	nodes map[raft.ServerID]*node
	// Only the candidate's requests for pre-votes arrive, so a test decides who wins.
	candidate atomic.Pointer[node]
	isolated  atomic.Pointer[[]*node]
	// While this is set, heartbeats reach the isolated node.
	heartbeatsPass atomic.Bool
}

// newCluster makes nodes that a test can change before it calls start.
func newCluster(t *testing.T) (c *cluster, n1, n2, n3 *node) {
	c = &cluster{t: t, nodes: map[raft.ServerID]*node{}}
	c.isolate()
	return c, c.add("n1"), c.add("n2"), c.add("n3")
}

func (c *cluster) add(id raft.ServerID) *node {
	config, store := raft.DefaultConfig(), raft.NewInmemStore()
	config.LocalID, config.Logger = id, hclog.NewNullLogger()
	c.nodes[id] = &node{
		id: id, config: config, logs: store, stable: store, snapshots: raft.NewInmemSnapshotStore(),
		incoming: make(chan net.Conn), wrap: func(t *transport) raft.Transport { return t },
	}
	return c.nodes[id]
}

// slowTimers lets a leader keep its role for a minute after a cut, as if its process were paused.
func (n *node) slowTimers() {
	n.config.HeartbeatTimeout, n.config.ElectionTimeout, n.config.LeaderLeaseTimeout = time.Minute, time.Minute, time.Minute
}

// start makes n1 the leader of term 2. All logs then end at index 2.
func (c *cluster) start() {
	for _, n := range c.nodes {
		c.run(n)
	}
	voters := []raft.Server{{ID: "n1", Address: "n1"}, {ID: "n2", Address: "n2"}, {ID: "n3", Address: "n3"}}
	for _, voter := range voters {
		c.check(c.nodes[voter.ID].BootstrapCluster(raft.Configuration{Servers: voters}).Error())
	}
	c.t.Cleanup(func() {
		for _, n := range c.nodes {
			c.check(n.Shutdown().Error())
		}
	})
	c.elect(c.nodes["n1"])
}

func (c *cluster) run(n *node) {
	network := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: &pipes{c, n, make(chan struct{})}, Logger: n.config.Logger, Timeout: time.Second,
		MaxRPCsInFlight: 1, // Without a pipeline, each append passes the filter below.
	})
	var err error
	n.machine = &raft.MockFSM{}
	n.Raft, err = raft.NewRaft(n.config, n.machine, n.logs, n.stable, n.snapshots, n.wrap(&transport{network, c, n}))
	c.check(err)
}

// isolate cuts these nodes off from the rest, and heals all other links.
func (c *cluster) isolate(nodes ...*node) { c.isolated.Store(&nodes) }

func (c *cluster) isIsolated(n *node) bool { return slices.Contains(*c.isolated.Load(), n) }

// elect lets the candidates try in turns, and returns the winner.
func (c *cluster) elect(candidates ...*node) *node {
	defer c.candidate.Store(nil)
	for second := range 300 {
		n := candidates[second/10%len(candidates)]
		c.candidate.Store(n)
		time.Sleep(time.Second)
		if synctest.Wait(); n.State() == raft.Leader {
			return n
		}
	}
	c.t.Fatal("no leader")
	return nil
}

func (n *node) write(value string) error { return n.Apply([]byte(value), 0).Error() }

// mustHave reads at a leader, after a barrier.
func (c *cluster) mustHave(n *node, value string) {
	c.t.Helper()
	c.check(n.Barrier(0).Error())
	if values := n.machine.Logs(); !slices.ContainsFunc(values, func(one []byte) bool { return string(one) == value }) {
		c.t.Fatalf("BUG: the write of %s was acknowledged, but the leader %s has %s", value, n.id, values)
	}
}

func (c *cluster) check(err error) {
	if c.t.Helper(); err != nil {
		c.t.Fatal(err)
	}
}

// transport drops the requests that the test does not let through. TimeoutNow always arrives.
type transport struct {
	*raft.NetworkTransport
	c    *cluster
	from *node
}

var errLost = errors.New("no reply")

func (t *transport) isCut(to raft.ServerID) bool {
	return t.c.isIsolated(t.from) != t.c.isIsolated(t.c.nodes[to])
}

func (t *transport) AppendEntries(id raft.ServerID, to raft.ServerAddress, request *raft.AppendEntriesRequest, reply *raft.AppendEntriesResponse) error {
	isHeartbeat := request.PrevLogEntry == 0 && len(request.Entries) == 0
	if t.isCut(id) && !(isHeartbeat && t.c.heartbeatsPass.Load() && !t.c.isIsolated(t.from)) {
		return errLost
	}
	return t.NetworkTransport.AppendEntries(id, to, request, reply)
}

func (t *transport) RequestPreVote(id raft.ServerID, to raft.ServerAddress, request *raft.RequestPreVoteRequest, reply *raft.RequestPreVoteResponse) error {
	if t.isCut(id) || t.from != t.c.candidate.Load() {
		return errLost
	}
	return t.NetworkTransport.RequestPreVote(id, to, request, reply)
}

func (t *transport) RequestVote(id raft.ServerID, to raft.ServerAddress, request *raft.RequestVoteRequest, reply *raft.RequestVoteResponse) error {
	if t.isCut(id) {
		return errLost
	}
	return t.NetworkTransport.RequestVote(id, to, request, reply)
}

func (t *transport) InstallSnapshot(id raft.ServerID, to raft.ServerAddress, request *raft.InstallSnapshotRequest, reply *raft.InstallSnapshotResponse, data io.Reader) error {
	if t.isCut(id) {
		return errLost
	}
	return t.NetworkTransport.InstallSnapshot(id, to, request, reply, data)
}

// pipes is a raft.StreamLayer.
type pipes struct {
	c      *cluster
	owner  *node
	closed chan struct{}
}

func (p *pipes) Dial(to raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	near, far := net.Pipe()
	select {
	case p.c.nodes[raft.ServerID(to)].incoming <- far:
		return near, nil
	case <-time.After(timeout):
		return nil, errLost
	}
}

func (p *pipes) Accept() (net.Conn, error) {
	select {
	case connection := <-p.owner.incoming:
		return connection, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

func (p *pipes) Addr() net.Addr { return &net.UnixAddr{Name: string(p.owner.id)} }
func (p *pipes) Close() error   { close(p.closed); return nil }
