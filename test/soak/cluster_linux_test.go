// SPDX-License-Identifier: Apache-2.0

package soak

import (
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/testing/buildtest"
	"github.com/volley-batch/volley/internal/testing/netns"
)

// cluster has the machines. The first coordinator has the admin's login.
type cluster struct {
	t                            *testing.T
	dir                          string
	net                          *netns.Switch
	machines                     byte // how many have an address
	coordinators, workers, users []*machine
}

func startCluster(t *testing.T, dir string) *cluster {
	t.Helper()
	c := &cluster{t: t, dir: dir, net: netns.NewSwitch(1)}
	t.Cleanup(c.net.Close)
	c.writeFiles()
	c.coordinators = c.addMachines("c1", "c2", "c3")
	c.workers = c.addMachines("w1", "w2")
	c.users = c.addMachines("ann", "bob", "cy")
	endpoints := c.startCoordinators()
	c.workers[1].repeatUntilDone("mkdir -p %[1]s; mount -t tmpfs -o size=400M,mode=700 none %[1]s", c.workers[1].dataDir())
	for _, m := range c.workers {
		m.serverArgs = []string{
			"worker", "--data", m.dataDir(), "--name", m.Name(), "--cpus", "4", "--notices", "none",
			"--fake-gpus", "gpus.yaml", "--store", inside + "/store", "--http", metricsAddr,
		}
		m.startServer("--join", endpoints, "--token", c.createToken("worker", m))
	}
	for _, m := range c.users {
		m.repeatUntilDone("volley login %s --token %s", endpoints, c.createToken("submitter", m))
	}
	c.coordinators[0].repeatUntilDone(`[ "$(volley nodes | grep -c READY)" = 2 ]`)
	return c
}

func (c *cluster) writeFiles() {
	for _, dir := range []string{"data", "home", "log", "store"} {
		must(c.t, os.MkdirAll(filepath.Join(c.dir, dir), 0o755))
	}
	must(c.t, os.Chmod(c.dir, 0o755)) // tasks run as other users
	must(c.t, os.CopyFS(filepath.Join(c.dir, "project"), os.DirFS("testdata")))
	path := filepath.Join(c.dir, "volley")
	if *program == "" {
		must(c.t, buildtest.Build(c.t.Context(), path, "cmd/volley"))
		return
	}
	content, err := os.ReadFile(*program)
	must(c.t, err)
	must(c.t, os.WriteFile(path, content, 0o755))
}

func (c *cluster) addMachines(names ...string) (list []*machine) {
	for _, name := range names {
		c.machines++
		node, err := netns.Start(c.net, netns.Config{Name: name, Addr: netip.AddrFrom4([4]byte{10, 0, 0, c.machines}), Binds: []netns.Bind{{From: c.dir, To: inside}}})
		must(c.t, err)
		c.t.Cleanup(func() { _ = node.Close() })
		list = append(list, &machine{Node: node, t: c.t, dir: c.dir})
	}
	return list
}

// startCoordinators returns their addresses, separated by commas.
func (c *cluster) startCoordinators() string {
	var endpoints []string
	for i, m := range c.coordinators {
		if i == 0 {
			m.repeatUntilDone("volley coordinator init --data %s --name c1 --advertise %s", m.dataDir(), m.endpoint())
		} else {
			m.repeatUntilDone("volley coordinator join --data %s --name %s --join %s --token %s", m.dataDir(), m.Name(), endpoints[0], c.createToken("coordinator", m))
		}
		m.serverArgs = []string{"coordinator", "--data", m.dataDir(), "--listen", m.endpoint(), "--store", inside + "/store", "--http", metricsAddr, "--worker-lease", "10s"}
		m.startServer()
		endpoints = append(endpoints, m.endpoint())
	}
	return strings.Join(endpoints, ",")
}

func (c *cluster) createToken(role string, m *machine) string {
	return c.coordinators[0].repeatUntilDone("volley token create -o name --role %s --name %s 2> /dev/null", role, m.Name())
}

// moveLeadership transfers it until the leader's name matches the pattern, and returns that name.
func (c *cluster) moveLeadership(pattern string) string {
	return c.coordinators[0].repeatUntilDone(`volley coordinator status | awk '$2 == "leader" { print $1 }' | grep '%s' || { volley coordinator transfer; false; }`, pattern)
}

// faults returns functions that each begin a fault, and return what ends it.
func (c *cluster) faults() []func() (heal func()) {
	return []func() func(){c.cutOffWorker, c.killWorker, c.fillDisk, c.killLeader}
}

func (c *cluster) cutOffWorker() (heal func()) {
	for _, m := range c.coordinators {
		c.net.Set(m.Addr(), c.workers[0].Addr(), netns.Link{Drop: true})
		c.net.Set(c.workers[0].Addr(), m.Addr(), netns.Link{Drop: true})
	}
	return c.net.Heal
}

func (c *cluster) killWorker() (heal func()) {
	c.workers[1].cutPower()
	return func() { c.workers[1].startServer() }
}

// fillDisk leaves too little space for a task to start, and enough for those that run.
func (c *cluster) fillDisk() (heal func()) {
	m := c.workers[1]
	m.repeatUntilDone("cd %s; fallocate -l $(($(df -m --output=avail . | tail -1) - 40))M ballast", m.dataDir())
	return func() { m.repeatUntilDone("rm %s/ballast", m.dataDir()) }
}

// killLeader has the sampled coordinator lose the leadership and gain it again.
func (c *cluster) killLeader() (heal func()) {
	c.coordinators[0].repeatUntilDone(`[ "$(volley coordinator status | grep -c follower)" = 2 ]`)
	leader := c.coordinators[1]
	if strings.HasSuffix(c.moveLeadership("c[23]"), "c3") {
		leader = c.coordinators[2]
	}
	leader.cutPower()
	return func() {
		c.moveLeadership("c1")
		leader.startServer()
	}
}
