// A client process for rafture. Change Connection; the rest is the protocol.
//
// Each connection has its own goroutine. An error or a panic leaves the outcome of a request unknown, and ends the connection.
// Only errors that wrap ErrRefused or ErrFailed are definite. The context of a call ends when nobody waits for it any more.
// A method returns only when the server has answered. So wait for each future or goroutine, and return its error.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"strings"
	"sync"
	"time"
)

// Connection is one client at one node. It must never send a write twice.
type Connection struct {
	socket net.Conn
	reader *bufio.Reader
}

// Connect connects to a node, such as n1 at 10.77.0.1:7000. It must change no data.
func (c *Connection) Connect(ctx context.Context, node, address string) (err error) {
	c.socket, err = new(net.Dialer).DialContext(ctx, "tcp", address)
	c.reader = bufio.NewReader(c.socket)
	return err
}

// Read returns the value of a key, and whether the key has one.
func (c *Connection) Read(ctx context.Context, key string) (value int64, found bool, err error) {
	reply, err := c.call(ctx, "GET", key)
	if err != nil || reply == "$-1" {
		return 0, false, err
	}
	if reply, err = c.reader.ReadString('\n'); err == nil {
		_, err = fmt.Sscan(reply, &value)
	}
	return value, true, err
}

// Write sets the value of a key.
func (c *Connection) Write(ctx context.Context, key string, value int64) error {
	_, err := c.call(ctx, "SET", key, value)
	return err
}

// Cas writes next if the key has the value old. It returns whether it did.
func (c *Connection) Cas(ctx context.Context, key string, old, next int64) (bool, error) {
	reply, err := c.call(ctx, "SET", key, next, "IFEQ", old)
	return reply == "+OK", err
}

// Operation is optional. It carries out an operation of `[workloads]`, and returns its result. The value is JSON.
func (c *Connection) Operation(ctx context.Context, name, key string, value json.RawMessage) (any, error) {
	if name == "take" {
		reply, err := c.call(ctx, "INCRBY", key, string(value))
		return json.Number(strings.TrimPrefix(reply, ":")), err
	}
	latest, found, err := c.Read(ctx, key)
	if !found {
		return nil, err
	}
	return latest, err
}

// Request is optional. It answers a `message` of the description, such as `status`.
func (c *Connection) Request(ctx context.Context, kind, argument string) (map[string]any, error) {
	return nil, fmt.Errorf("%w: the client does not know `%s`", ErrFailed, kind)
}

// Close ends a connection that Connect has made. A call that hangs may still be running.
func (c *Connection) Close() { c.socket.Close() }

func (c *Connection) call(ctx context.Context, words ...any) (string, error) {
	defer context.AfterFunc(ctx, c.Close)()
	if _, err := fmt.Fprint(c.socket, strings.TrimSpace(fmt.Sprintln(words...)), "\r\n"); err != nil {
		return "", err
	}
	reply, err := c.reader.ReadString('\n')
	if strings.HasPrefix(reply, "-MOVED") || strings.HasPrefix(reply, "-NOLEADER") {
		err = fmt.Errorf("%w: %s", ErrRefused, reply)
	} else if strings.HasPrefix(reply, "-") {
		err = errors.New(reply)
	}
	return strings.TrimSpace(reply), err
}

// ---- The kit. Nothing below needs a change. ----

var (
	// ErrRefused says that the request certainly had no effect, and that another node may carry it out.
	ErrRefused = errors.New("refused")
	// ErrFailed says that the request certainly had no effect.
	ErrFailed = errors.New("failed")

	output     = json.NewEncoder(os.Stdout)
	outputLock sync.Mutex
)

const timeout = 10 * time.Second

type message struct {
	Src, Dest string
	Body      struct {
		Type, Address, Argument, F string
		Key, From, To              int64
		Value                      json.RawMessage
		ID                         int64 `json:"msg_id"`
	}
}

func reply(m message, fields map[string]any, err error) {
	body := map[string]any{"type": m.Body.Type + "_ok", "in_reply_to": m.Body.ID}
	if err != nil {
		fields = map[string]any{"type": "error", "code": 13, "text": err.Error()}
	}
	if errors.Is(err, ErrRefused) {
		fields["code"] = 11
	} else if errors.Is(err, ErrFailed) {
		fields["code"] = 14
	}
	maps.Copy(body, fields)
	outputLock.Lock()
	defer outputLock.Unlock()
	if err := output.Encode(map[string]any{"body": body}); err != nil {
		panic(err)
	}
}

func carryOut(ctx context.Context, c *Connection, m message) (fields map[string]any, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("panic: %v", cause)
		}
	}()
	switch key := fmt.Sprint("k", m.Body.Key); m.Body.Type {
	case "connect":
		return nil, c.Connect(ctx, m.Dest, m.Body.Address)
	case "read":
		value, found, err := c.Read(ctx, key)
		if !found {
			return map[string]any{"value": nil}, err
		}
		return map[string]any{"value": value}, err
	case "write":
		var value int64
		if err := json.Unmarshal(m.Body.Value, &value); err != nil {
			return nil, err
		}
		return nil, c.Write(ctx, key, value)
	case "operation":
		result, err := c.Operation(ctx, m.Body.F, key, m.Body.Value)
		if cause, isError := result.(error); isError && err == nil {
			err = fmt.Errorf("the result is an error: %v", cause)
		}
		if err != nil {
			return nil, err
		}
		text, err := json.Marshal(result)
		return map[string]any{"value": json.RawMessage(text)}, err
	case "cas":
		written, err := c.Cas(ctx, key, m.Body.From, m.Body.To)
		if !written {
			fields = map[string]any{"type": "error", "code": 22, "text": "the key has another value"}
		}
		return fields, err
	}
	fields, err = c.Request(ctx, m.Body.Type, m.Body.Argument)
	for _, field := range fields {
		// As JSON, an error would be an empty object in a success.
		if cause, isError := field.(error); isError && err == nil {
			err = fmt.Errorf("a field is an error: %v", cause)
		}
	}
	return fields, err
}

func serve(ctx context.Context, inbox chan message) {
	var c Connection
	for m := range inbox {
		fields, err := carryOut(ctx, &c, m)
		if m.Body.Type == "connect" && err == nil {
			context.AfterFunc(ctx, c.Close)
		}
		reply(m, fields, err)
	}
}

func main() {
	// What the driver prints goes to the log, and not between the responses.
	os.Stdout = os.Stderr
	inboxes, cancels := map[string]chan message{}, map[string]context.CancelFunc{}
	for input := json.NewDecoder(os.Stdin); input.More(); {
		var m message
		if err := input.Decode(&m); err != nil {
			panic(err)
		}
		switch m.Body.Type {
		case "init":
			reply(m, nil, nil)
		case "close":
			cancels[m.Src]()
			close(inboxes[m.Src])
			delete(cancels, m.Src)
			delete(inboxes, m.Src)
		case "connect":
			ctx, cancel := context.WithCancel(context.Background())
			inboxes[m.Src], cancels[m.Src] = make(chan message, 1), cancel
			go serve(ctx, inboxes[m.Src])
			fallthrough
		default:
			inboxes[m.Src] <- m
		}
	}
}
