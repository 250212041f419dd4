// SPDX-License-Identifier: Apache-2.0

package projecttest

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/testing/waittest"
)

// Volley remembers nothing of files that are younger than these, since they could change again without a new time.
const (
	settledFile        = 50 * time.Millisecond
	settledEnvironment = 2 * time.Second
)

// Files are the contents of files by their paths.
type Files map[string]string

// Project is a git project.
type Project struct {
	// Root has Dir and the caches of the project's user.
	Root, Dir string
	// Env are the variables of the user's shell.
	Env []string

	tb testing.TB
}

// New returns a project that tracks only its .gitignore.
func New(tb testing.TB) *Project {
	tb.Helper()
	root := tb.TempDir()
	p := &Project{Root: root, Dir: filepath.Join(root, "project"), tb: tb}
	p.Env = append(os.Environ(), "VOLLEY_DIR_CEILING="+p.Dir, "XDG_CACHE_HOME="+filepath.Join(root, "cache"), "XDG_CONFIG_HOME="+filepath.Join(root, "config"))
	p.Commit(Files{".gitignore": ".venv/\n"})
	return p
}

// Usual returns a project with 300 tracked modules of 1,400 bytes, and an active environment of 50 packages.
func Usual(tb testing.TB) *Project {
	tb.Helper()
	p := New(tb)
	p.Commit(Modules("src", 300, 1400))
	p.Install(50, 20, 1400)
	return p
}

// Command returns a command that runs in the project.
func (p *Project) Command(program string, args ...string) *exec.Cmd {
	cmd := waittest.Command(p.tb, program, args...)
	cmd.Dir = p.Dir
	cmd.Env = p.Env
	return cmd
}

// Run runs a command in the project, which must succeed.
func (p *Project) Run(program string, args ...string) {
	p.tb.Helper()
	if out, err := p.Command(program, args...).CombinedOutput(); err != nil {
		p.tb.Fatalf("%s %s: %v\n%s", program, strings.Join(args, " "), err, out)
	}
}

// Commit writes files, has git track them, and returns when they are settled.
func (p *Project) Commit(files Files) {
	p.tb.Helper()
	p.write(p.Dir, files)
	defer p.waitForAge(p.readFileClock(), settledFile)
	p.Run("git", "init", "-q")
	p.Run("git", "add", ".")
	p.Run("git", "-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "gc.auto=0", "commit", "-q", "-m", "Work")
}

// Install makes and activates a .venv with packages of so many modules of about size bytes, and returns when it is
// settled. The first package is package0.
func (p *Project) Install(packages, modules, size int) {
	p.tb.Helper()
	venv := filepath.Join(p.Dir, ".venv")
	p.Run("python3", "-m", "venv", "--without-pip", venv)
	sites, _ := filepath.Glob(filepath.Join(venv, "lib/python*/site-packages"))
	if len(sites) == 0 {
		p.tb.Fatalf("%s has no site-packages", venv)
	}
	for i := range packages {
		name := fmt.Sprint("package", i)
		files := Modules(name, modules, size)
		files[name+"-1.0.dist-info/METADATA"] = "Metadata-Version: 2.1\nName: " + name + "\nVersion: 1.0\n"
		p.write(sites[0], files)
		p.write(sites[0], Files{name + "-1.0.dist-info/RECORD": formatRecord(files)}) // last, as installers do
	}
	p.waitForAge(p.readFileClock(), settledEnvironment)
	p.Env = append(p.Env, "VIRTUAL_ENV="+venv, "PATH="+filepath.Join(venv, "bin")+":"+os.Getenv("PATH"))
}

// formatRecord returns the list that pip keeps of a package's files.
func formatRecord(files Files) string {
	var record strings.Builder
	for path, content := range files {
		digest := sha256.Sum256([]byte(content))
		fmt.Fprintf(&record, "%s,sha256=%s,%d\n", path, base64.RawURLEncoding.EncodeToString(digest[:]), len(content))
	}
	return record.String()
}

// write dates the files back, or git would read those that are as new as its index again and again.
func (p *Project) write(dir string, files Files) {
	p.tb.Helper()
	anHourAgo := time.Now().Add(-time.Hour)
	for name, content := range files {
		path := filepath.Join(dir, name)
		p.must(os.MkdirAll(filepath.Dir(path), 0o755))
		p.must(os.WriteFile(path, []byte(content), 0o644))
		p.must(os.Chtimes(path, anHourAgo, anHourAgo))
	}
}

func (p *Project) waitForAge(written time.Time, age time.Duration) {
	p.tb.Helper()
	waittest.Until(p.tb, "files that are settled", func() bool { return p.readFileClock().Sub(written) > age })
}

// readFileClock returns the time that the file system gives to a new file.
func (p *Project) readFileClock() time.Time {
	p.tb.Helper()
	path := filepath.Join(p.Root, "clock")
	p.must(os.WriteFile(path, nil, 0o600))
	info, err := os.Stat(path)
	p.must(err)
	p.must(os.Remove(path))
	return info.ModTime()
}

func (p *Project) must(err error) {
	p.tb.Helper()
	if err != nil {
		p.tb.Fatal(err)
	}
}

// modulesInFolder is how many files share a folder.
const modulesInFolder = 20

// Modules returns Python modules below dir, each with its own content of about size bytes. The first is dir/part0/module0.py.
func Modules(dir string, count, size int) Files {
	files := Files{}
	for i := range count {
		name := fmt.Sprintf("%s/part%d/module%d.py", dir, i/modulesInFolder, i)
		line := fmt.Sprintf("NAME = %q\n", name)
		files[name] = strings.Repeat(line, size/len(line))
	}
	return files
}
