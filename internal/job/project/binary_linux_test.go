// SPDX-License-Identifier: Apache-2.0

package project

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// TestBinary: a compiled program has its libraries, and the files whose paths are in it.
func TestBinary(t *testing.T) {
	t.Parallel()
	dir := writeTree(t, `-- main.c --
#include <stdio.h>
int value(void);
int main(void) {
	char name[99];
	fopen("params.in", "r");
	snprintf(name, 99, "tables/t%03d.dat", value());
	snprintf(name, 99, "./%s", "params.in");
	fopen("result.txt", "w");
	fputs("grid/", stdout);
	return 0;
}
-- lib.c --
int value(void) { return 5; }
-- params.in --
-- tables/t001.dat --
-- tables/notes --
-- grid/a --
-- result.txt --
-- lib/ --
-- bin/ --`)
	for _, line := range []string{"cc -shared -fPIC -o lib/libvalue.so lib.c", "cc -o bin/sim main.c -Llib -lvalue -Wl,-rpath,$ORIGIN/../lib"} {
		words := strings.Fields(line)
		c := exec.CommandContext(t.Context(), words[0], words[1:]...)
		c.Dir = dir
		if out, err := c.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", line, err, out)
		}
	}
	f := NewFinder(Options{Dirs: []string{dir}, Base: dir})
	f.Command([]string{"bin/sim"})
	if diff := cmp.Diff([]string{"grid/", "lib/libvalue.so", "params.in", "tables/t001.dat"}, found(f)); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
	f = NewFinder(Options{Dirs: []string{dir}, Base: dir})
	f.SetVariable("LD_LIBRARY_PATH", filepath.Join(dir, "lib"))
	f.SetVariable("DATA", "grid")
	f.SetVariable("MODE", "tables")
	if diff := cmp.Diff([]string{"grid/"}, found(f)); diff != "" {
		t.Errorf("variables (-want +got)\n%s", diff)
	}
}
