// SPDX-License-Identifier: Apache-2.0

package imagetest

import (
	"archive/tar"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// Programs returns ProgramEntries as a plain layer.
func Programs(tb testing.TB, names ...string) Layer {
	tb.Helper()
	return Tar(ProgramEntries(tb, names...)...)
}

// ProgramEntries returns a root directory with programs of this machine, in
// /bin and /usr/bin, and their libraries. "python3" brings its standard library
// (about 50 MB). The image has the users root, app (1000) and nobody. The test
// is skipped if a program is missing.
func ProgramEntries(tb testing.TB, names ...string) []Entry {
	tb.Helper()
	c := &collector{tb: tb, seen: map[string]bool{}, entries: []Entry{
		Dir("etc"), Dir("usr"), Dir("usr/bin"), Symlink("bin", "usr/bin"), Dir("tmp").WithMode(0o1777), Dir("root"),
		File("etc/passwd", "root:x:0:0:root:/root:/bin/sh\napp:x:1000:1000::/home/app:/bin/sh\nnobody:x:65534:65534::/:/bin/false\n"),
		File("etc/group", "root:x:0:\napp:x:1000:\nnogroup:x:65534:\n"),
	}}
	for _, name := range names {
		// The system's own first: what is in PATH may be a script that starts it.
		program, err := exec.LookPath("/usr/bin/" + name)
		if err != nil {
			if program, err = exec.LookPath(name); err != nil {
				tb.Skipf("no image with %s: %v", name, err)
			}
		}
		c.addFile(program, "/usr/bin/"+filepath.Base(name))
		c.linked = append(c.linked, program)
		if name == "python3" {
			c.addPythonLibrary(program)
		}
	}
	c.addLibraries()
	return c.entries
}

// FileEntries returns files of this machine at their absolute paths, with the libraries of those
// that are programs or end in .so.
func FileEntries(tb testing.TB, paths ...string) []Entry {
	tb.Helper()
	c := &collector{tb: tb, seen: map[string]bool{}}
	for _, path := range paths {
		c.addFile(path, path)
		if strings.HasSuffix(path, ".so") || filepath.Base(filepath.Dir(path)) == "bin" {
			c.linked = append(c.linked, path)
		}
	}
	c.addLibraries()
	return c.entries
}

// collector gathers files of this machine.
type collector struct {
	tb      testing.TB
	entries []Entry
	seen    map[string]bool
	// linked are the files whose libraries are needed.
	linked []string
}

func (c *collector) addFile(from, to string) {
	if c.seen[to] {
		return
	}
	c.seen[to] = true
	info, err := os.Stat(from)
	if err != nil {
		c.tb.Fatal(err)
	}
	data, err := os.ReadFile(from)
	if err != nil {
		c.tb.Fatal(err)
	}
	c.entries = append(c.entries, Entry{Name: to[1:], Type: tar.TypeReg, Mode: int64(info.Mode().Perm()), Data: string(data), ModTime: info.ModTime().Unix()})
}

func (c *collector) addLibraries() {
	// ldd fails for a static program, and still lists the libraries of the others.
	out, _ := exec.Command("ldd", c.linked...).Output()
	for word := range strings.FieldsSeq(string(out)) {
		if strings.HasPrefix(word, "/") && !strings.HasSuffix(word, ":") {
			c.addFile(word, word)
			if !strings.HasPrefix(word, "/lib") && !strings.HasPrefix(word, "/usr/lib") { // the image has no ld.so.cache to find it
				c.addFile(word, "/usr/lib/"+filepath.Base(word))
			}
		}
	}
}

func (c *collector) addPythonLibrary(python string) {
	out, err := exec.Command(python, "-I", "-S", "-c", "import os; print(os.path.dirname(os.__file__))").Output()
	if err != nil {
		c.tb.Fatalf("%s: %v", python, err)
	}
	unneeded := []string{"test", "site-packages", "idlelib", "tkinter", "lib2to3", "ensurepip", "pydoc_data", "distutils"}
	err = filepath.WalkDir(strings.TrimSpace(string(out)), func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && (slices.Contains(unneeded, d.Name()) || strings.HasPrefix(d.Name(), "config-")):
			return fs.SkipDir
		case d.Type().IsRegular():
			c.addFile(path, path)
			if strings.HasSuffix(path, ".so") {
				c.linked = append(c.linked, path)
			}
		}
		return nil
	})
	if err != nil {
		c.tb.Fatal(err)
	}
}
