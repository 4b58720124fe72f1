// The lines of the protocol. A step takes a few microseconds, so the frequent lines go without encoding/json and without os.File.

package rafture

import (
	"bytes"
	"encoding/json"
	"io"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"unsafe"
)

// pipes reads standard input, and writes to this descriptor.
type pipes int

// A package may print at its start. So the shell gives the replies their own descriptor, and all other output goes to standard error.
const (
	replies     pipes = 3
	redirection       = "3>&1 >&2"
)

// transfer keeps the only processor of the runtime while it blocks. Handing it to another thread would take longer than a step.
func transfer(call, descriptor uintptr, data []byte) (int, error) {
	for {
		switch count, _, problem := syscall.RawSyscall(call, descriptor, uintptr(unsafe.Pointer(&data[0])), uintptr(len(data))); {
		case problem == syscall.EINTR:
		case problem != 0:
			return 0, problem
		case count == 0:
			return 0, io.EOF
		default:
			return int(count), nil
		}
	}
}

func (pipes) Read(target []byte) (int, error) { return transfer(syscall.SYS_READ, 0, target) }

func (p pipes) write(line []byte) (err error) {
	for count := 0; len(line) > 0 && err == nil; line = line[count:] {
		count, err = transfer(syscall.SYS_WRITE, uintptr(p), line)
	}
	return err
}

// quit ends the process, also on a goroutine of a node.
func quit(err error) {
	pipes(2).write([]byte(err.Error() + "\n"))
	syscall.Exit(1)
}

type request struct {
	Type, Name                                  string
	Node, Life, From, To, Peer, Message, Count  int
	Now, Random, Request, Command               uint64
	Voters, Joins, Saved, Add, Learners, Remove []int
	Settings                                    map[string]any
	Verbose, Delivered, Healed                  bool
}

var frequent = []string{"message", "tick", "written", "propose", "read"}

func (in *request) parse(line []byte) error {
	if in.parseFrequent(line) {
		return nil
	}
	slow := new(request)
	err := json.Unmarshal(line, slow)
	*in = *slow
	return err
}

// parseFrequent gives up at anything that it does not know.
func (in *request) parseFrequent(line []byte) bool {
	for pair := range bytes.SplitSeq(bytes.Trim(line, "{}"), []byte{','}) {
		key, value, _ := bytes.Cut(pair, []byte{':'})
		var number uint64
		for _, digit := range value {
			number = 10*number + uint64(digit-'0')
		}
		switch string(key) {
		case `"type"`:
			place := slices.Index(frequent, string(bytes.Trim(value, `"`)))
			if place < 0 {
				return false
			}
			in.Type = frequent[place]
		case `"healed"`:
			in.Healed = string(value) == "true"
		case `"node"`:
			in.Node = int(number)
		case `"from"`:
			in.From = int(number)
		case `"message"`:
			in.Message = int(number)
		case `"count"`:
			in.Count = int(number)
		case `"now"`:
			in.Now = number
		case `"random"`:
			in.Random = number
		case `"request"`:
			in.Request = number
		case `"command"`:
			in.Command = number
		default:
			return false
		}
	}
	return true
}

// object is JSON that is being written. Most methods leave an empty value out.
type object []byte

func (o *object) add(text string) *object {
	*o = append(*o, text...)
	return o
}

func (o *object) separate() *object {
	if last := len(*o) - 1; last >= 0 && (*o)[last] != '{' && (*o)[last] != '[' {
		o.add(",")
	}
	return o
}

func (o *object) begin() *object          { return o.separate().add("{") }
func (o *object) end() *object            { return o.add("}") }
func (o *object) key(name string) *object { return o.separate().add(`"`).add(name).add(`":`) }

func (o *object) number(name string, value uint64) *object {
	*o = strconv.AppendUint(*o.key(name), value, 10)
	return o
}

func (o *object) known(name string, value uint64) *object {
	if value == 0 {
		return o
	}
	return o.number(name, value)
}

func (o *object) flag(name string, isOn bool) *object {
	if !isOn {
		return o
	}
	return o.key(name).add("true")
}

func (o *object) text(name, value string) *object {
	if value == "" {
		return o
	}
	for _, letter := range []byte(value) {
		if letter < ' ' || letter > '~' || letter == '"' || letter == '\\' {
			return o.any(name, value)
		}
	}
	return o.key(name).add(`"`).add(value).add(`"`)
}

func (o *object) lines(name string, text []byte) *object {
	if len(text) == 0 {
		return o
	}
	return o.any(name, strings.Split(strings.TrimRight(string(text), "\n"), "\n"))
}

func (o *object) any(name string, texts any) *object {
	// Strings always have a JSON form.
	encoded, _ := json.Marshal(texts)
	return o.key(name).add(string(encoded))
}

func (o *object) objects(name string, all object) *object {
	if len(all) > 0 {
		*o = append(append(*o.key(name).add("["), all...), ']')
	}
	return o
}

func list[T int | uint64](o *object, name string, values []T) *object {
	o.key(name).add("[")
	for _, value := range values {
		*o = strconv.AppendUint(*o.separate(), uint64(value), 10)
	}
	return o.add("]")
}

// status writes a zero term if the run has had terms. A restart that forgets the term must not look like an unknown term.
func (o *object) status(s *Status, hasTerms bool) {
	if o.begin(); s.Role == "not-leader" {
		o.key("leads").add("false")
	} else {
		o.text("role", s.Role)
	}
	if hasTerms {
		o.number("term", s.Term)
	}
	o.known("vote", uint64(s.Vote)).known("leader", uint64(s.Leader)).known("last", s.Last)
	o.known("commit", s.Commit).known("applied", s.Applied).known("hash", s.Hash).flag("witness", s.Witness)
	list(list(list(list(o, "terms", s.Terms), "voters", s.Voters), "old_voters", s.OldVoters), "learners", s.Learners)
	o.key("followers").add("[")
	for _, one := range s.Followers {
		o.begin().number("node", uint64(one.Node)).number("matched", one.Matched).known("next", one.Next).end()
	}
	o.add("]}")
}
