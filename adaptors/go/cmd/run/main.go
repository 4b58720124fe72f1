// Run builds an adaptor for the script `run`, and prints the path of the program. Its arguments are flags of `go build`.
package main

import (
	"fmt"
	"os"

	"rafture/build"
)

func main() {
	program, err := build.Job{Folder: os.Getenv("RAFTURE_FOLDER"), Flags: os.Args[1:]}.Run()
	// An empty path tells the script of the failure. For an exit code, `go run` would print a line of its own.
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
	}
	fmt.Println(program)
}
