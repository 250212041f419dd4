// SPDX-License-Identifier: Apache-2.0

package envtest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/volley-batch/volley/internal/testing/waittest"
)

// TestHelperProcess is the program that the other tests start.
func TestHelperProcess(t *testing.T) {
	switch os.Getenv("VOLLEY_TEST_HELPER") {
	case "print and die":
		fmt.Println(strings.Join(os.Environ(), "\n"))
		if err := os.WriteFile(filepath.Join(os.Getenv("HOME"), "left"), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		fmt.Println("WROTE=yes")
		_ = syscall.Kill(os.Getpid(), syscall.SIGKILL)
	case "lack a tool":
		Missing(t, "there is no hammer")
	}
}

func runHelper(t *testing.T, role string, env []string, flags ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), os.Args[0], append(flags, "-test.run=^TestHelperProcess$", "-test.v")...)
	cmd.Env = slices.Concat(os.Environ(), env, []string{"VOLLEY_TEST_HELPER=" + role})
	out, _ := cmd.CombinedOutput() // most roles end badly
	return string(out)
}

func TestGoTestIsRecognized(t *testing.T) {
	if home := os.Getenv("HOME"); slices.Contains(ShellEnviron(), "HOME="+home) {
		t.Errorf("the home is still the shell's, %s", home)
	}
}

func TestShellDoesNotReachTests(t *testing.T) {
	project := t.TempDir()
	below := filepath.Join(project, ".volley", "tmp")
	if err := os.MkdirAll(below, 0o700); err != nil {
		t.Fatal(err)
	}
	shell := []string{"TMPDIR=" + below, "AWS_EC2_METADATA_DISABLED=false"}
	for name := range strings.FieldsSeq("AWS_PROFILE VOLLEY_ADDR https_proxy SLURM_JOB_ID CUDA_VISIBLE_DEVICES XDG_STATE_HOME GOOGLE_APPLICATION_CREDENTIALS GIT_DIR") {
		shell = append(shell, name+"="+project)
	}

	out := runHelper(t, "print and die", shell, "-test.paniconexit0")
	if strings.Contains(out, project) {
		t.Errorf("a test has variables of the shell:\n%s", out)
	}
	for _, want := range append(Fixed(), "GOCACHE="+os.Getenv("GOCACHE"), "WROTE=yes") {
		if !strings.Contains(out, want+"\n") {
			t.Fatalf("a test lacks %s:\n%s", want, out)
		}
	}
	_, rest, _ := strings.Cut(out, "\nHOME=")
	home, _, _ := strings.Cut(rest, "\n")
	waittest.Until(t, "the removal of "+home, func() bool { _, err := os.Stat(home); return err != nil })

	if out := runHelper(t, "print and die", shell); !strings.Contains(out, "VOLLEY_ADDR="+project) {
		t.Errorf("a helper has lost what its test gave it:\n%s", out)
	}
}

func TestHomeLiesInNoProject(t *testing.T) {
	for _, mark := range projectMarks {
		project, free := t.TempDir(), t.TempDir()
		below, link := filepath.Join(project, mark, "a", "b"), filepath.Join(free, "link")
		if err := os.MkdirAll(below, 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.Symlink(below, link); err != nil {
			t.Fatal(err)
		}
		if home, err := makeHome("", project, below, link); err == nil {
			t.Errorf("%s lies below %s", home, mark)
		}
		if home, err := makeHome(below, free); err != nil || filepath.Dir(home) != free {
			t.Errorf("home %s, %v; want it in %s", home, err, free)
		}
	}
}

func TestMissingToolFailsOnlyInCI(t *testing.T) {
	for variable, want := range map[string]string{"CI=": "--- SKIP", "CI=true": "--- FAIL"} {
		if out := runHelper(t, "lack a tool", []string{variable}); !strings.Contains(out, want) || !strings.Contains(out, "no hammer") {
			t.Errorf("%s: want %s and the reason:\n%s", variable, want, out)
		}
	}
}
