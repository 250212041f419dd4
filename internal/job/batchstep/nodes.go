// SPDX-License-Identifier: Apache-2.0

package batchstep

import (
	"context"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

const lookupTimeout = time.Second

var ownHost = sync.OnceValue(func() string {
	full, _ := os.Hostname() // an empty name does not resolve
	short, _, _ := strings.Cut(full, ".")
	for _, name := range []string{short, full} {
		if slices.ContainsFunc(lookUpHost(name), isOwnAddress) {
			return name
		}
	}
	return "localhost"
})

// ResolveOwnHost returns a name by which programs on this machine reach it. The first call may ask a name server.
func ResolveOwnHost() string { return ownHost() }

func lookUpHost(name string) []string {
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	defer cancel()
	addresses, _ := net.DefaultResolver.LookupHost(ctx, name) // none
	return addresses
}

func isOwnAddress(address string) bool {
	ip := net.ParseIP(address)
	own, _ := net.InterfaceAddrs() // none
	return ip.IsLoopback() || slices.ContainsFunc(own, func(a net.Addr) bool {
		network, ok := a.(*net.IPNet)
		return ok && network.IP.Equal(ip)
	})
}

// nameLocalNodes returns different names for count nodes that are all this machine.
func nameLocalNodes(host string, count int) []string {
	names := []string{host}
	for address := netip.AddrFrom4([4]byte{127, 0, 0, 2}); len(names) < count; address = address.Next() {
		names = append(names, address.String())
	}
	return names
}

// nameNodes returns different names for the nodes of a multi-node job. Scripts connect to these names, so a worker's name
// is used only if it resolves to its address. The further nodes of a machine get its address, and then loopback addresses.
func nameNodes(nodes []Node, lookUp func(name string) []string) []string {
	isResolved := make([]bool, len(nodes))
	var lookups sync.WaitGroup
	for i, node := range nodes {
		lookups.Go(func() { isResolved[i] = slices.Contains(lookUp(node.Worker), node.Address) })
	}
	lookups.Wait()
	var names []string
	spare := nameLocalNodes("127.0.0.1", len(nodes)+1)[1:]
	for i, node := range nodes {
		candidates := slices.Concat([]string{node.Worker, node.Address}, spare)
		if !isResolved[i] {
			candidates = candidates[1:]
		}
		unused := slices.IndexFunc(candidates, func(name string) bool { return !slices.Contains(names, name) })
		names = append(names, candidates[unused])
	}
	return names
}

// spreadRanks returns how many of the ranks each node gets. perNode fills the first nodes up to that number; 0 spreads
// them evenly.
func spreadRanks(ranks, nodes, perNode int) []int {
	counts := make([]int, nodes)
	for i := range counts {
		nodesLeft := nodes - i
		evenShare := (ranks + nodesLeft - 1) / nodesLeft
		counts[i] = max(evenShare, min(perNode, ranks-(nodesLeft-1)))
		ranks -= counts[i]
	}
	return counts
}

// formatCounts writes a number for each node as Slurm does: 2(x3),1.
func formatCounts(counts []int) string {
	var items []string
	for len(counts) > 0 {
		repeats := 1
		for repeats < len(counts) && counts[repeats] == counts[0] {
			repeats++
		}
		item := strconv.Itoa(counts[0])
		if repeats > 1 {
			item += "(x" + strconv.Itoa(repeats) + ")"
		}
		items = append(items, item)
		counts = counts[repeats:]
	}
	return strings.Join(items, ",")
}
