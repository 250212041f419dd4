// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"
)

// startFunc has the signature of syscall.ForkExec.
type startFunc func(path string, args []string, attr *syscall.ProcAttr) (int, error)

// vforkStart is the start by package vfork alone.
func vforkStart(t *testing.T) startFunc {
	t.Helper()
	child := new(vforkChild)
	start := func(path string, args []string, attr *syscall.ProcAttr) (int, error) {
		return child.start(path, args, attr, nil)
	}
	if _, err := outputOf(t, start, "/bin/true", []string{"true"}, syscall.ProcAttr{Sys: &syscall.SysProcAttr{}}); !kernelClosesRanges() || errors.Is(err, errNoVfork) {
		t.Skip("package vfork does not work here")
	}
	return start
}

// outputOf returns what a program prints, or why it did not start.
func outputOf(t *testing.T, start startFunc, path string, args []string, attr syscall.ProcAttr) (string, error) {
	t.Helper()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	attr.Files = []uintptr{r.Fd(), w.Fd(), w.Fd()}
	pid, err := start(path, args, &attr)
	w.Close()
	if err != nil {
		return "", err
	}
	out, err := io.ReadAll(r)
	return string(out), errors.Join(err, reap(pid, new(syscall.WaitStatus), nil))
}

// TestVforkIsForkExec: a program cannot tell the two apart, nor can the caller by the errors.
func TestVforkIsForkExec(t *testing.T) {
	t.Parallel()
	start := vforkStart(t)
	text := filepath.Join(t.TempDir(), "text")
	if err := os.WriteFile(text, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	status := []string{"grep", "-E", "^(Uid|Gid|Groups|Sig(Blk|Ign)|Cap...|PPid|Cpus_allowed):", "/proc/self/status"}
	script := []string{"name", "-c", `read -r pid _ _ _ group _ </proc/$$/stat; echo "$0|$1|$2" $((pid == group)); pwd; env`, "zero", "", "a 'b' ü"}
	task := newSysProcAttr()
	for name, tt := range map[string]struct {
		path string
		args []string
		attr syscall.ProcAttr
	}{
		"words":          {"/bin/sh", script, syscall.ProcAttr{Dir: "/usr", Env: []string{"A=1", "B=" + strings.Repeat("x", 9000)}, Sys: &task}},
		"no attributes":  {"/bin/sh", script, syscall.ProcAttr{Sys: &syscall.SysProcAttr{}}},
		"signals":        {"/bin/grep", status, syscall.ProcAttr{Sys: &task}},
		"user":           {"/bin/grep", status, syscall.ProcAttr{Sys: &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 4001, Gid: 4002, Groups: []uint32{7, 8}}}}},
		"no groups":      {"/bin/grep", status, syscall.ProcAttr{Sys: &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 4001, Gid: 4002}}}},
		"no program":     {text + ".gone", script, syscall.ProcAttr{Sys: &task}},
		"not executable": {text, script, syscall.ProcAttr{Sys: &task}},
		"no directory":   {"/bin/sh", script, syscall.ProcAttr{Dir: text, Sys: &task}},
		"zero byte":      {"/bin/sh", script, syscall.ProcAttr{Env: []string{"A=\x00"}, Sys: &task}},
		"too long":       {"/bin/sh", []string{strings.Repeat("x", 200_000)}, syscall.ProcAttr{Sys: &task}},
	} {
		want, wantErr := outputOf(t, syscall.ForkExec, tt.path, tt.args, tt.attr)
		got, err := outputOf(t, start, tt.path, tt.args, tt.attr)
		if diff := cmp.Diff(want, got); diff != "" || !errors.Is(err, wantErr) || got == "" && err == nil {
			t.Errorf("%s: error %v, want %v; output (-want +got):\n%s", name, err, wantErr, diff)
		}
	}
}

// TestVforkClosesUnmarked: vfork takes no syscall.ForkLock, and still passes on no descriptor.
// It is not parallel, since other tests would get that descriptor.
func TestVforkClosesUnmarked(t *testing.T) {
	start := vforkStart(t)
	fd, err := unix.Open(os.DevNull, unix.O_RDONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(fd)
	got, err := outputOf(t, start, "/bin/ls", []string{"ls", "/proc/self/fd"}, syscall.ProcAttr{Sys: &syscall.SysProcAttr{}})
	if want := "0\n1\n2\n3\n"; got != want || err != nil { // 3 is the directory
		t.Errorf("descriptors %q, %v, want %q", got, err, want)
	}
}

// TestVforkLeavesUnknownAttributes fails when Go adds an attribute that canVfork does not look at.
func TestVforkLeavesUnknownAttributes(t *testing.T) {
	t.Parallel()
	known := map[string]bool{"Credential": true, "Setpgid": true, "Pdeathsig": true, "PidFD": true}
	for field := range reflect.TypeFor[syscall.SysProcAttr]().Fields() {
		attr := &syscall.ProcAttr{Files: []uintptr{3, 4, 5}, Sys: &syscall.SysProcAttr{}}
		switch v := reflect.ValueOf(attr.Sys).Elem().FieldByIndex(field.Index); v.Kind() {
		case reflect.Bool:
			v.SetBool(true)
		case reflect.String:
			v.SetString("/")
		case reflect.Slice:
			v.Set(reflect.MakeSlice(field.Type, 1, 1))
		case reflect.Pointer:
			v.Set(reflect.New(field.Type.Elem()))
		default:
			v.Set(reflect.ValueOf(1).Convert(field.Type))
		}
		if got := canVfork(attr); got != known[field.Name] {
			t.Errorf("with %s: canVfork is %v", field.Name, got)
		}
	}
	if canVfork(&syscall.ProcAttr{Files: []uintptr{3, 0, 5}, Sys: &syscall.SysProcAttr{}}) {
		t.Error("canVfork with a descriptor that the child replaces before it copies it")
	}
}

// TestTaskHasInitialFileLimit: tasks get the limit with which the worker began, not the one that Go has raised.
func TestTaskHasInitialFileLimit(t *testing.T) {
	t.Parallel()
	spec := helperSpec(t, "run")
	cmd := exec.Command("/bin/sh", "-c", `ulimit -Sn 123 && exec "$0" /bin/sh -c 'ulimit -Sn'`, spec.Path)
	cmd.Env = spec.Env
	if out, err := cmd.CombinedOutput(); string(out) != "123\n" || err != nil {
		t.Errorf("the task's limit is %q, %v, want 123", out, err)
	}
}
