// SPDX-License-Identifier: Apache-2.0

package compat

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/testing/envtest"
	"github.com/volley-batch/volley/internal/testing/waittest"
)

// wheel has the parts of one version's wheel. A real one would need the network to be built.
type wheel struct {
	version string
	// program is the path of the command, and packages the folder that holds the Python package.
	program, packages string
}

// readWheel takes the version and the Python package from a checkout.
func readWheel(t *testing.T, checkout, program string) wheel {
	t.Helper()
	version, err := os.ReadFile(filepath.Join(checkout, "cmd/volley/VERSION"))
	must(t, err)
	return wheel{
		version:  strings.Replace(strings.TrimSpace(string(version)), "-dev", ".dev0", 1),
		program:  program,
		packages: filepath.Join(checkout, "python/src"),
	}
}

func todaysWheel(t *testing.T) wheel {
	t.Helper()
	return readWheel(t, "../..", volley)
}

// releasedWheel finds what `make last-release` has built.
func releasedWheel(t *testing.T, release string) wheel {
	t.Helper()
	dir, err := filepath.Abs(filepath.Join("../../.bin/releases", release))
	must(t, err)
	program := filepath.Join(dir, "volley")
	if _, err := os.Stat(program); err != nil {
		envtest.Missing(t, "it needs the release "+release+" (make last-release, in a clone with its history)")
	}
	return readWheel(t, dir, program)
}

// installation is a user's virtual environment, with Volley and the packages that volley.map_batches needs.
type installation struct {
	bin, sitePackages string
}

// newInstallation makes the environment in dir. It borrows the other packages from the Python tests.
func newInstallation(t *testing.T, dir string, w wheel) installation {
	t.Helper()
	lender, err := filepath.Abs("../../.bin/python-tests")
	must(t, err)
	if _, err := os.Stat(filepath.Join(lender, "installed")); err != nil {
		envtest.Missing(t, "it needs the packages of the Python tests (make .bin/python-tests)")
	}
	out, err := waittest.Command(t, filepath.Join(lender, "bin/python"), "-m", "venv", "--without-pip", dir).CombinedOutput()
	if err != nil {
		t.Fatalf("make a virtual environment: %v\n%s", err, out)
	}
	in := installation{bin: filepath.Join(dir, "bin"), sitePackages: mustGlob(t, dir, "lib/python3*/site-packages")[0]}
	for _, name := range []string{"cloudpickle", "numpy", "pyarrow"} {
		for _, path := range mustGlob(t, lender, "lib/python3*/site-packages/"+name+"*") {
			must(t, os.Symlink(path, filepath.Join(in.sitePackages, filepath.Base(path))))
		}
	}
	in.install(t, w)
	return in
}

// install does what `pip install` does: it replaces the command, the package, and the record of their version and files.
func (in installation) install(t *testing.T, w wheel) {
	t.Helper()
	command := filepath.Join(in.bin, "volley")
	earlier, err := filepath.Glob(filepath.Join(in.sitePackages, "volley*"))
	must(t, err)
	for _, path := range append(earlier, command) {
		must(t, os.RemoveAll(path))
	}
	must(t, os.Symlink(w.program, command))

	sources := os.DirFS(w.packages)
	files, err := fs.Glob(sources, "volley/*.py")
	must(t, err)
	ofSubpackages, err := fs.Glob(sources, "volley/*/*.py")
	must(t, err)
	files = append(files, ofSubpackages...)
	for _, name := range files {
		text, err := fs.ReadFile(sources, name)
		must(t, err)
		writeFile(t, filepath.Join(in.sitePackages, name), text)
	}

	info := "volley_batch-" + w.version + ".dist-info"
	metadata := fmt.Sprintf("Metadata-Version: 2.4\nName: volley-batch\nVersion: %s\nRequires-Dist: cloudpickle<4,>=3\n", w.version)
	files = append(files, "../../../bin/volley", info+"/METADATA", info+"/RECORD")
	writeFile(t, filepath.Join(in.sitePackages, info, "METADATA"), []byte(metadata))
	writeFile(t, filepath.Join(in.sitePackages, info, "RECORD"), []byte(strings.Join(files, ",,\n")+",,\n"))
}

// writeFile writes an executable file and its folders.
func writeFile(t *testing.T, path string, content []byte) {
	t.Helper()
	must(t, os.MkdirAll(filepath.Dir(path), 0o755))
	must(t, os.WriteFile(path, content, 0o755))
}

// mustGlob returns at least one path.
func mustGlob(t *testing.T, dir, pattern string) []string {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(dir, pattern))
	if len(paths) == 0 {
		t.Fatalf("%s has no %s: %v", dir, pattern, err)
	}
	return paths
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
