// SPDX-License-Identifier: Apache-2.0

package sandbox

import (
	"encoding/binary"
	"errors"
	"net"
	"net/netip"
	"os"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/volley-batch/volley/worker/runner"
)

// TestMetadata: in a network of its own, in which the address of the metadata
// services answers, the user of a task does not reach it, and root does.
func TestMetadata(t *testing.T) {
	w := newWorker(t, User{})
	must(t, os.Chmod(w.home, 0o755)) // some users below start the program without a sandbox
	image := makeImage(t, w.home)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		runtime.LockOSThread() // and never unlocked: it has another network
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			if w.box.States().On(LayerFiles) {
				t.Errorf("no network to try in: %v", err)
			}
			return
		}
		testMetadata(t, w, image)
	}()
	<-ended
}

func testMetadata(t *testing.T, w *testWorker, image string) {
	const address = "169.254.169.254"
	if err := fakeMetadata(netip.MustParseAddr(address)); err != nil {
		t.Error(err)
		return
	}
	for _, port := range []string{"80", "53"} {
		l, err := net.Listen("tcp4", net.JoinHostPort(address, port))
		if err != nil {
			t.Error(err)
			return
		}
		t.Cleanup(func() { _ = l.Close() })
	}
	const uid = 70000
	try := func(port string, uid uint32, want int) {
		run := w.run.NewSlot()
		defer run.Close()
		spec := w.spec("connect", "tcp", net.JoinHostPort(address, port))
		if uid != 0 {
			spec.Confine = as{identity{uid: uid, gid: uid}}
		}
		if res := run.Run(spec, nil); res.ExitCode != want {
			t.Errorf("port %s as user %d: exit code %d, want %d %s", port, uid, res.ExitCode, want, res.Reason)
		}
	}
	try("80", uid, escaped) // before
	if err := checkMetadata(uid); err == nil {
		t.Error("reachable, and not found so")
	}
	if err := errors.Join(blockMetadata(uid, uid+10), blockMetadata(uid, uid+10), checkMetadata(uid)); err != nil {
		t.Error(err)
		return
	}
	try("80", uid, kept)
	try("80", uid+10, kept)
	try("80", uid+11, escaped)
	try("80", 0, escaped)
	try("53", uid, escaped) // where it is a name server, too
	if err := errors.Join(allowMetadata(uid, uid+10), allowMetadata(uid, uid+10)); err != nil {
		t.Error(err)
	}
	try("80", uid, escaped)

	if !w.box.hasNamespaces || w.box.Images().GetRefusal() != "" {
		return
	}
	// The same from an image, as its root. The slot forks on this thread, so in this network.
	in, err := w.box.Slot(0)
	if err != nil {
		t.Error(err)
		return
	}
	defer in.Close()
	run := w.run.NewSlot()
	defer run.Close()
	spec := w.spec("connect", "tcp", net.JoinHostPort(address, "80"))
	spec.Confine, spec.Container = in, &runner.Container{Key: "root", Root: image, User: "root"}
	for _, want := range []int{escaped, kept} {
		if res := run.Run(spec, nil); res.ExitCode != want || res.Reason != "" {
			t.Errorf("from an image: exit code %d, want %d %s", res.ExitCode, want, res.Reason)
		}
		if err := blockMetadata(w.box.uids()); err != nil {
			t.Error(err)
		}
	}
}

// fakeMetadata gives the address to the loopback device, and puts the table of
// the machine's own addresses behind the rules of others, as if it were not one
// of them.
func fakeMetadata(addr netip.Addr) error {
	nl, err := openRouteSocket()
	if err != nil {
		return err
	}
	defer nl.close()
	const loopback, up = 1, unix.IFF_UP
	link := netlinkHeader(unix.RTM_NEWLINK, unix.NLM_F_ACK)
	link = append(link, unix.AF_UNSPEC, 0, 0, 0)
	for _, v := range []uint32{loopback, up, up} {
		link = binary.NativeEndian.AppendUint32(link, v)
	}
	a := netlinkHeader(unix.RTM_NEWADDR, unix.NLM_F_ACK|unix.NLM_F_CREATE)
	a = append(a, unix.AF_INET, 32, 0, unix.RT_SCOPE_UNIVERSE)
	a = binary.NativeEndian.AppendUint32(a, loopback)
	a = appendAttribute(a, unix.IFA_LOCAL, addr.AsSlice())
	a = appendAttribute(a, unix.IFA_ADDRESS, addr.AsSlice())
	local := func(kind, flags uint16, priority uint32) []byte {
		m := netlinkHeader(kind, flags|unix.NLM_F_ACK)
		m = append(m, unix.AF_INET, 0, 0, 0, unix.RT_TABLE_LOCAL, 0, 0, unix.FR_ACT_TO_TBL, 0, 0, 0, 0)
		return withLength(appendAttribute(m, unix.FRA_PRIORITY, binary.NativeEndian.AppendUint32(nil, priority)))
	}
	for _, m := range [][]byte{
		withLength(link), withLength(a),
		local(unix.RTM_NEWRULE, unix.NLM_F_CREATE|unix.NLM_F_EXCL, priorityProhibit+10),
		local(unix.RTM_DELRULE, 0, 0),
	} {
		if err := nl.call(m); err != nil {
			return os.NewSyscallError("netlink", err)
		}
	}
	return nil
}
