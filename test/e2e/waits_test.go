// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/volley-batch/volley/internal/testing/waittest"
)

// fetchProgram fetches the url of each record.
const fetchProgram = `import json, os, sys, urllib.request
for record in map(json.loads, sys.stdin):
    urllib.request.urlopen(os.environ["VOLLEY_CRAWL_URL"] + "/" + record["url"])
    print(json.dumps(record), flush=True)
`

// pausingSite asks for an hour's pause while paused is set, and counts the pages that it serves.
type pausingSite struct {
	url    string
	paused atomic.Bool
	served atomic.Int64
}

func newPausingSite(t *testing.T) *pausingSite {
	t.Helper()
	s := &pausingSite{}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if s.paused.Load() {
			w.Header().Set("Retry-After", "3600")
			w.WriteHeader(http.StatusTooManyRequests)
		} else if r.URL.Path != "/robots.txt" {
			s.served.Add(1)
		}
	}))
	t.Cleanup(server.Close)
	s.url = server.URL
	return s
}

// awaitOutput repeats a command until it succeeds and prints a text.
func awaitOutput(t *testing.T, c *cluster, text string, args ...string) {
	t.Helper()
	waittest.Until(t, fmt.Sprintf("%q from %v", text, args), func() bool {
		out, errs, code := c.run(nil, args...)
		return code == 0 && strings.Contains(out+errs, text)
	})
}

func TestPauseHoldsUpNothingElse(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.startCoordinator()
	c.client(t.Context())
	c.startWorker("w", "--cpus", "1")
	awaitOutput(t, c, "web", "limit", "create", "web", "--per-key", "--rate", "100/1s")
	awaitOutput(t, c, "api", "limit", "create", "api", "--rate", "100/1s")
	busy, well := newPausingSite(t), newPausingSite(t)
	busy.paused.Store(true)
	c.write("pages.jsonl", fmt.Sprintf(strings.Repeat(`{"url": "%s/%d"}`+"\n", 4), busy.url, 1, well.url, 2, busy.url, 3, well.url, 4))
	c.write("fetch.py", fetchProgram)
	const crawl = "env: {VOLLEY_CRAWL: web}\nreuse: false\n"
	jobs := []struct{ name, file, reason string }{
		{"shards", crawl + "run: python3 fetch.py < {records} > $VOLLEY_RESULTS\nmap: {over: pages.jsonl, shard: {rows: 2}}", "2 tasks wait for " + busy.url[len("http://"):]},
		{"warm", crawl + "run: python3 fetch.py\nmap: {over: pages.jsonl, serve: lines, grow: {maxRecords: 9}}", "2 tasks wait for " + busy.url[len("http://"):]},
		{"api", "array: 2\nenv: {VOLLEY_UPSTREAM_API: '" + busy.url + "'}\n" + `run: python3 -c 'import sys, urllib.request as r; r.urlopen(sys.argv[1])' $VOLLEY_LIMIT_URL_API`, "asked for a pause"},
		{"other", "run: echo", "has succeeded"},
	}
	for _, j := range jobs {
		awaitOutput(t, c, "", "submit", c.write(j.name+".yaml", j.file))
		awaitOutput(t, c, j.reason, "why", j.name)
	}
	waittest.Until(t, "the pages of the other site", func() bool { return well.served.Load() >= 4 })
	awaitOutput(t, c, "left): 429 Too Many Requests", "limit", "show", "web")

	c.killCoordinator()
	c.startCoordinator()
	awaitOutput(t, c, busy.url[len("http://"):]+" until", "limit", "show", "web")
	busy.paused.Store(false)
	awaitOutput(t, c, "web", "limit", "resume", "web")
	awaitOutput(t, c, "api", "limit", "resume", "api")
	for _, j := range jobs {
		awaitOutput(t, c, "has succeeded", "why", j.name)
	}
	if busy.served.Load() != 6 || well.served.Load() != 4 {
		t.Errorf("the sites have served %d and %d pages, want 6 and 4", busy.served.Load(), well.served.Load())
	}
}

// TestRedirectsToAPausedSite has more such records in a shard than a task has attempts that may be stopped.
//
//test:system
func TestRedirectsToAPausedSite(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.startCoordinator()
	c.client(t.Context())
	c.startWorker("w", "--cpus", "2")
	awaitOutput(t, c, "web", "limit", "create", "web", "--per-key", "--rate", "100/1s")
	busy, well := newPausingSite(t), newPausingSite(t)
	busy.paused.Store(true)
	mux := http.NewServeMux()
	mux.Handle("/moved/", http.RedirectHandler(busy.url, http.StatusFound))
	links := httptest.NewServer(mux)
	t.Cleanup(links.Close)
	var table strings.Builder
	for i := range 9 {
		fmt.Fprintf(&table, "%s/moved/%d,%s\n", links.URL, i, well.url)
	}
	c.write("pages.csv", "url,found_on\n"+table.String()+well.url+"/a,"+busy.url+"\n")
	c.write("fetch.py", fetchProgram)
	awaitOutput(t, c, "", "submit", c.write("crawl.yaml", "env: {VOLLEY_CRAWL: web}\nrun: python3 fetch.py\nmap: {over: pages.csv, serve: lines, shard: {rows: 10}}"))
	waittest.Until(t, "the page of the other site", func() bool { return well.served.Load() > 0 })
	busy.paused.Store(false)
	awaitOutput(t, c, "web", "limit", "resume", "web")
	awaitOutput(t, c, "has succeeded", "why", "crawl")
	if busy.served.Load() != 9 || well.served.Load() != 1 {
		t.Errorf("the sites have served %d and %d pages, want 9 and 1", busy.served.Load(), well.served.Load())
	}
}

//test:system
func TestSpentBudgetHoldsUpNothingElse(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.startCoordinator()
	c.client(t.Context())
	c.startWorker("w", "--cpus", "1")
	awaitOutput(t, c, "llm", "limit", "create", "llm", "--dimension", "tokens=9999/1s", "--dimension", "tokens=250/30d")
	jobs := []struct{ name, file, reason string }{
		{"starts", "array: 4\nlimits: [{name: llm, tokens: 110}]\nrun: echo", "tokens=250/30d is used up"},
		{"cheap", "limits: [{name: llm, tokens: 10}]\nrun: echo", "has succeeded"},
		{"asks", "env: {VOLLEY_UPSTREAM_LLM: '" + newPausingSite(t).url + "'}\nrun: curl -f -H Volley-Cost:tokens=50 $VOLLEY_LIMIT_URL_LLM", "is used up"},
		{"other", "run: echo", "has succeeded"},
	}
	for _, j := range jobs {
		awaitOutput(t, c, "", "submit", c.write(j.name+".yaml", j.file))
		awaitOutput(t, c, j.reason, "why", j.name)
	}
	awaitOutput(t, c, "with 20 left", "limit", "show", "llm")
	awaitOutput(t, c, "llm", "limit", "set", "llm", "--dimension", "tokens=9999/1s")
	for _, j := range jobs {
		awaitOutput(t, c, "has succeeded", "why", j.name)
	}
}

//test:system
func TestPauseHoldsOneQuotaOfOneCredential(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.startCoordinator()
	c.client(t.Context())
	c.startWorker("w", "--cpus", "1")
	var hasRefused atomic.Bool
	hub := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-RateLimit-Resource", r.URL.Path[1:])
		if !hasRefused.Swap(true) {
			w.Header().Set("Retry-After", "3600")
			http.Error(w, "old-token is exhausted", http.StatusTooManyRequests)
		}
	}))
	t.Cleanup(hub.Close)
	awaitOutput(t, c, "pause per credential", "limit", "create", "hub", "--rate", "100/1s", "--pause-per-credential")
	job := "env: {VOLLEY_UPSTREAM_HUB: '" + hub.URL + "'}\nrun: get() { curl -f -H Authorization:$1 $VOLLEY_LIMIT_URL_HUB/$2; }; "
	awaitOutput(t, c, "", "submit", c.write("held.yaml", job+"get old-token search"))
	awaitOutput(t, c, "for the search quota of credential", "why", "held")
	awaitOutput(t, c, "", "submit", c.write("free.yaml", job+"get old-token core; get new-token search"))
	awaitOutput(t, c, "has succeeded", "why", "free")
	awaitOutput(t, c, "left): 429 Too Many Requests: *** is exhausted", "limit", "show", "hub")
	awaitOutput(t, c, "hub", "limit", "resume", "hub")
	awaitOutput(t, c, "has succeeded", "why", "held")
}
