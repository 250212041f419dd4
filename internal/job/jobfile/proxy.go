// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"maps"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/text/hostpattern"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const proxyHint = "write `proxy: {api.example.com: api}` with the name of a limit, or `proxy: {\"*\": web}` for a crawl"

// readProxy reads a mapping of hosts to limits. The hosts are sorted, so that their order makes no other job.
func readProxy(d *decoder, n *node, path string, s jobSpec) {
	switch {
	case n.kind != kindMap:
		d.errorf(n, path, proxyHint, "%s must be a mapping of hosts to limits, not %s", path, n.describe())
		return
	case len(n.entries) > hostpattern.MaxPerJob:
		d.errorf(n, path, "", "%s has %d entries; the maximum is %d", path, len(n.entries), hostpattern.MaxPerJob)
		return
	}
	limits := map[string]string{}
	for _, e := range n.entries {
		at := keyPath(path, e.key.text)
		host, err := hostpattern.Parse(e.key.text)
		if err != nil {
			d.errorf(e.key, at, "", "%s: %q: %v", path, clip(e.key.text, 60), err)
			continue
		}
		if e.val.kind == kindNull {
			d.errorf(e.val, at, proxyHint, "%s: %s has no limit", path, host)
			continue
		}
		name, ok := d.text(e.val, at)
		switch earlier := limits[host]; {
		case !ok:
		case !limitRE.MatchString(name):
			d.errorf(e.val, at, proxyHint, "%s: %q is not a valid limit name", at, clip(name, 60))
		case earlier != "" && earlier != name:
			d.errorf(e.key, at, "a limit is for all paths of a host: keep one", "%s: %s has two limits, %s and %s", path, host, earlier, name)
		default:
			limits[host] = name
		}
	}
	for _, host := range slices.Sorted(maps.Keys(limits)) {
		s.Proxy = append(s.Proxy, &volleyv1.ProxiedHost{Host: host, Limit: limits[host]})
	}
}

// portAndLimitRE matches what follows the first colon of `localhost:8000/v1: llm`.
var portAndLimitRE = lazyregexp.New(`^(\d\S*): +["']?(.*?)["']?$`)

// rejoinPort mends an entry of {localhost:8000: llm}, whose key the YAML library ends at the first colon.
func rejoinPort(host, limit *node) {
	if m := portAndLimitRE.FindStringSubmatch(limit.text); m != nil && limit.style == stylePlain {
		host.text += ":" + m[1]
		limit.col += strings.LastIndex(limit.text, m[2])
		limit.text = m[2]
	}
}

// isCrawler reports whether the program of a job fetches pages under a limit for each site.
func isCrawler(root *node) bool {
	return root.get("env").get("VOLLEY_CRAWL") != nil || root.get("proxy").get(hostpattern.Any) != nil
}
