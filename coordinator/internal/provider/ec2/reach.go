// SPDX-License-Identifier: Apache-2.0

package ec2

import (
	"context"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/volley-batch/volley/coordinator/internal/provider"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// carrierNetwork has the addresses of carrier-grade NAT, which mesh VPNs use too.
const carrierNetwork = "100.64.0.0/10"

// WarnOf says if instances are told to join only private addresses outside the region's subnets. That is no error,
// since a VPN or a peering may lead there.
func (p *fleetProvider) WarnOf(ctx context.Context, r provider.Request) []*volleyv1.Finding {
	if !TraitsOf(p.cfg.Settings).JoinsFromCloud || len(foreignAddrs(r.JoinAddrs, nil)) == 0 {
		return nil
	}
	subnets, err := listAll[subnetRange](ctx, p.client, "DescribeSubnets", url.Values{})
	foreign := foreignAddrs(r.JoinAddrs, subnets)
	if err != nil || len(foreign) == 0 {
		return nil
	}
	return []*volleyv1.Finding{finding.InstancesMaybeUnreachable.NewWithRemedy(foreign[0],
		"the instances are to join "+strings.Join(foreign, " or ")+", a private address outside the region's subnets, which they cannot reach without a VPN",
		"give --join an address that they reach, or leave out --launch-template so that Volley connects to them")}
}

type subnetRange struct {
	Block netip.Prefix `xml:"cidrBlock"`
}

// foreignAddrs returns the IP addresses among joinAddrs, unless one of them is public or in a subnet.
func foreignAddrs(joinAddrs []string, subnets []subnetRange) (foreign []string) {
	for _, text := range joinAddrs {
		addrPort, err := netip.ParseAddrPort(text)
		if err != nil { // a name
			continue
		}
		addr := addrPort.Addr()
		isPublic := addr.IsGlobalUnicast() && !addr.IsPrivate() && !netip.MustParsePrefix(carrierNetwork).Contains(addr)
		if isPublic || slices.ContainsFunc(subnets, func(s subnetRange) bool { return s.Block.Contains(addr) }) {
			return nil
		}
		foreign = append(foreign, addr.String())
	}
	return foreign
}
