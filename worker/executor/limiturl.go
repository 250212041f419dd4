// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"cmp"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"slices"
	"strings"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/limit"
	"github.com/volley-batch/volley/worker/runner"
	"github.com/volley-batch/volley/worker/sandbox"
)

const (
	// A job sets upstreamVariable plus the name of a limit (in upper case, with '_' for '-') to the URL
	// that the limit protects. Its tasks find the URL to use instead in limitURLVariable plus that name.
	upstreamVariable = "VOLLEY_UPSTREAM_"
	limitURLVariable = "VOLLEY_LIMIT_URL_"
	// A job sets crawlVariable to the limit under which its tasks fetch pages, and contactVariable to a
	// contact for the owners of these pages. Its tasks find the URL to use in crawlURLVariable.
	crawlVariable    = "VOLLEY_CRAWL"
	contactVariable  = "VOLLEY_CRAWL_CONTACT"
	crawlURLVariable = "VOLLEY_CRAWL_URL"
	// routesSuffix is appended to the path of a socket to name limitURLs.file.
	routesSuffix = ".ways"
)

// limitURLs are the proxy routes on which the current task of a slot makes requests under limits.
type limitURLs struct {
	proxy   *limit.Proxy
	version string // of the program
	log     *slog.Logger
	file    string // holds the routes for an agent that adopts the task; empty: none can
	end     func() // closes the routes; nil: the task has none
}

// open opens a route for each of the variables in upstreams, and adds the URLs to env.
func (u *limitURLs) open(t *Task, asker limit.Requester, upstreams []string, env *runner.EnvBuilder) error {
	var routes []*limit.ProxyRoute
	items := env.Env()
	value := func(variable string) string {
		i := slices.IndexFunc(items, func(item string) bool { return strings.HasPrefix(item, variable+"=") })
		if i < 0 {
			return ""
		}
		return items[i][len(variable)+1:]
	}
	for _, variable := range upstreams {
		if variable == crawlVariable {
			name := value(variable)
			if name == "" {
				return fmt.Errorf("env %s: want the name of a limit", crawlVariable)
			}
			routes = append(routes, &limit.ProxyRoute{Limit: name, Agent: crawlUserAgent(u.version, value(contactVariable))})
			continue
		}
		name := strings.ToLower(strings.ReplaceAll(strings.TrimPrefix(variable, upstreamVariable), "_", "-"))
		routes = append(routes, &limit.ProxyRoute{Limit: name, Upstream: value(variable)})
	}
	forward, end, err := u.proxy.Open(asker, routes)
	if err != nil {
		return fmt.Errorf("env %s…: %w", upstreamVariable, err)
	}
	u.end = end
	for i, variable := range upstreams {
		if variable == crawlVariable {
			env.Set(crawlURLVariable, routes[i].URL)
			continue
		}
		env.Set(limitURLVariable+strings.TrimPrefix(variable, upstreamVariable), routes[i].URL)
	}
	env.Set("VOLLEY_LIMIT_PROXY", forward)
	if u.file != "" {
		b, err := json.Marshal(routes)
		if err == nil {
			err = os.WriteFile(u.file, b, 0o600)
		}
		if err != nil {
			u.log.Warn("cannot save the limit URLs of a task; they stop working if the worker restarts", "job", t.JobID, "error", err)
		}
	}
	return nil
}

// reopen is open for an adopted task.
func (u *limitURLs) reopen(t *Task, asker limit.Requester) {
	b, err := os.ReadFile(u.file)
	if err != nil {
		return // it has none
	}
	var routes []*limit.ProxyRoute
	if err = json.Unmarshal(b, &routes); err == nil {
		_, u.end, err = u.proxy.Open(asker, routes)
	}
	if err != nil {
		u.log.Error("cannot reopen the limit URLs of an adopted task", "job", t.JobID, "error", err)
	}
}

func (u *limitURLs) close() {
	if u.end == nil {
		return
	}
	u.end()
	u.end = nil
	if u.file != "" {
		_ = os.Remove(u.file) // it may never have been written
	}
}

// forbiddenAddrs matches the addresses that the sandbox blocks, which the proxy must not reach for tasks
// either.
func forbiddenAddrs(o *sandbox.Options) func(netip.AddrPort) bool {
	if o == nil || o.AllowMetadata {
		return nil
	}
	return sandbox.IsMetadata
}

// crawlUserAgent is the User-Agent header of a crawler.
func crawlUserAgent(version, contact string) string {
	agent := "volley-crawler/" + cmp.Or(version, "0")
	if contact != "" {
		agent += " (+" + contact + ")"
	}
	return agent
}

// variableOf returns the value of a variable in a job's env; empty: it has none.
func variableOf(spec *volleyv1.JobSpec, name string) string {
	for _, v := range spec.GetEnv() {
		if v.GetName() == name {
			return v.GetValue()
		}
	}
	return ""
}
