// SPDX-License-Identifier: Apache-2.0

package batchstep

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestUsesMPI(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for name, text := range map[string]string{"sum.py": "from mpi4py import MPI\n", "maybe.py": "try:\n    import mpi4py\n"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for command, want := range map[string]bool{
		"python3 -u sum.py": true, "./sum.py": true, "python -m mpi4py maybe.py": true,
		"python maybe.py sum.py": false, "python": false, "cat sum.py": false, "missing": false,
	} {
		checkEqual(t, command, usesMPI(locateCommand(strings.Fields(command), dir, "/usr/bin:/bin"), dir), want)
	}
	for library, want := range map[string]bool{"libmpi.so.40": true, "libmpich.so.12": true, "libgromacs_mpi.so.8": true, "libmpir.so.23": false} {
		checkEqual(t, library, mpiLibraryRE.MatchString(library), want)
	}
}
