// SPDX-License-Identifier: Apache-2.0

package guidetest

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/gofrs/flock"

	"github.com/volley-batch/volley/internal/testing/envtest"
	"github.com/volley-batch/volley/internal/testing/waittest"
)

// Python returns the bin folder of a virtual environment with the packages of a requirements file.
// The environment stays in .bin/guides, and tests with equal requirements share it, so they must not change it.
func Python(tb testing.TB, requirements string) string {
	tb.Helper()
	key := sha256.Sum256([]byte(RunOnline(tb, findInterpreter(tb, requirements), "-VV") + readPinned(tb, requirements)))
	parent := filepath.Join(filepath.Dir(RunOnline(tb, "go", "env", "GOMOD")), ".bin", "guides")
	if err := os.MkdirAll(parent, 0o755); err != nil {
		tb.Fatal(err)
	}
	dir := filepath.Join(parent, fmt.Sprintf("%.8x", key))
	lock := flock.New(dir + ".lock")
	if _, err := lock.TryLockContext(waittest.Context(tb), time.Second); err != nil {
		tb.Fatalf("wait for another test to install %s: %v", requirements, err)
	}
	defer func() { _ = lock.Close() }() // nothing was written
	installed := filepath.Join(dir, "installed")
	if _, err := os.Stat(installed); err != nil {
		InstallPython(tb, dir, requirements)
		if err := os.WriteFile(installed, nil, 0o644); err != nil {
			tb.Fatal(err)
		}
	}
	return filepath.Join(dir, "bin")
}

// InstallPython makes a new virtual environment in dir, for a guide that needs one inside its project.
func InstallPython(tb testing.TB, dir, requirements string) {
	tb.Helper()
	readPinned(tb, requirements)
	RunOnline(tb, findInterpreter(tb, requirements), "-m", "venv", "--clear", dir)
	RunOnline(tb, filepath.Join(dir, "bin", "python"), "-m", "pip", "install", "--quiet", "--no-compile", "-r", requirements)
}

// findInterpreter returns python3, unless a .python-version beside the requirements names the version that they need.
func findInterpreter(tb testing.TB, requirements string) string {
	tb.Helper()
	version, err := os.ReadFile(filepath.Join(filepath.Dir(requirements), ".python-version"))
	if err != nil {
		return "python3"
	}
	program := "python" + strings.TrimSpace(string(version))
	// A shim of pyenv works only below that file.
	return RunOnline(tb, "sh", "-ec", `cd "$0"; "$1" -c "import sys; print(sys.executable)"`, filepath.Dir(requirements), program)
}

// RunOnline runs a command in the developer's environment, for instance to download a model, and returns its output.
func RunOnline(tb testing.TB, program string, args ...string) string {
	tb.Helper()
	if os.Getenv(envtest.GroupVariable) != "guides" {
		tb.Skip("it downloads real libraries: run `make test-guides`")
	}
	cmd := waittest.Command(tb, program, args...)
	cmd.Env, cmd.Stderr = envtest.ShellEnviron(), tb.Output()
	out, err := cmd.Output()
	if err != nil {
		tb.Fatalf("%s: %v\n%s", cmd, err, out)
	}
	return strings.TrimSpace(string(out))
}

// pinnedLine is empty, a comment, or a package with one version.
var pinnedLine = regexp.MustCompile(`^([\w.,\[\]-]+==[\w.+!]+)?\s*([;#].*)?$`)

func readPinned(tb testing.TB, requirements string) string {
	tb.Helper()
	text, err := os.ReadFile(requirements)
	if err != nil {
		tb.Fatal(err)
	}
	for line := range strings.SplitSeq(string(text), "\n") {
		if !pinnedLine.MatchString(line) {
			tb.Fatalf("%s: %q is not pinned: want NAME==VERSION", requirements, line)
		}
	}
	return string(text)
}
