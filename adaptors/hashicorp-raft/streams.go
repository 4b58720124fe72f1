// Connections for the library's own transport. Each write is one message, and after a lost one nothing more is read.

package main

import (
	"bytes"
	"io"
	"net"
	"os"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"rafture"
)

// The first byte of a request is its place in this list.
var requestKinds = []string{"append", "vote", "install-snapshot", "timeout-now", "pre-vote"}

// Go's listeners probe an idle connection after this time. A sender has given up by then, so the probe ends the connection.
const keepAlive = 15 * time.Second

// streams is a raft.StreamLayer.
type streams struct {
	node     *rafture.Node
	accepted chan net.Conn
}

// A stream is one end of a connection.
type stream struct {
	// The node in the life in which it has opened or accepted the connection.
	node       *rafture.Node
	peer       int
	other      *stream
	isAccepted bool
	// That of the last request.
	kind string
	// Segments have numbers, because messages can pass each other.
	sent, next int
	segments   map[int][]byte
	isClosed   bool
	changed    chan struct{}
	deadline   time.Time
}

// A segment with nil data resets the connection, and one with empty data ends it.
type segment struct {
	to     *stream
	Number int
	Data   []byte
}

func newStreams(node *rafture.Node) *streams { return &streams{node, make(chan net.Conn)} }

func newStream(peer int) *stream {
	return &stream{peer: peer, segments: map[int][]byte{}, changed: make(chan struct{}, 1)}
}

func (s *streams) Dial(to raft.ServerAddress, _ time.Duration) (net.Conn, error) {
	own, other := newStream(nodeAt(to)), newStream(s.node.ID)
	own.node, own.other, other.other, other.isAccepted = s.node, other, own, true
	return own, nil
}

func (s *streams) receive(input rafture.Input) {
	one := input.Message.Body.(segment)
	c, isNew := one.to, one.to.node == nil
	if isNew {
		c.node = s.node
	}
	if c.node != s.node || c.isClosed {
		if len(one.Data) > 0 {
			s.node.Send(input.Peer, rafture.Message{Kind: "reset", Body: segment{to: c.other}})
		}
		return
	}
	c.segments[one.Number], c.isClosed = one.Data, one.Data == nil
	c.wake()
	if isNew {
		s.accepted <- c
	}
}

func (s *streams) Accept() (net.Conn, error) { return <-s.accepted, nil }
func (s *streams) Addr() net.Addr            { return &net.UnixAddr{Name: string(localAddress(s.node))} }
func (s *streams) Close() error              { return nil }

func (c *stream) wake() {
	select {
	case c.changed <- struct{}{}:
	default:
	}
}

func (c *stream) Read(target []byte) (int, error) {
	for !c.isClosed && c.segments[c.next] == nil {
		var expired <-chan time.Time
		if !c.deadline.IsZero() {
			expired = time.After(time.Until(c.deadline))
		} else if c.other.kind == "install-snapshot" {
			// Only this read blocks the main goroutine. Other dead connections do no harm, so they need no timer.
			expired = time.After(keepAlive)
		}
		select {
		case <-c.changed:
		case <-expired:
			return 0, os.ErrDeadlineExceeded
		}
	}
	if c.isClosed {
		return 0, syscall.ECONNRESET
	}
	if len(c.segments[c.next]) == 0 {
		return 0, io.EOF
	}
	count := copy(target, c.segments[c.next])
	if c.segments[c.next] = c.segments[c.next][count:]; len(c.segments[c.next]) == 0 {
		delete(c.segments, c.next)
		c.next++
	}
	return count, nil
}

func (c *stream) Write(data []byte) (int, error) {
	if c.isClosed {
		return 0, syscall.EPIPE
	}
	if c.isAccepted {
		c.kind = c.other.kind + "-reply"
	} else if c.kind != "install-snapshot" && int(data[0]) < len(requestKinds) {
		c.kind = requestKinds[data[0]]
	}
	c.node.Send(c.peer, rafture.Message{Kind: c.kind, Body: segment{c.other, c.sent, bytes.Clone(data)}})
	c.sent++
	return len(data), nil
}

func (c *stream) Close() error {
	if !c.isClosed && !c.isAccepted {
		c.node.Send(c.peer, rafture.Message{Kind: "close", Body: segment{c.other, c.sent, []byte{}}})
	}
	c.isClosed = true
	c.wake()
	return nil
}

func (c *stream) SetDeadline(at time.Time) error     { c.deadline = at; return nil }
func (c *stream) SetReadDeadline(at time.Time) error { return c.SetDeadline(at) }
func (c *stream) SetWriteDeadline(time.Time) error   { return nil }
func (c *stream) LocalAddr() net.Addr                { return c.other.RemoteAddr() }
func (c *stream) RemoteAddr() net.Addr               { return &net.UnixAddr{Name: string(address(c.peer))} }
