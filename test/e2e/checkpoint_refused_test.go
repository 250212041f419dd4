// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/volley-batch/volley/internal/data/objstore/s3test"
	"github.com/volley-batch/volley/internal/testing/porttest"
)

// TestStoreRefuses: the store was good when the worker started, and then refuses. All tasks of
// a job have the same reason, which the user finds, and nobody asks again and again.
func TestStoreRefuses(t *testing.T) {
	t.Parallel()
	server := s3test.Start(t)
	const tasks = 30
	for i, tt := range []struct {
		name    string
		status  int
		code    string
		reading bool // is still allowed
		want    string
	}{
		{"wrong credentials", http.StatusForbidden, "InvalidAccessKeyId", false, "access denied"},
		{"missing bucket", http.StatusNotFound, "NoSuchBucket", false, "no such bucket"},
		{"read-only bucket", http.StatusForbidden, "AccessDenied", true, "access denied"},
		{"full store", http.StatusInsufficientStorage, "XMinioStorageFull", true, "no room left"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			bucket, err := url.Parse(server.Bucket(fmt.Sprint("bucket", i)))
			if err != nil {
				t.Fatal(err)
			}
			query := bucket.Query()
			behind, err := url.Parse(query.Get("endpoint"))
			if err != nil {
				t.Fatal(err)
			}
			pass := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
				r.SetURL(behind)
				r.Out.Host = r.In.Host // it is signed
			}}
			var requests atomic.Int64
			front := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if strings.Contains(r.URL.Path, "/volley-probe-") || tt.reading && r.Method != http.MethodPut {
					pass.ServeHTTP(w, r)
					return
				}
				requests.Add(1)
				w.WriteHeader(tt.status)
				_, _ = fmt.Fprintf(w, "<Error><Code>%s</Code><Message>for a test</Message><RequestId>%d</RequestId></Error>", tt.code, requests.Load())
			})}
			l := porttest.Listen(t)
			go func() { _ = front.Serve(l) }()
			t.Cleanup(func() { _ = front.Close() })
			query.Set("endpoint", "http://"+l.Addr().String())
			bucket.RawQuery = query.Encode()

			f := newFolder(t)
			f.env = []string{"VOLLEY_STORE=" + bucket.String(), "AWS_ACCESS_KEY_ID=" + s3test.AccessKey, "AWS_SECRET_ACCESS_KEY=" + s3test.SecretKey}
			f.write("a.yaml", fmt.Sprintf("name: a\narray: %d\nrun: echo a\ncheckpoint: {}\n", tasks))
			if out, errs, code := f.volley("run", "a.yaml"); code != 1 {
				t.Fatalf("exit %d\n%s%s", code, out, errs)
			}
			out, errs, _ := f.volley("why", "a")
			count := fmt.Sprintf("%d of %d tasks failed", tasks, tasks)
			if want := "the store for checkpoints refuses: " + tt.want; !strings.Contains(out, want) || !strings.Contains(out, count) {
				t.Errorf("volley why: want %q:\n%s%s", want, out, errs)
			}
			if out, errs, _ := f.volley("show", "a:3"); !strings.Contains(out, tt.want) {
				t.Errorf("volley show: want %q:\n%s%s", tt.want, out, errs)
			}
			if n := requests.Load(); n > 2*tasks {
				t.Errorf("%d requests were refused, for %d tasks", n, tasks)
			}
		})
	}
}
