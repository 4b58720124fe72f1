// Package build compiles a program with the deterministic runtime.
//
// It gives edited copies of some standard files to `go build -overlay`, so the Go installation never changes.
package build

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// A program that was not used for this long is removed from the cache.
const keepTime = 7 * 24 * time.Hour

// testedGo replaces an installed Go that does not fit. The script `run` names it too.
const testedGo = "go1.27.3"

// A misfit says why a version of Go cannot build a job.
type misfit string

func (why misfit) Error() string {
	return fmt.Sprintf("%s (hint: with GOTOOLCHAIN=%s, Go downloads the latest version that fits)", string(why), testedGo)
}

// Job is one build.
type Job struct {
	// Folder has the main package.
	Folder string
	// Test builds the tests of that package.
	Test bool
	// Flags are further flags of `go build`.
	Flags []string
	// Files are replaced or added for this build, by absolute path.
	Files map[string]string
}

// Workplace returns a folder in the user's cache that belongs to this key. It stays locked until unlock is called.
func Workplace(key string) (folder string, unlock func() error, err error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", nil, err
	}
	all := filepath.Join(cache, "rafture", "go", "builds")
	folder = filepath.Join(all, fmt.Sprintf("%.8x", sha256.Sum256([]byte(key))))
	if err := errors.Join(os.MkdirAll(folder, 0o777), os.Chtimes(folder, time.Now(), time.Now())); err != nil {
		return "", nil, fmt.Errorf("cannot build in %s: %w (hint: set XDG_CACHE_HOME)", all, err)
	}
	others, _ := os.ReadDir(all)
	for _, other := range others {
		if info, err := other.Info(); err == nil && time.Since(info.ModTime()) > keepTime {
			os.RemoveAll(filepath.Join(all, other.Name()))
		}
	}
	lock, err := os.Open(folder)
	if err != nil {
		return "", nil, err
	}
	return folder, lock.Close, syscall.Flock(int(lock.Fd()), syscall.LOCK_EX)
}

// Run builds the program, and returns its path. The messages of the compiler go to standard error.
//
// If the installed Go does not fit, and its setting GOTOOLCHAIN allows downloads, a tested version of Go is used.
func (job Job) Run() (string, error) {
	work, unlock, err := Workplace(fmt.Sprint(job.Folder, job.Test, job.Flags))
	if err != nil {
		return "", err
	}
	defer unlock()
	// The build can raise the version in go.mod. Without this mark, the next one would then download a third version of Go.
	mark := filepath.Join(work, testedGo)
	if _, err := os.Stat(mark); err != nil || !mayDownloadGo() {
		program, err := job.runWith(work, nil)
		var why misfit
		if !errors.As(err, &why) || !mayDownloadGo() {
			return program, err
		}
		fmt.Fprintf(os.Stderr, "building with %s, because %s\n", testedGo, string(why))
	}
	program, err := job.runWith(work, []string{"GOTOOLCHAIN=" + testedGo})
	if err != nil {
		return "", err
	}
	return program, os.WriteFile(mark, nil, 0o666)
}

func mayDownloadGo() bool {
	setting, _ := exec.Command("go", "env", "GOTOOLCHAIN").Output()
	return strings.HasSuffix(string(setting), "auto\n")
}

// runWith builds in the folder work, with the Go that these environment variables choose.
func (job Job) runWith(work string, variables []string) (string, error) {
	root, version, err := job.toolchain(filepath.Dir(filepath.Dir(work)), variables)
	if err != nil {
		return "", err
	}
	files, err := edited(root, version)
	if err != nil {
		return "", err
	}
	maps.Copy(files, job.Files)
	overlay, err := writeOverlay(work, files)
	if err != nil {
		return "", err
	}
	program, arguments := filepath.Join(work, "adaptor"), []string{"build"}
	if job.Test {
		arguments = []string{"test", "-c", "-vet=off"}
	}
	arguments = append(arguments, "-buildvcs=false", "-ldflags=-w", "-overlay", overlay, "-o", program)
	command := exec.Command(filepath.Join(root, "bin", "go"), append(arguments, withTag(job.Flags)...)...)
	var messages strings.Builder
	command.Dir, command.Stdout, command.Stderr = job.Folder, os.Stderr, io.MultiWriter(os.Stderr, &messages)
	command.Env = append(command.Environ(), "GOROOT="+root, "GOTOOLCHAIN=local", "CGO_ENABLED=0")
	if command.Run() != nil {
		if strings.Contains(messages.String(), "requires go >=") {
			return "", misfit("a module needs a newer Go than " + version)
		}
		return "", errors.New("the build has failed")
	}
	return program, nil
}

// withTag adds the tag that connects the package rafture to the runtime. Of several -tags, only the last one would count.
func withTag(flags []string) []string {
	tags, others := "-tags=rafture", []string(nil)
	for i := 0; i < len(flags); i++ {
		if more, has := strings.CutPrefix(flags[i], "-tags="); has {
			tags += "," + more
		} else if flags[i] == "-tags" && i+1 < len(flags) {
			i++
			tags += "," + flags[i]
		} else {
			others = append(others, flags[i])
		}
	}
	return append([]string{tags}, others...)
}

func (job Job) toolchain(cache string, variables []string) (root, version string, err error) {
	command := exec.Command("go", "env", "-json", "GOROOT", "GOVERSION", "GOMODCACHE")
	command.Dir, command.Stderr = job.Folder, os.Stderr
	command.Env = append(command.Environ(), variables...)
	var env struct{ GOROOT, GOVERSION, GOMODCACHE string }
	text, err := command.Output()
	if err = errors.Join(err, json.Unmarshal(text, &env)); err != nil {
		return "", "", fmt.Errorf("`go env` has failed in %s: %w", job.Folder, err)
	}
	if !strings.HasPrefix(env.GOROOT, env.GOMODCACHE) {
		return env.GOROOT, env.GOVERSION, nil
	}
	// A downloaded toolchain lies in the module cache, where Go allows no overlay.
	link := filepath.Join(cache, fmt.Sprintf("toolchain-%.8x", sha256.Sum256([]byte(env.GOROOT))))
	if err := os.Symlink(env.GOROOT, link); err != nil && !errors.Is(err, os.ErrExist) {
		return "", "", err
	}
	return link, env.GOVERSION, nil
}

func writeOverlay(work string, files map[string]string) (string, error) {
	copies := map[string]string{}
	for path, text := range files {
		copies[path] = filepath.Join(work, fmt.Sprintf("%.4x-%s", sha256.Sum256([]byte(path)), filepath.Base(path)))
		if err := os.WriteFile(copies[path], []byte(text), 0o666); err != nil {
			return "", err
		}
	}
	overlay := filepath.Join(work, "overlay.json")
	text, _ := json.Marshal(map[string]any{"Replace": copies})
	return overlay, os.WriteFile(overlay, text, 0o666)
}
