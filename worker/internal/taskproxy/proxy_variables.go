// SPDX-License-Identifier: Apache-2.0

package taskproxy

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"golang.org/x/net/http/httpproxy"

	"github.com/volley-batch/volley/internal/text/hostpattern"
)

var (
	loopbackHosts = []string{"localhost", "127.0.0.1", "::1"}
	// metadataHosts give credentials to the SDKs of clouds. They are no sites to crawl, and the sandbox guards them itself.
	metadataHosts = []string{"169.254.169.254", "169.254.170.2", "169.254.170.23", "metadata.google.internal"}
)

// ownProxyOf returns the proxy that a task would use without the worker's.
func ownProxyOf(t *Task) httpproxy.Config {
	either := func(name string) string { return cmp.Or(t.getenv(name), t.getenv(strings.ToUpper(name))) }
	return httpproxy.Config{
		HTTPProxy:  cmp.Or(either("http_proxy"), either("all_proxy")),
		HTTPSProxy: cmp.Or(either("https_proxy"), either("all_proxy")),
		NoProxy:    strings.Join(splitHosts(either("no_proxy")), ","),
	}
}

func splitHosts(list string) []string { return strings.Fields(strings.ReplaceAll(list, ",", " ")) }

// proxyVariables has both spellings of each name, since clients differ in which they read or prefer.
func proxyVariables(url, ownNoProxy string, patterns []string) map[string]string {
	direct := strings.Join(directHosts(ownNoProxy, patterns), ",")
	return map[string]string{
		"http_proxy": url, "HTTP_PROXY": url, "https_proxy": url, "HTTPS_PROXY": url, "no_proxy": direct, "NO_PROXY": direct,
	}
}

// directHosts returns the entries of no_proxy for a task. None lets a host escape that the job names. Other hosts
// that lose their entry are still reached directly, by the worker.
func directHosts(ownNoProxy string, patterns []string) []string {
	entries := append(splitHosts(ownNoProxy), metadataHosts...)
	if !slices.Contains(patterns, hostpattern.Any) {
		entries = append(entries, loopbackHosts...)
	}
	return slices.DeleteFunc(entries, func(entry string) bool {
		return slices.ContainsFunc(patterns, func(pattern string) bool { return mayExempt(entry, hostpattern.WithoutPort(pattern)) })
	})
}

// mayExempt reports whether any client may take an entry of no_proxy to cover a host. Some compare only the end of
// the text, some ignore ports, and some take all names of the loopback for one.
func mayExempt(entry, host string) bool {
	if network, err := netip.ParsePrefix(entry); err == nil {
		addr, err := netip.ParseAddr(host)
		return err == nil && network.Contains(addr)
	}
	if _, rest, isURL := strings.Cut(entry, "://"); isURL {
		entry = rest
	}
	entry = hostpattern.Normalize(strings.Trim(hostpattern.WithoutPort(entry), "*.[]/"))
	return strings.HasSuffix(host, entry) || (slices.Contains(loopbackHosts, entry) && slices.Contains(loopbackHosts, host))
}
