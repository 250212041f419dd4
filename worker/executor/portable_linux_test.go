// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// TestInstallPortable starts a dynamically linked program with the copies of its libraries alone.
func TestInstallPortable(t *testing.T) {
	t.Parallel()
	const echo = "/bin/echo"
	cat := exec.Command("/bin/cat", "/proc/self/maps") // a process with the same libraries
	maps, err := cat.Output()
	if loader, _, _ := librariesOf(echo, ""); err != nil || loader == "" {
		t.Skipf("no dynamically linked echo and cat: %v", err)
	}
	dir := filepath.Join(t.TempDir(), "it's here")
	if err := os.Mkdir(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := copyProgram(echo, filepath.Join(dir, remoteShellName)); err != nil {
		t.Fatal(err)
	}
	portable, err := installPortable(dir, string(maps))
	if err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command(filepath.Join(portable, remoteShellName), "a  b", "$c").Output(); err != nil || string(out) != "a  b $c\n" {
		t.Errorf("got %q, %v", out, err)
	}
	_, libraries, _ := librariesOf(echo, string(maps))
	if len(libraries) == 0 {
		t.Error("no library was found")
	}
	for name := range libraries {
		if _, err := os.Stat(filepath.Join(portable, "lib", name)); err != nil {
			t.Error(err)
		}
	}
}
