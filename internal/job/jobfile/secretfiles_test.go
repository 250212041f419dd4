// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestFilesWithSecrets: a file with the value of a secret is not stored where the tasks
// do without, and told where they don't.
func TestFilesWithSecrets(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "token"), []byte("key=tok-4711\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	o := Options{Getenv: func(string) (string, bool) { return "tok-4711", true }}
	l := loadIn(t, dir, "run: cat "+dir+"/token\nsecrets: [TOKEN]", o)
	if len(l.Inputs) != 0 || len(l.Warnings) != 0 {
		t.Errorf("by its whole path: inputs %v, warnings %v", l.Inputs, l.Warnings)
	}
	l = loadIn(t, dir, "run: cat token\nsecrets: [TOKEN]", o)
	if len(l.Inputs) != 1 || len(l.Warnings) != 1 || !strings.Contains(l.Warnings[0].Text, "TOKEN") {
		t.Errorf("by its name: inputs %v, warnings %v", l.Inputs, l.Warnings)
	}
}
