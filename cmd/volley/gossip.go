// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"syscall"
	"time"

	"github.com/spf13/pflag"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/cluster/gossip"
)

// gossipOff turns gossip off.
const gossipOff = "off"

// gossipOptions are the gossip flags.
type gossipOptions struct {
	listen, advertise string
}

func (o *gossipOptions) register(f *pflag.FlagSet, beside string) {
	f.StringVar(&o.listen, "gossip", "", "`address` to listen on for gossip in a cluster (UDP and TCP), or off (default: port "+strconv.Itoa(gossip.DefaultPort)+" "+beside+")")
	f.StringVar(&o.advertise, "gossip-advertise", "", "gossip `address` at which the cluster reaches this process (default: that of --gossip)")
}

// gossipAddrs are the resolved gossip flags.
type gossipAddrs struct {
	off             bool
	bind, advertise netip.AddrPort
	anyPort         bool
}

// resolve turns the flags into addresses. host is the default to listen on; outside is the host to
// advertise when listening on all interfaces.
func (o gossipOptions) resolve(ctx context.Context, host, outside string) (at gossipAddrs, err error) {
	if o.listen == gossipOff {
		if o.advertise != "" {
			return at, usagef("--gossip-advertise %q: gossip is off", o.advertise)
		}
		return gossipAddrs{off: true}, nil
	}
	port := strconv.Itoa(gossip.DefaultPort)
	// Fall back to a free port if a second process has the default one: gossip announces the port
	// anyway. Behind a firewall, set the port explicitly.
	at.anyPort = o.listen == ""
	if o.listen != "" {
		h, p, err := net.SplitHostPort(o.listen)
		if err != nil {
			// A host without a port, with or without brackets.
			h, p = o.listen, port
			if ip, perr := netip.ParseAddr(h); perr == nil {
				h = ip.String()
			}
		}
		if h != "" {
			host = h
		}
		if port = p; port == "0" {
			at.anyPort = true
		}
	}
	number, err := strconv.ParseUint(port, 10, 16)
	if err != nil {
		return at, usagef("--gossip %q: want host:port, as in 10.0.0.1:%d, or off", o.listen, gossip.DefaultPort)
	}
	ip, err := resolveHost(ctx, host)
	if err != nil {
		return at, usagef("--gossip %q: %w", o.listen, err)
	}
	at.bind = netip.AddrPortFrom(ip, uint16(number))
	switch {
	case o.advertise != "":
		h, p, err := net.SplitHostPort(o.advertise)
		if err != nil {
			h, p = o.advertise, port
		}
		number, perr := strconv.ParseUint(p, 10, 16)
		ip, err := resolveHost(ctx, h)
		if err == nil && (perr != nil || ip.IsUnspecified()) {
			err = errors.New("want host:port, by which others reach this machine")
		}
		if err != nil {
			return at, usagef("--gossip-advertise %q: %w", o.advertise, err)
		}
		at.advertise = netip.AddrPortFrom(ip, uint16(number))
	case ip.IsUnspecified() && outside != "":
		// Advertise the host of --advertise. If it does not resolve now, gossip picks one of the
		// machine's addresses.
		if ip, err := resolveHost(ctx, outside); err == nil && !ip.IsUnspecified() {
			at.advertise = netip.AddrPortFrom(ip, 0)
		}
	}
	return at, nil
}

// resolveTimeout bounds a DNS lookup.
const resolveTimeout = 5 * time.Second

// resolveHost returns the address of a host; an empty host means all interfaces.
func resolveHost(ctx context.Context, host string) (netip.Addr, error) {
	if host == "" {
		return netip.IPv4Unspecified(), nil
	}
	if ip, err := netip.ParseAddr(host); err == nil {
		return ip.Unmap(), nil
	}
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip4", host)
	if err != nil || len(ips) == 0 {
		return netip.Addr{}, fmt.Errorf("the host %q has no address: %w", host, err)
	}
	return ips[0].Unmap(), nil
}

// gossipError explains that the gossip port cannot be used. Other errors are returned unchanged.
func gossipError(err error) error {
	if errors.Is(err, gossip.ErrPort) {
		why := errors.Unwrap(err)
		if errors.Is(err, syscall.EADDRINUSE) {
			why = syscall.EADDRINUSE
		}
		return &client.Error{Kind: client.Refused, Err: why, Msg: err.Error() + ": choose another address with --gossip, or turn it off with --gossip " + gossipOff}
	}
	return err
}
