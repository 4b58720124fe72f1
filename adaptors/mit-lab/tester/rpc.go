// The RPCs of a solution.

package tester

import (
	"bytes"
	"encoding/gob"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"time"

	"rafture"
)

// A copier passes values through gob, as labrpc does: private fields are lost, and zero fields overwrite nothing.
// It lasts, because a new decoder takes much longer than a step.
type copier struct {
	*gob.Encoder
	*gob.Decoder
}

var idleCopier *copier

func (s *server) copy(method string, from any, to reflect.Value) reflect.Value {
	// After an error or a panic, the stream is broken and does not come back.
	own := idleCopier
	if idleCopier = nil; own == nil {
		stream := new(bytes.Buffer)
		own = &copier{gob.NewEncoder(stream), gob.NewDecoder(stream)}
	}
	err := own.Encode(from)
	if err == nil {
		err = own.DecodeValue(to)
	}
	if err != nil {
		s.node.Fatalf("labgob cannot carry the RPC %s [%v]", method, err)
	}
	idleCopier = own
	return to
}

// message has a copy of the body, because the sender may change it later.
func (s *server) message(kind string, body any) rafture.Message {
	copied := s.copy(kind, body, reflect.New(reflect.TypeOf(body))).Elem()
	message := rafture.Message{Kind: kind, Body: copied.Interface()}
	if fields := reflect.Indirect(copied); s.node.Verbose && fields.Kind() == reflect.Struct && fields.FieldByName("Term").CanInt() {
		message.Term = uint64(max(fields.FieldByName("Term").Int(), 0))
	}
	return message
}

// Call stands for ClientEnd.Call.
func Call(end any, method string, args, reply any) bool {
	for _, s := range servers {
		if s != nil && slices.Contains(s.ends, end) {
			return s.call(slices.Index(s.ends, end)+1, method[strings.LastIndex(method, ".")+1:], args, reply)
		}
	}
	panic("Call at a ClientEnd that Make did not get")
}

func (s *server) call(to int, method string, args, reply any) bool {
	// That is just more than a round trip in the unreliable scenarios.
	shortest := s.node.ElectionTimeout / 5
	timeout := shortest + rand.N(shortest/2+time.Duration(s.node.Number("rpc_timeout_ms"))*time.Millisecond)
	body, ok := s.node.Call(to, s.message(method, args), timeout)
	if ok {
		s.copy(method, body, reflect.ValueOf(reply))
	}
	return ok
}

func (s *server) dispatch(input rafture.Input) {
	method := input.Message.Kind
	handler, isKnown := s.handlers[method]
	if !isKnown {
		handler = reflect.ValueOf(s.raft).MethodByName(method)
		if !handler.IsValid() || handler.Type().NumIn() != 2 || handler.Type().In(1).Kind() != reflect.Pointer {
			s.node.Fatalf("Raft has no handler for the RPC %s [it must be exported, and take the arguments and a pointer to the reply]", method)
		}
		s.handlers[method] = handler
	}
	args, reply := reflect.ValueOf(input.Message.Body), reflect.New(handler.Type().In(1).Elem())
	if wanted := handler.Type().In(0); args.Type() != wanted {
		args = s.copy(method, input.Message.Body, reflect.New(wanted)).Elem()
	}
	handler.Call([]reflect.Value{args, reply})
	s.node.Reply(input, s.message(method+"-reply", reply.Interface()))
}
