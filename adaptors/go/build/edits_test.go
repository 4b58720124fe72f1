package build

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestAGoThatDoesNotFitIsRefusedWithAHint(t *testing.T) {
	root := t.TempDir()
	os.MkdirAll(filepath.Join(root, "src/runtime"), 0o777)
	os.WriteFile(filepath.Join(root, "src", edits[0].file), []byte("package runtime\n"), 0o666)
	for version, text := range map[string]string{"go1.22.1": "and not go1.22.1 (hint: ", "go1.26.0": "runtime2.go of go1.26.0 lacks "} {
		if _, err := edited(root, version); !strings.Contains(fmt.Sprint(err), text) {
			t.Errorf("%s: %v", version, err)
		}
	}
}
