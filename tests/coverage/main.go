// A store of one node that speaks RESP. tests/suite/coverage.rs explains its marked lines.
package main

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"sync"
	"syscall"
)

var (
	lock     sync.Mutex
	requests int
	life     int64
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// mark adds one byte to a file that no fault reaches.
func mark(letter string) {
	file := must(os.OpenFile(os.Args[2], os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644))
	defer file.Close()
	must(file.WriteString(letter))
}

func once() {
	switch life {
	case 0:
		mark("a") // once
	case 1:
		mark("b") // once
	case 2:
		mark("c") // once
	case 1000:
		mark("z") // never
	}
	if os.Getenv("PANIC") != "" {
		panic("the test wants it")
	}
}

func answer(words []string) string {
	lock.Lock()
	defer lock.Unlock()
	requests++
	if requests == 20 {
		once()
	}
	if requests >= 20 {
		fmt.Println("now")
	}
	if len(words) < 2 {
		return "+PONG\r\n"
	}
	file, folder := must(os.OpenFile(words[1], os.O_CREATE|os.O_RDWR, 0o644)), must(os.Open("."))
	defer file.Close()
	defer folder.Close()
	if len(words) > 2 {
		must(fmt.Fprintf(file, "%-20s", words[2]))
	}
	must(0, file.Sync())
	must(0, folder.Sync())
	value := strings.TrimSpace(string(must(os.ReadFile(words[1]))))
	if len(words) > 2 {
		return "+OK\r\n"
	} else if value == "" {
		return "$-1\r\n"
	}
	return fmt.Sprintf("$%d\r\n%s\r\n", len(value), value)
}

func serve(connection net.Conn) {
	defer connection.Close()
	for lines := bufio.NewScanner(connection); lines.Scan(); {
		var words []string
		for count := must(strconv.Atoi(lines.Text()[1:])); len(words) < count && lines.Scan() && lines.Scan(); {
			words = append(words, lines.Text())
		}
		fmt.Fprint(connection, answer(words))
	}
}

// shutDown ends as etcd does: by the signal, so that Go writes no counters.
func shutDown(signals chan os.Signal) {
	<-signals
	signal.Reset(syscall.SIGTERM)
	if syscall.Getpid() > 0 {
		must(0, syscall.Kill(syscall.Getpid(), syscall.SIGTERM)) // last
	}
}

func main() {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGTERM)
	go shutDown(signals)
	mark("")
	life = must(os.Stat(os.Args[2])).Size()
	listener := must(net.Listen("tcp", os.Args[1]))
	for {
		go serve(must(listener.Accept()))
	}
}
