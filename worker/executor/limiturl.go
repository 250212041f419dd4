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

	"github.com/volley-batch/volley/internal/data/dataset"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/internal/taskproxy"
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
	work    string // has the working directories; every task sees it
	version string // of the program
	log     *slog.Logger
	file    string // holds the routes for an agent that adopts the task; empty: none can
	end     func() // closes the routes; nil: the task has none
}

// open opens a route for each of the variables in upstreams, and adds the URLs to env. If the job has `proxy`, it
// also leads the task's clients there.
func (u *limitURLs) open(c *execution, view taskView, asker limit.Requester, upstreams []string, env *runner.EnvBuilder) error {
	t := c.task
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
	serve := func(in *limit.Interception) (string, error) {
		forward, end, err := u.proxy.OpenWith(asker, routes, in)
		if err != nil {
			return "", fmt.Errorf("env %s…: %w", upstreamVariable, err)
		}
		u.end = end
		env.Set("VOLLEY_LIMIT_PROXY", forward)
		return forward, nil
	}
	var err error
	if t.job.proxy == nil {
		_, err = serve(nil)
	} else {
		task := &taskproxy.Task{Env: env, Open: view.open, InImage: t.Image != nil, Agent: crawlUserAgent(u.version, value(contactVariable))}
		c.proxyState, err = t.job.proxy.Connect(u.proxy, u.work, task, serve)
	}
	if err != nil {
		return err
	}
	for i, variable := range upstreams {
		if variable == crawlVariable {
			env.Set(crawlURLVariable, routes[i].URL)
			continue
		}
		env.Set(limitURLVariable+strings.TrimPrefix(variable, upstreamVariable), routes[i].URL)
	}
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
func (u *limitURLs) reopen(t *Task, proxyState []byte, asker limit.Requester) {
	b, err := os.ReadFile(u.file)
	if err != nil && len(proxyState) == 0 {
		return // it has none
	}
	if err != nil {
		b = []byte("[]") // `proxy` needs no routes
	}
	var routes []*limit.ProxyRoute
	var in *limit.Interception
	err = json.Unmarshal(b, &routes)
	if err == nil && len(proxyState) > 0 && len(t.Spec.GetProxy()) > 0 {
		in, err = t.job.proxy.Restore(u.proxy, proxyState)
	}
	if err == nil {
		_, u.end, err = u.proxy.OpenWith(asker, routes, in)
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

// crawlLimitOf returns the limit under which a job fetches pages; empty: it is no crawl.
func crawlLimitOf(spec *volleyv1.JobSpec) string {
	return cmp.Or(variableOf(spec, crawlVariable), dataset.ProxyCrawlLimit(spec))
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
