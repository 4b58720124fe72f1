// Package marks counts the marks of regressions. Each edited package of a server gets a copy of this file.
package marks

import (
	"encoding/binary"
	"fmt"
	"os"
	"time"
)

//lint:file-ignore U1000 Only the edits call these functions.

// Without this file, marks and notes do nothing.
var marksFile = os.Getenv("RAFTURE_MARKS")

// mark appends a line with the name of a regression, the time, and the folder of this node.
func mark(name string) {
	if file, err := os.OpenFile(marksFile, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644); err == nil {
		defer file.Close()
		folder, _ := os.Getwd()
		fmt.Fprintln(file, name, time.Now().UnixMilli(), folder)
	}
}

// note keeps a number outside of the data folder, where it survives a power loss. All nodes share a name that begins with "../".
func note(name string, number uint64) {
	if marksFile == "" {
		return
	}
	if file, err := os.OpenFile(name+".note", os.O_WRONLY|os.O_CREATE, 0o644); err == nil {
		defer file.Close()
		file.Write(binary.LittleEndian.AppendUint64(nil, number))
	}
}

// noted returns the last number that note has kept, or 0.
func noted(name string) uint64 {
	if marksFile != "" {
		if number, _ := os.ReadFile(name + ".note"); len(number) == 8 {
			return binary.LittleEndian.Uint64(number)
		}
	}
	return 0
}
