// SPDX-License-Identifier: Apache-2.0

package image

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"
)

// PrivateVariable names the environment variable that lists the registries in private networks which a
// Resolver asks for anybody: HOST[:PORT], separated by commas.
const PrivateVariable = "VOLLEY_PRIVATE_REGISTRIES"

// isListed reports whether an environment variable lists a registry.
func isListed(variable, registry string) bool {
	return slices.Contains(strings.Fields(strings.ReplaceAll(strings.ToLower(os.Getenv(variable)), ",", " ")), registry)
}

// newPublicTransport returns a transport that connects only to public addresses, and to this process's proxy,
// whose own rules then apply. It checks the address that is dialled, so neither a name in DNS nor a redirect
// gets around it.
func newPublicTransport() *http.Transport {
	checked := &net.Dialer{Control: func(_, address string, _ syscall.RawConn) error {
		if to, err := netip.ParseAddrPort(address); err != nil || !isPublic(to.Addr()) {
			return fmt.Errorf("%w: not a public address; list the registry in %s for the coordinators", errRefusedAddress, PrivateVariable)
		}
		return nil
	}}
	// The name is never looked up: it only has to be one that NO_PROXY does not list.
	proxy, _ := http.ProxyFromEnvironment(&http.Request{URL: &url.URL{Scheme: "https", Host: "registry.invalid"}})
	return &http.Transport{
		Proxy: http.ProxyFromEnvironment, ForceAttemptHTTP2: true, MaxIdleConns: maxLookups, IdleConnTimeout: time.Minute,
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			if proxy != nil && address == proxyAddress(proxy) {
				return new(net.Dialer).DialContext(ctx, network, address)
			}
			return checked.DialContext(ctx, network, address)
		},
	}
}

func proxyAddress(proxy *url.URL) string {
	if proxy.Port() != "" {
		return proxy.Host
	}
	return net.JoinHostPort(proxy.Hostname(), map[string]string{"http": "80", "https": "443", "socks5": "1080", "socks5h": "1080"}[proxy.Scheme])
}

func isPublic(addr netip.Addr) bool {
	addr = addr.Unmap()
	// RFC 6598 has the addresses behind a carrier's NAT, which some clouds and VPNs use as private ones.
	return addr.IsGlobalUnicast() && !addr.IsPrivate() && !netip.MustParsePrefix("100.64.0.0/10").Contains(addr)
}
