// SPDX-License-Identifier: Apache-2.0

// Package netns simulates several machines on one Linux host. Each has its own network, PID, mount and
// UTS namespaces, and a switch between them can drop, delay, reorder and partition traffic. Tests run
// real programs in them.
//
//	func TestMain(m *testing.M) { netns.Main(); os.Exit(m.Run()) }
//
//	s := netns.NewSwitch(seed)
//	a, err := netns.Start(s, netns.Config{Name: "a", Addr: netip.MustParseAddr("10.0.0.1")})
//	pid, err := a.Start(netns.Proc{Args: []string{"/bin/server"}, Log: "/tmp/a.log"})
//	s.Set(a.Addr(), b.Addr(), netns.Link{Drop: true})   // one direction
//
// # How
//
// A node is a process that was cloned into new namespaces: this program again,
// recognised by Main, as process 1. It makes a TUN device, hands its descriptor
// to the program that started it, and starts, signals and reaps processes on
// request. The switch reads packets from one descriptor and writes them to
// another. Bridges, veth pairs and tc would do the same with names that live in
// the kernel: they outlive a test that is killed, two runs meet in them, and
// netem, filters and nftables are modules that many kernels lack. Here nothing
// has a name outside of the node, so there is nothing to tear down: the node ends
// when its connection to the test ends, however that ends, and the kernel kills
// everything in it.
//
// # Needs
//
// Linux with /dev/net/tun. Root, or a user who may make user namespaces and open
// the device; such a node has one user id only. Available says what is missing.
//
// # Order, time, blocking
//
// A link without delay keeps the order of packets; so does one with a delay and
// neither jitter nor reordering. Loss, jitter, reordering and duplicates are
// drawn from the seed, but packets come when they come: a seed does not replay a
// run. Set takes effect for the next packet that is read; packets that wait for
// their delay are dropped as well when the link is cut meanwhile. Calls of a
// Node block until it has done what was asked; Wait until the process has ended.
package netns
