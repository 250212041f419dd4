// SPDX-License-Identifier: Apache-2.0

package systemd

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/godbus/dbus/v5"
	"github.com/google/go-cmp/cmp"
)

// fakeManager answers on a socket as systemd does for one service.
type fakeManager struct {
	service service

	mu       sync.Mutex
	settings map[string]any // of the service
	state    string         // of the scope once its job has ended
	refuse   string         // a method
	jobPolls int
	// changes has the calls that change something, and a line for each property.
	changes []string
}

func newFakeManager(t *testing.T) *fakeManager {
	t.Helper()
	// Not t.TempDir: the path of a socket must be short.
	dir, err := os.MkdirTemp("", "systemd") //nolint:usetesting // see above
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	f := &fakeManager{service: service{"w.service", filepath.Join(dir, "private")}, state: "active", settings: map[string]any{
		"MainPID": uint32(os.Getppid()), "KillMode": "process", "Slice": "batch.slice",
	}}
	for _, unset := range unsetLimits {
		f.settings[unset.name] = unset.value
	}
	delete(f.settings, "MemoryZSwapMax") // new in 253
	l, err := net.Listen("unix", f.service.socket)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			go f.serve(conn)
		}
	}()
	return f
}

func (f *fakeManager) serve(conn net.Conn) {
	defer conn.Close()
	in := bufio.NewReader(conn)
	for _, answer := range []string{"REJECTED EXTERNAL\r\n", "OK 0123456789abcdef0123456789abcdef\r\n", ""} {
		_, _ = in.ReadString('\n')
		_, _ = conn.Write([]byte(answer))
	}
	// The first message stays in the buffer.
	_, _ = dbus.DecodeMessage(in)
	for call, err := dbus.DecodeMessage(in); err == nil; call, err = dbus.DecodeMessage(in) {
		reply := dbus.Message{Type: dbus.TypeMethodReply, Headers: map[dbus.HeaderField]dbus.Variant{dbus.FieldReplySerial: dbus.MakeVariant(call.Serial())}}
		result, err := f.answer(fmt.Sprint(call.Headers[dbus.FieldMember].Value()), call.Body)
		if err != nil {
			reply.Type, result = dbus.TypeError, err.Error()
			reply.Headers[dbus.FieldErrorName] = dbus.MakeVariant("org.freedesktop.DBus.Error.Failed")
		}
		if result != nil {
			reply.Body = []any{result}
			reply.Headers[dbus.FieldSignature] = dbus.MakeVariant(dbus.SignatureOf(result))
		}
		var b bytes.Buffer
		if err := reply.EncodeTo(&b, binary.LittleEndian); err != nil {
			panic(err)
		}
		b.Bytes()[8] = 1 // the serial number, which must not be 0
		_, _ = conn.Write(b.Bytes())
	}
}

func (f *fakeManager) answer(method string, args []any) (result any, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch method {
	case f.refuse:
		err = errors.New("access denied")
	case "GetUnit":
		result = dbus.ObjectPath("/unit")
	case "GetAll":
		result = f.settings
	case "ListUnitsByPatterns":
		result = []stringPair{{First: "tasks-a-7.scope"}, {First: "tasks-a-apart-8.scope"}}
	case "Get":
		result = dbus.MakeVariant(f.state)
		if args[1] == "Job" {
			f.jobPolls++
			result = dbus.MakeVariant(struct {
				ID   uint32
				Path dbus.ObjectPath
			}{uint32(max(3-f.jobPolls, 0)), "/"})
		} else if f.jobPolls < 3 {
			result = dbus.MakeVariant("inactive")
		}
	case "KillUnit":
		f.changes = append(f.changes, fmt.Sprint(method, args))
	case "StartTransientUnit", "SetUnitProperties":
		f.changes = append(f.changes, fmt.Sprint(method, args[:2]))
		var properties []property
		err = dbus.Store(args[2:3], &properties)
		for _, p := range properties {
			f.changes = append(f.changes, fmt.Sprintf("%s %s %v", p.Name, p.Value.Signature(), p.Value.Value()))
		}
	}
	return result, err
}

func (f *fakeManager) update(change func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change()
}

func (f *fakeManager) checkChanges(t *testing.T, want ...string) {
	t.Helper()
	f.update(func() {
		if diff := cmp.Diff(want, f.changes); diff != "" {
			t.Errorf("changes (-want +got):\n%s", diff)
		}
		f.changes = nil
	})
}

func TestScope(t *testing.T) {
	t.Parallel()
	f := newFakeManager(t)
	f.update(func() {
		f.settings["MemoryMax"] = uint64(600)
		f.settings["DeviceAllow"] = []stringPair{{"/dev/nvidia0", "rw"}}
		f.settings["IPAddressDeny"] = []addressPrefix{{2, []byte{192, 0, 2, 0}, 24}}
	})
	scope, err := startScope(t.Context(), f.service, "tasks-a")
	if err != nil {
		t.Fatal(err)
	}
	name := fmt.Sprintf("tasks-a-%d.scope", os.Getpid())
	f.checkChanges(t, "KillUnit[tasks-a-7.scope all 9]", "StartTransientUnit["+name+" fail]",
		"Description s Tasks of w.service", fmt.Sprintf("PIDs au [%d]", os.Getpid()), "Delegate b true", "CollectMode s inactive-or-failed",
		"TasksMax t 18446744073709551615", "Slice s batch.slice", "Before as [w.service]", "KillSignal i 9",
		"MemoryMax t 600", "DeviceAllow a(ss) [[/dev/nvidia0 rw]]", "IPAddressDeny a(iayu) [[2 [192 0 2 0] 24]]")

	if err := scope.CopyLimits(t.Context()); err != nil {
		t.Fatal(err)
	}
	f.checkChanges(t)

	f.update(func() {
		f.settings["MemoryMax"], f.settings["CPUWeight"] = infinity, uint64(50)
		f.settings["DeviceAllow"] = []stringPair{{"/dev/nvidia1", "rw"}}
		f.refuse = "SetUnitProperties"
	})
	if err := scope.CopyLimits(t.Context()); err == nil || !strings.Contains(err.Error(), "access denied") {
		t.Fatalf("error %v; want the refusal", err)
	}
	f.update(func() { f.refuse = "" })
	if err := scope.CopyLimits(t.Context()); err != nil {
		t.Fatal(err)
	}
	f.checkChanges(t, "SetUnitProperties["+name+" true]", "CPUWeight t 50", "MemoryMax t 18446744073709551615",
		"DeviceAllow a(ss) []", "DeviceAllow a(ss) [[/dev/nvidia1 rw]]")
}

func TestNoScope(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name   string
		change func(*fakeManager)
		want   string
	}{
		{"systemd kills all", func(f *fakeManager) { f.settings["KillMode"] = "mixed" }, ErrNoScopeNeeded.Error()},
		{"not started by the main process", func(f *fakeManager) { f.settings["MainPID"] = uint32(1 << 30) }, ErrNoScopeNeeded.Error()},
		{"refused", func(f *fakeManager) { f.refuse = "StartTransientUnit" }, "StartTransientUnit: access denied"},
		{"job fails", func(f *fakeManager) { f.state = "failed" }, ".scope is failed"},
		{"limit that cannot be copied", func(f *fakeManager) { f.settings["DeviceAllow"] = true }, "DeviceAllow: "},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			f := newFakeManager(t)
			f.update(func() { tt.change(f) })
			if _, err := startScope(t.Context(), f.service, "tasks-a"); err == nil || !strings.Contains(err.Error(), tt.want) {
				t.Errorf("error %v; want %q", err, tt.want)
			}
		})
	}
}

// TestManagerHangs: the end of the context also ends the authentication.
func TestManagerHangs(t *testing.T) {
	t.Parallel()
	socket := newFakeManager(t).service.socket + "2"
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	go func() {
		if conn, err := l.Accept(); err == nil {
			defer conn.Close()
			_, _ = conn.Read(make([]byte, 1))
			cancel()
			<-t.Context().Done()
		}
	}()
	if _, err := dialManager(ctx, socket); err == nil {
		t.Error("connected")
	}
}

func TestFindService(t *testing.T) {
	t.Parallel()
	const system, user = "run/systemd/private", "run/user/1000/systemd/private"
	for _, tt := range []struct{ name, controllers, cgroup, socket, want string }{
		{"service", "cpu memory", "0::/system.slice/w.service", system, "w.service"},
		{"below it", "memory", "1:net_cls:/\n0::/system.slice/w@1.service/volley-agent-a", system, "w@1.service"},
		{"escaped", "memory", "0::/system.slice/_cpu.service", system, "cpu.service"},
		{"of a user", "memory", "0::/user.slice/user-1000.slice/user@1000.service/app.slice/w.service", user, "w.service"},
		{"terminal", "memory", "0::/user.slice/user-1000.slice/user@1000.service/app.slice/term.scope", user, ""},
		{"Slurm", "memory", "0::/system.slice/slurmstepd.scope/job_7/step_0/user/task_0", system, ""},
		{"container", "memory", "0::/", system, ""},
		{"container that sees its path", "memory", "0::/system.slice/containerd.service/pod", "other", ""},
		{"cgroup v1", "", "4:memory:/system.slice/w.service\n0::/system.slice/w.service", system, ""},
	} {
		root := t.TempDir()
		for name, text := range map[string]string{"sys/fs/cgroup/cgroup.controllers": tt.controllers, "proc/self/cgroup": tt.cgroup, tt.socket: ""} {
			path := filepath.Join(root, name)
			if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text+"\n"), 0o600)); err != nil {
				t.Fatal(err)
			}
		}
		if got, ok := findService(root); ok != (tt.want != "") || ok && got != (service{tt.want, filepath.Join(root, tt.socket)}) {
			t.Errorf("%s: %+v, %v; want %q", tt.name, got, ok, tt.want)
		}
	}
}
