// SPDX-License-Identifier: Apache-2.0

package multinode

import (
	"context"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/volley-batch/volley/internal/aws/awsid"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// hostNameIsLocal reports whether this machine's name is of no use to others. Debian resolves it to 127.0.1.1.
var hostNameIsLocal = sync.OnceValue(func() bool {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	name, _ := os.Hostname()
	addrs, err := net.DefaultResolver.LookupIP(ctx, "ip", name)
	return err != nil && ctx.Err() == nil || len(addrs) > 0 && addrs[0].IsLoopback()
})

// NetworkDefaults returns variables that keep PyTorch from going by the host's name, where that would fail.
// NCCL needs none: it chooses among the interfaces.
func NetworkDefaults(r *Rank) map[string]string {
	nodes, node := r.Start.GetNodes(), r.NodeOf(r.Index)
	if int(node) >= len(nodes) || awsid.RunsAsOnAws(r.Spec) {
		return nil
	}
	own := nodes[node].GetAddr()
	if !slices.ContainsFunc(nodes, func(n *volleyv1.GangNode) bool { return n.GetAddr() != own }) || !hostNameIsLocal() {
		return nil
	}
	name := interfaceWith(net.ParseIP(own))
	if name == "" {
		return nil
	}
	// PET_X is the default of torchrun's --x. Its c10d rendezvous finds its own host by the name too.
	defaults := map[string]string{"GLOO_SOCKET_IFNAME": name, "TP_SOCKET_IFNAME": name, "PET_LOCAL_ADDR": own}
	if node == r.MainNode && r.RanksPerNode == 1 {
		defaults["PET_RDZV_CONF"] = "is_host=1"
	}
	return defaults
}

// interfaceWith returns the name of the interface that has an address; empty: none, or the loopback.
func interfaceWith(ip net.IP) string {
	interfaces, _ := net.Interfaces()
	for _, i := range interfaces {
		addrs, _ := i.Addrs()
		for _, addr := range addrs {
			if n, ok := addr.(*net.IPNet); ok && n.IP.Equal(ip) && !ip.IsLoopback() {
				return i.Name
			}
		}
	}
	return ""
}
