// SPDX-License-Identifier: Apache-2.0

package sandbox

import (
	"net/netip"
	"slices"
)

// destination is a metadata service that hands out the machine's credentials.
type destination struct {
	addr  string
	ports []uint16 // tcp; none: all of it
	dns   bool     // port 53 is a name server, and stays
}

// destinations: of AWS (instances, ECS tasks, EKS pods), Google Cloud, Azure,
// Oracle, OpenStack, DigitalOcean; Alibaba; Azure's agent.
var destinations = []destination{
	{addr: "169.254.169.254", dns: true}, // Google's name server, too
	{addr: "169.254.170.2"},
	{addr: "169.254.170.23"},
	{addr: "fd00:ec2::254"},
	{addr: "fd00:ec2::23"},
	{addr: "fe80::a9fe:a9fe"},
	{addr: "fd20:ce::254", dns: true},
	{addr: "100.100.100.200"},
	{addr: "168.63.129.16", ports: []uint16{80, 32526}}, // Azure's name server, too
}

// IsMetadata reports whether an address is blocked for tasks unless AllowMetadata is set. Code that
// connects on behalf of a task must check it.
func IsMetadata(at netip.AddrPort) bool {
	return slices.ContainsFunc(destinations, func(d destination) bool {
		return at.Addr().Unmap() == netip.MustParseAddr(d.addr) &&
			(len(d.ports) == 0 || slices.Contains(d.ports, at.Port())) && (!d.dns || at.Port() != 53)
	})
}
