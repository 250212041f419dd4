// SPDX-License-Identifier: Apache-2.0

package guides

import (
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/testing/arrivals"
	"github.com/volley-batch/volley/internal/testing/buildtest"
	"github.com/volley-batch/volley/internal/testing/guidetest"
)

const (
	pagesPerWindow = 100
	pageWindow     = 20 * time.Second
	// enoughPages in one window show that the limit is used.
	enoughPages = pagesPerWindow * 95 / 100
	// pageLateness is how long after it was sent a busy machine may log a request.
	pageLateness = 500 * time.Millisecond
	// maxPages ends a run that never uses the limit.
	maxPages = 15 * pagesPerWindow
)

// endlessSite links to further pages until a window has had enough requests, so a busy spell only makes the test longer.
type endlessSite struct{ log *arrivals.Log }

func (s endlessSite) goesOn() bool {
	isShown := s.log.Len() > pagesPerWindow*3/2 && s.log.MaxInWindow(pageWindow) >= enoughPages
	return !isShown && s.log.Len() < maxPages
}

// serveHub has the parts of GitHub's API that the example uses. Each is found by an absolute URL in an earlier answer.
func (s endlessSite) serveHub(w http.ResponseWriter, r *http.Request) {
	self := "https://" + r.Host + r.URL.Path
	page, _ := strconv.Atoi(r.FormValue("page"))
	w.Header().Set("Content-Type", "application/json")
	switch {
	case r.Header.Get("Authorization") != "token made-up":
		w.WriteHeader(http.StatusUnauthorized)
	case strings.HasSuffix(self, "/comments"):
		fmt.Fprint(w, `[{"user": {"login": "ann"}}]`)
	case strings.HasSuffix(self, "/issues"):
		if s.goesOn() {
			w.Header().Set("Link", fmt.Sprintf(`<%s?page=%d>; rel="next"`, self, page+1))
		}
		fmt.Fprintf(w, `[{"number": %d, "url": "%s/%[1]d"}]`, page+1, self)
	default:
		fmt.Fprintf(w, `{"url": %q}`, self)
	}
}

const disallowedPage = "/private"

func (s endlessSite) servePages(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/robots.txt" {
		fmt.Fprintln(w, "User-agent: *\nDisallow:", disallowedPage)
		return
	}
	const linksAhead = 8
	page, _ := strconv.Atoi(r.URL.Path[1:])
	fmt.Fprintf(w, `<html><title>%d</title><a href=%q></a>`, page, disallowedPage)
	for i := 1; i <= linksAhead && s.goesOn(); i++ {
		fmt.Fprintf(w, `<a href="/%d"></a>`, page+i)
	}
}

type requestBill struct {
	Total    struct{ Requests int }
	Warnings []string
}

// TestUnchangedClients runs examples/api-clients, with nothing changed but the hosts and the rates.
func TestUnchangedClients(t *testing.T) {
	python := guidetest.Python(t, "../../examples/api-clients/requirements.txt")
	bin := t.TempDir()
	if err := buildtest.Build(t.Context(), filepath.Join(bin, "volley"), "cmd/volley"); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		client, job, program, host, limit string
		serve                             func(endlessSite, http.ResponseWriter, *http.Request)
	}{
		{"PyGithub", "api-clients/issues.yaml", "api-clients/issues.py", "api.github.com", "github", endlessSite.serveHub},
		{"Scrapy", "api-clients/spider.yaml", "api-clients/spider.py", "quotes.toscrape.com", "web --per-key", endlessSite.servePages},
	} {
		t.Run(tt.client, func(t *testing.T) {
			t.Parallel()
			site := endlessSite{arrivals.New()}
			server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				site.log.Add()
				if r.URL.Path == disallowedPage {
					t.Error("robots.txt is not obeyed")
				}
				tt.serve(site, w, r)
			}))
			defer server.Close()
			w := newWorkspace(t, "api-clients", "PATH="+bin+":"+python+":"+os.Getenv("PATH"), "GITHUB_TOKEN=made-up")
			for _, name := range []string{tt.job, tt.program} {
				text := strings.ReplaceAll(readFromTree(t, "examples/"+name), tt.host, server.Listener.Addr().String())
				w.must(os.WriteFile(filepath.Join(w.project, filepath.Base(name)), []byte(text), 0o644))
			}
			w.must(os.WriteFile(filepath.Join(w.project, "ca.pem"), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o644))
			w.run(fmt.Sprintf("volley limit create %s --rate %d/%s", tt.limit, pagesPerWindow, pageWindow))
			w.run("volley run " + filepath.Base(tt.job) + " --env REQUESTS_CA_BUNDLE=ca.pem")

			var shown struct{ Job struct{ Bill requestBill } }
			w.must(json.Unmarshal([]byte(w.run("volley show -o json 1")), &shown))
			billed := shown.Job.Bill.Total.Requests
			served := site.log.Len()
			t.Logf("%d requests were served and %d billed; the fullest window had %d of %d", served, billed, site.log.MaxInWindow(pageWindow), pagesPerWindow)
			if site.log.MaxInWindow(pageWindow-pageLateness) > pagesPerWindow || site.log.MaxInWindow(pageWindow) < enoughPages {
				t.Error("want the limit never exceeded, and 95 % of it used")
			}
			if warnings := shown.Job.Bill.Warnings; max(billed-served, served-billed)*100 > 2*served || len(warnings) > 0 {
				t.Errorf("want a bill within 2 %% of the server's, without warnings: %q", warnings)
			}
		})
	}
}
