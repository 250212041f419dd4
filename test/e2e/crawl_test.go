// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/volley-batch/volley/client"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func init() { asHelper = append(asHelper, crawl) }

// crawl is a task that fetches the pages that it is given, and one that it may not.
func crawl() {
	pages := os.Getenv("CRAWL_PAGES")
	if pages == "" {
		return
	}
	for page := range strings.FieldsSeq(pages) {
		resp, err := http.Get(os.Getenv("VOLLEY_CRAWL_URL") + "/" + page)
		if err != nil {
			fmt.Println(err)
			os.Exit(1)
		}
		text, err := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		want := http.StatusOK
		if strings.HasSuffix(page, "/private") {
			want = http.StatusForbidden
		}
		if err != nil || resp.StatusCode != want {
			fmt.Printf("%s: %s %s %v\n", page, resp.Status, text, err)
			os.Exit(1)
		}
	}
	os.Exit(0)
}

// website writes down when its pages were fetched.
type website struct {
	robots string
	mu     sync.Mutex
	pages  []time.Time
	others []string
}

func (s *website) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r.URL.Path == "/page" {
		s.pages = append(s.pages, time.Now())
		return
	}
	s.others = append(s.others, r.URL.Path)
	fmt.Fprint(w, s.robots)
}

// TestCrawl: the tasks of two workers fetch pages of two sites, each at its own pace,
// which is that of the cluster.
func TestCrawl(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	c := newCluster(t)
	c.startCoordinator()
	admin := c.client(ctx)
	if _, err := admin.CreateLimit(ctx, &volleyv1.Limit{Name: "web", Keyed: true, Rates: []*volleyv1.Rate{{Amount: 20, WindowMs: 1000}}}); err != nil {
		t.Fatal(err)
	}
	const each, tasks, workers = 4, 4, 2
	sites := []*website{{robots: "User-agent: *\nDisallow: /private\n"}, {robots: "User-agent: *\nDisallow: /private\nCrawl-delay: 0.2\n"}}
	var pages strings.Builder
	for _, s := range sites {
		srv := httptest.NewServer(s)
		t.Cleanup(srv.Close)
		pages.WriteString(strings.Repeat(srv.URL+"/page ", each) + srv.URL + "/private ")
	}
	for i := range workers {
		c.startWorker(fmt.Sprint("w", i), "--cpus", "2")
	}
	r, err := admin.Submit(ctx, client.Submission{Spec: &volleyv1.JobSpec{
		Name: "crawl", Command: []string{os.Args[0]}, Space: &volleyv1.Space{Kind: &volleyv1.Space_Array{Array: tasks}},
		Env: []*volleyv1.EnvVar{{Name: "CRAWL_PAGES", Value: pages.String()}, {Name: "VOLLEY_CRAWL", Value: "web"}},
	}})
	if err != nil {
		t.Fatal(err)
	}
	if out, errs, code := c.run(nil, "wait", r.GetJobId()); code != 0 {
		logs, _, _ := c.run(nil, "logs", r.GetJobId(), "--all")
		t.Fatalf("%s%s%s", out, errs, logs)
	}
	for i, pace := range []time.Duration{50 * time.Millisecond, 200 * time.Millisecond} {
		s := sites[i]
		if n := len(s.pages); n != each*tasks {
			t.Fatalf("%d pages were fetched, want %d", n, each*tasks)
		}
		// Half, as the site may see the first page late.
		if took, least := s.pages[each*tasks-1].Sub(s.pages[0]), (each*tasks-1)*pace; took < least/2 {
			t.Errorf("site %d: all pages within %s, want %s", i, took, least)
		} else {
			t.Logf("site %d: all pages within %s, %s is the least", i, took, least)
		}
		if n := len(s.others); n == 0 || n > workers || slices.Contains(s.others, "/private") {
			t.Errorf("site %d: also fetched: %q", i, s.others)
		}
	}
}
