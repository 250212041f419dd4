// SPDX-License-Identifier: Apache-2.0

package hostpattern

import (
	"cmp"
	"errors"
	"net"
	"net/netip"
	"net/url"
	"strconv"
	"strings"

	"golang.org/x/net/idna"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

const (
	// Any stands for the hosts that no other pattern names.
	Any = "*"
	// MaxPerJob bounds the patterns of a job.
	MaxPerJob = 64

	maxNameBytes = 253
)

var (
	nameRE    = lazyregexp.New(`^[a-z0-9_-]+(\.[a-z0-9_-]+)*$`)
	errNoHost = errors.New(`want a host such as api.example.com or localhost:8000, or "*"`)
)

// Parse returns the pattern for what a user has written. Of a URL only host and port count.
func Parse(text string) (string, error) {
	text = strings.TrimSpace(text)
	if _, err := netip.ParseAddr(text); err == nil || text == Any {
		return Normalize(text), nil
	}
	if !strings.Contains(text, "://") {
		text = "https://" + text
	}
	u, err := url.Parse(text)
	if err != nil {
		return "", errNoHost
	}
	host := Normalize(u.Hostname())
	switch {
	case u.Scheme != "http" && u.Scheme != "https":
		return "", errors.New("only HTTP and HTTPS can be limited")
	case strings.Contains(host, Any):
		return "", errors.New(`"*" cannot be a part of a host: name each host`)
	case !isHost(host):
		return "", errNoHost
	case u.Port() == "":
		return host, nil
	}
	port, err := strconv.ParseUint(u.Port(), 10, 16)
	if err != nil || port == 0 {
		return "", errors.New("want a port from 1 to 65535")
	}
	return net.JoinHostPort(host, strconv.FormatUint(port, 10)), nil
}

func isHost(host string) bool {
	_, err := netip.ParseAddr(host)
	return err == nil || (len(host) <= maxNameBytes && nameRE.MatchString(host))
}

// Normalize returns the one spelling of a name or an address without a port.
func Normalize(host string) string {
	if addr, err := netip.ParseAddr(host); err == nil {
		return addr.Unmap().String()
	}
	host = strings.ToLower(strings.TrimSuffix(host, "."))
	if ascii, err := idna.Lookup.ToASCII(host); err == nil {
		return ascii
	}
	return host
}

// WithoutPort returns the name or address in a pattern.
func WithoutPort(pattern string) string {
	if host, _, err := net.SplitHostPort(pattern); err == nil {
		return host
	}
	return pattern
}

// Lookup returns the value of the most exact pattern for a host with a port. It is empty if only Any would match.
func Lookup(values map[string]string, hostPort string) string {
	host, port, err := net.SplitHostPort(hostPort)
	if err != nil || host == Any {
		return ""
	}
	host = Normalize(host)
	return cmp.Or(values[net.JoinHostPort(host, port)], values[host])
}
