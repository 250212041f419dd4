// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/limit"
)

// slots gives a slot to everybody, and knows who has one.
type slots struct {
	mu    sync.Mutex
	asked []limit.Request
	held  int
}

func (f *slots) Take(_ context.Context, r limit.Request) (limit.Permit, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.asked = append(f.asked, r)
	f.held++
	return &slotPermit{f: f, token: uint64(len(f.asked))}, nil
}

func (f *slots) Signal(string, limit.Signal) {}

type slotPermit struct {
	f     *slots
	token uint64
}

func (p *slotPermit) Use() error            { return nil }
func (p *slotPermit) Tokens() []uint64      { return []uint64{p.token} }
func (p *slotPermit) Lost() <-chan struct{} { return nil }

func (p *slotPermit) Release() {
	p.f.mu.Lock()
	defer p.f.mu.Unlock()
	p.f.held--
}

// TestHelperPermits is the task of TestPermits when it is started as one.
func TestHelperPermits(t *testing.T) {
	if os.Getenv("HELPER_PERMITS") == "" {
		return // an ordinary run of the tests: nothing to help
	}
	c, err := net.Dial("unix", os.Getenv("VOLLEY_SOCKET"))
	if err != nil {
		t.Fatal(err)
	}
	in := bufio.NewReader(c)
	fmt.Fprintln(c, `{"metrics": {"acquire": 1}}`)
	for _, say := range []string{`{"acquire": {"limit": "hub-api"}}`, `{"acquire": 3}`} {
		fmt.Fprintln(c, say)
		line, err := in.ReadString('\n')
		if err != nil {
			t.Fatal(err)
		}
		fmt.Print(line)
	}
	os.Exit(0) // with what it holds
}

// TestPermits: a task takes permits by its socket, between metrics.
func TestPermits(t *testing.T) {
	t.Parallel()
	x := newSite(t, 1)
	f := &slots{}
	x.r.agent.procs.Permits = f
	exe, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	rows := x.run(&volleyv1.JobSpec{
		Command:  []string{exe, "-test.run=^TestHelperPermits$"},
		Env:      []*volleyv1.EnvVar{{Name: "HELPER_PERMITS", Value: "1"}},
		Priority: 7,
	}, 1)
	out, _ := x.log(&volleyv1.LogRequest{Index: 0})
	want := `{"permit":1,"tokens":{"hub-api":1}}` + "\n" + `{"error":"acquire: 3 is not an object; want {\"limit\": \"NAME\"}"}` + "\n"
	if out != want || rows[0].output != `{"metrics":{"acquire":1}}` {
		t.Errorf("the task has printed\n%s\nand reported %s; want\n%s", out, rows[0].output, want)
	}
	x.c.relax()
	x.r.cancel()
	if err := x.r.wait(); err != nil {
		t.Error(err)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.asked) != 1 || f.asked[0].Job != 1 || f.asked[0].Priority != 7 || f.held != 0 {
		t.Errorf("asked for %+v, %d held after the end", f.asked, f.held)
	}
}

// TestWays: a task finds the URL under which its requests are paced, and none of another
// task.
func TestWays(t *testing.T) {
	t.Parallel()
	up := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) { fmt.Fprint(w, "served ", req.URL) }))
	defer up.Close()
	x := newSite(t, 2)
	f := &slots{}
	x.r.agent.procs.Permits = f
	spec := &volleyv1.JobSpec{
		Run: `echo "$VOLLEY_LIMIT_URL_HUB_API" > ` + x.dir + `/url{index}.new; mv ` + x.dir + `/url{index}.new ` + x.dir + `/url{index}
while [ ! -e ` + x.dir + `/go ]; do sleep 0.01; done`,
		Env: []*volleyv1.EnvVar{{Name: "VOLLEY_UPSTREAM_HUB_API", Value: up.URL + "/{index}"}},
	}
	lease := x.grant(spec, 1, 2)
	var urls []string
	for i := range 2 {
		url := readWay(t, x.dir, i)
		if status, text := get(t, url+"/a"); status != http.StatusOK || text != fmt.Sprintf("served /%d/a", i) {
			t.Errorf("index %d: %d %s", i, status, text)
		}
		urls = append(urls, url)
	}
	touchFile(t, filepath.Join(x.dir, "go"))
	x.s.collect(x.led, true, "results", func() bool { return x.led.finished(lease) == 2 })
	if status, _ := get(t, urls[0]); urls[0] == urls[1] || status != http.StatusNotFound {
		t.Errorf("%s after the end of its task: %d", urls, status)
	}
	poll(t, "the release of the permits, which follows the answers", func() bool {
		f.mu.Lock()
		defer f.mu.Unlock()
		return f.held == 0
	})
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.asked) != 2 || f.asked[0].Limits[0].GetName() != "hub-api" {
		t.Errorf("asked for %+v", f.asked)
	}
}

// TestCrawlWay: a task fetches pages by its worker, which says who asks.
func TestCrawlWay(t *testing.T) {
	t.Parallel()
	up := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) { fmt.Fprint(w, req.URL, " ", req.UserAgent()) }))
	defer up.Close()
	x := newSite(t, 1)
	f := &slots{}
	x.r.agent.procs.Permits = f
	lease := x.grant(&volleyv1.JobSpec{
		Run: `echo "$VOLLEY_CRAWL_URL" > ` + x.dir + `/url.new; mv ` + x.dir + `/url.new ` + x.dir + `/url0
while [ ! -e ` + x.dir + `/go ]; do sleep 0.01; done`,
		Env: []*volleyv1.EnvVar{{Name: "VOLLEY_CRAWL", Value: "web"}, {Name: "VOLLEY_CRAWL_CONTACT", Value: "crawler@example.com"}},
	}, 1, 1)
	if status, text := get(t, readWay(t, x.dir, 0)+"/"+up.URL+"/a"); status != http.StatusOK || !strings.HasPrefix(text, "/a volley-crawler/") || !strings.HasSuffix(text, " (+crawler@example.com)") {
		t.Errorf("%d %s", status, text)
	}
	touchFile(t, filepath.Join(x.dir, "go"))
	x.s.collect(x.led, true, "the result", func() bool { return x.led.finished(lease) == 1 })
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.asked) != 2 || f.asked[1].Limits[0].GetName() != "web" || "http://"+f.asked[1].Limits[0].GetKey() != up.URL {
		t.Errorf("asked for %+v", f.asked)
	}
}

func TestBadUpstream(t *testing.T) {
	t.Parallel()
	x := newSite(t, 1)
	rows := x.run(&volleyv1.JobSpec{Run: "true", Env: []*volleyv1.EnvVar{{Name: "VOLLEY_UPSTREAM_A", Value: "example.com"}}}, 1)
	if r := rows[0]; r.outcome != volleyv1.Outcome_OUTCOME_NOT_STARTED || !strings.Contains(r.reason, "env VOLLEY_UPSTREAM_…: a: \"example.com\" is not the URL") {
		t.Errorf("%+v", r)
	}
}

func readWay(t *testing.T, dir string, index int) string {
	t.Helper()
	path := filepath.Join(dir, fmt.Sprint("url", index))
	awaitFile(t, path)
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(string(b))
}

func get(t *testing.T, url string) (int, string) {
	t.Helper()
	status, text, err := tryGet(url)
	if err != nil {
		t.Fatal(err)
	}
	return status, text
}

func tryGet(url string) (int, string, error) { return tryGetFor(url, "") }

// tryGetFor names a cost.
func tryGetFor(url, cost string) (int, string, error) {
	c := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: patience}
	req, err := http.NewRequest(http.MethodGet, url, http.NoBody)
	if err != nil {
		return 0, "", err
	}
	if cost != "" {
		req.Header.Set("Volley-Cost", cost)
	}
	resp, err := c.Do(req)
	if err != nil {
		return 0, "", err
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	return resp.StatusCode, string(b), err
}
