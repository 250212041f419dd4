// SPDX-License-Identifier: Apache-2.0

package buildtest

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/volley-batch/volley/internal/testing/envtest"
)

const module = "github.com/volley-batch/volley/"

// Build builds a package of this module, such as "cmd/volley", into the file path, with
// flags of `go build`. It has no C in it, and needs no compiler but Go's, unless flags have
// "-race". Nor has it what only a debugger reads.
func Build(ctx context.Context, path, pkg string, flags ...string) error {
	cgo := "0"
	if slices.Contains(flags, "-race") {
		cgo = "1"
	}
	// `go run` keeps what it has linked in Go's cache, which `go build` does not: all tests
	// share one link of a program. With -exec it runs `cp PROGRAM path`.
	args := slices.Concat([]string{"run", "-exec=cp"}, flags, []string{module + pkg, path})
	if _, err := run(ctx, cgo, args...); err != nil {
		return err
	}
	if !resultIsCached() {
		return nil
	}
	return read(ctx, cgo, module+pkg)
}

// resultIsCached reports whether the go command notes the files that this test opens. With -count=1
// it does not. A TestMain may ask before the flags are parsed.
func resultIsCached() bool {
	return slices.ContainsFunc(os.Args[1:], func(arg string) bool { return strings.HasPrefix(arg, "-test.testlogfile=") })
}

// sources are what the programs were built from in this module.
var sources struct {
	sync.Mutex
	names []string
}

// read opens the sources of a program.
func read(ctx context.Context, cgo, pkg string) error {
	dirs, err := run(ctx, cgo, "list", "-deps", "-f", "{{with .Module}}{{if .Main}}{{$.Dir}}{{end}}{{end}}", pkg)
	if err != nil {
		return err
	}
	for dir := range strings.FieldsSeq(dirs) {
		files, err := filepath.Glob(filepath.Join(dir, "*.go"))
		if err != nil {
			return err
		}
		for _, name := range files {
			if strings.HasSuffix(name, "_test.go") {
				continue
			}
			f, err := os.Open(name)
			if err != nil {
				return err
			}
			_ = f.Close() // only looked at
			sources.Lock()
			sources.names = append(sources.names, name)
			sources.Unlock()
		}
	}
	return nil
}

// Run is m.Run for a TestMain that has built something. What is opened before the tests
// begin is not noted, so it is added to the notes of the go command afterwards. Should their
// form change, it repeats no answer.
func Run(m *testing.M) int {
	code := m.Run()
	f := flag.Lookup("test.testlogfile")
	if f == nil || f.Value.String() == "" {
		return code
	}
	log, err := os.OpenFile(f.Value.String(), os.O_WRONLY|os.O_APPEND, 0)
	if err == nil {
		_, err = log.WriteString("open " + strings.Join(sources.names, "\nopen ") + "\n")
	}
	if err := errors.Join(err, log.Close()); err != nil {
		fmt.Fprintln(os.Stderr, "note the sources of the programs:", err)
		return 1
	}
	return code
}

func run(ctx context.Context, cgo string, args ...string) (string, error) {
	return runGo(exec.CommandContext(ctx, "go", args...), "CGO_ENABLED="+cgo)
}

// runGo runs a go command with the shell's variables and those of env, and returns its output.
func runGo(cmd *exec.Cmd, env ...string) (string, error) {
	cmd.Env = append(envtest.ShellEnviron(), env...)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("go %s: %w\n%s", strings.Join(cmd.Args[1:], " "), err, &stderr)
	}
	return string(out), nil
}
