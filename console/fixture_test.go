// SPDX-License-Identifier: Apache-2.0

package console

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/coordinator"
	"github.com/volley-batch/volley/internal/cluster/pki"
	"github.com/volley-batch/volley/internal/job/jobfile"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker"
)

// sharedCluster has one worker, "node-1". Tests that need an empty cluster call newCluster.
var sharedCluster *testCluster

func TestMain(m *testing.M) {
	dir := must(os.MkdirTemp("", "console"))
	defer os.RemoveAll(dir)
	sharedCluster = openCluster(dir)
	defer sharedCluster.server.Close()
	defer sharedCluster.startWorker(worker.Config{Name: "node-1"})()
	m.Run()
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// A testCluster is a coordinator that knows users by their certificates.
type testCluster struct {
	dir    string
	ca     *pki.CA
	server *coordinator.Server
}

func openCluster(dir string) *testCluster {
	c := &testCluster{dir: dir, ca: must(pki.CreateCA(filepath.Join(dir, "ca"), pki.NewClusterID()))}
	c.server = must(coordinator.Open(context.Background(), coordinator.Config{
		DataDir: filepath.Join(dir, "data"), Listen: "127.0.0.1:0", CA: c.ca, TLS: must(pki.OpenDir(c.issueIdentity(pki.Coordinator, "c1"))),
	}))
	return c
}

func newCluster(tb testing.TB) *testCluster {
	tb.Helper()
	c := openCluster(tb.TempDir())
	tb.Cleanup(func() { _ = c.server.Close() })
	return c
}

func (c *testCluster) issueIdentity(role pki.Role, name string) (dir string) {
	dir = filepath.Join(must(os.MkdirTemp(c.dir, "")), "identity")
	must(c.ca.Issue(dir, pki.Identity{Role: role, Name: name}, 0))
	return dir
}

func (c *testCluster) startWorker(config worker.Config) (stop func()) {
	options := client.Options{Addr: c.server.Addr(), Identity: c.issueIdentity(pki.Worker, config.Name)}
	config.DataDir, config.Capacity = filepath.Join(c.dir, config.Name), &volleyv1.Resources{CpuMilli: 32000, MemoryBytes: 64 << 30}
	config.Dial = func(context.Context) (grpc.ClientConnInterface, io.Closer, error) {
		conn, err := client.Connect(options, worker.DialOptions()...)
		return conn, conn, err
	}
	agent := must(worker.New(config))
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { must(0, agent.Run(ctx)) })
	return func() {
		cancel()
		running.Wait()
	}
}

// signIn starts the console of a user, and opens its link.
func (c *testCluster) signIn(tb testing.TB, role pki.Role, name string) *testUser {
	tb.Helper()
	api := must(client.Dial(tb.Context(), client.Options{Addr: c.server.Addr(), Identity: c.issueIdentity(role, name)}))
	tb.Cleanup(func() { _ = api.Close() })
	u := &testUser{tb: tb, client: api, console: New(Options{Connect: Connect(api), Name: "test"})}
	u.cookie, _, _ = strings.Cut(u.send(http.MethodGet, u.console.NewLink(), nil).Header().Get("Set-Cookie"), ";")
	return u
}

type testUser struct {
	tb      testing.TB
	client  *client.Client
	console *Server
	cookie  string
}

// send makes a request for a path, which is below the console's root unless it begins with a slash. headers are names and values.
func (u *testUser) send(method, path string, form url.Values, headers ...string) *httptest.ResponseRecorder {
	if !strings.HasPrefix(path, "/") {
		path = u.console.root + path
	}
	r := httptest.NewRequestWithContext(u.tb.Context(), method, path, strings.NewReader(form.Encode()))
	r.Header = http.Header{"Host": {"127.0.0.1:7490"}, "Cookie": {u.cookie}, "Content-Type": {"application/x-www-form-urlencoded"}}
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	r.Host = r.Header.Get("Host")
	w := httptest.NewRecorder()
	u.console.ServeHTTP(w, r)
	return w
}

// get returns a page, which must contain all the wanted texts.
func (u *testUser) get(path string, want ...string) string {
	u.tb.Helper()
	w := u.send(http.MethodGet, path, nil)
	if w.Code != http.StatusOK {
		u.tb.Fatalf("GET %s: status %d\n%s", path, w.Code, w.Body)
	}
	for _, text := range want {
		if !strings.Contains(w.Body.String(), text) {
			u.tb.Fatalf("GET %s lacks %q:\n%s", path, text, w.Body)
		}
	}
	return w.Body.String()
}

// post sends a form, which must be accepted.
func (u *testUser) post(path string, form url.Values) {
	u.tb.Helper()
	if w := u.send(http.MethodPost, path, form); w.Code != http.StatusSeeOther {
		u.tb.Fatalf("POST %s: status %d\n%s", path, w.Code, w.Body)
	}
}

// submit submits a job file. files are names and contents of files beside it.
func (u *testUser) submit(jobFile string, files ...string) (id string) {
	u.tb.Helper()
	dir := u.tb.TempDir()
	files = append(files, "job.yaml", jobFile)
	for i := 0; i < len(files); i += 2 {
		must(0, os.WriteFile(filepath.Join(dir, files[i]), []byte(files[i+1]), 0o700))
	}
	job := must(jobfile.Load(u.tb.Context(), filepath.Join(dir, "job.yaml"), jobfile.Options{CacheDir: u.tb.TempDir()}))
	submission := client.Submission{Spec: job.Spec}
	for _, input := range job.Inputs {
		submission.Files = append(submission.Files, input.Path)
	}
	for _, blob := range job.Data.Blobs() {
		submission.Blobs = append(submission.Blobs, client.Blob(blob))
	}
	return must(u.client.Submit(u.tb.Context(), submission)).GetJobId()
}

// await returns a job once it has ended.
func (u *testUser) await(id string) (last *volleyv1.Job) {
	for job, err := range u.client.Watch(u.tb.Context(), id, 50*time.Millisecond) {
		last = must(job, err)
	}
	return last
}

// run submits a job file, and waits for the job's end.
func (u *testUser) run(jobFile string, files ...string) (id string) {
	return u.await(u.submit(jobFile, files...)).GetId()
}
