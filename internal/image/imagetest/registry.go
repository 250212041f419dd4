// SPDX-License-Identifier: Apache-2.0

package imagetest

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-containerregistry/pkg/registry"

	"github.com/volley-batch/volley/internal/testing/porttest"
)

// Registry is a registry on the loopback interface, until the test ends.
type Registry struct {
	// Host is HOST:PORT.
	Host string

	tb      testing.TB
	handler http.Handler

	mu             sync.Mutex
	user, password string
	fault          Fault
	// gets and given count, by digest or tag, the GET requests and the bytes of their answers.
	gets  map[string]int
	given map[string]int64
}

// NewRegistry starts an empty registry.
func NewRegistry(tb testing.TB) *Registry {
	tb.Helper()
	listener := porttest.Listen(tb)
	silent := slog.NewLogLogger(slog.DiscardHandler, slog.LevelInfo)
	r := &Registry{
		Host: listener.Addr().String(), tb: tb, handler: registry.New(registry.Logger(silent)),
		gets: map[string]int{}, given: map[string]int64{},
	}
	server := &http.Server{Handler: http.HandlerFunc(r.serve), ErrorLog: silent}
	go server.Serve(listener) //nolint:errcheck // it ends with Close
	tb.Cleanup(func() { _ = server.Close() })
	return r
}

// Push stores an image as REPOSITORY:TAG, with an index if it has several
// variants. It returns the name with the registry.
func (r *Registry) Push(name string, images ...Image) string {
	r.tb.Helper()
	repository, tag, ok := strings.Cut(name, ":")
	if !ok {
		tag = "latest"
	}
	blobs := allBlobs(images)
	for _, b := range blobs {
		if b.mediaType == manifestType || b.mediaType == indexType {
			r.store(http.MethodPut, repository+"/manifests/"+b.data.Digest(), b)
		} else {
			r.store(http.MethodPost, repository+"/blobs/uploads/?digest="+b.data.Digest(), b)
		}
	}
	r.store(http.MethodPut, repository+"/manifests/"+tag, blobs[len(blobs)-1])
	return r.Host + "/" + name
}

func (r *Registry) store(method, target string, b blob) {
	r.tb.Helper()
	req, answer := httptest.NewRequest(method, "/v2/"+target, bytes.NewReader(b.data)), httptest.NewRecorder()
	req.Header.Set("Content-Type", b.mediaType)
	if r.handler.ServeHTTP(answer, req); answer.Code != http.StatusCreated {
		r.tb.Fatalf("%s %s: %d %s", method, target, answer.Code, answer.Body)
	}
}

// RequireLogin makes the registry ask for a token, which it gives for this login.
func (r *Registry) RequireLogin(user, password string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.user, r.password = user, password
}

// DockerConfig returns a directory for DOCKER_CONFIG with a login for the registry.
func (r *Registry) DockerConfig(user, password string) string {
	r.tb.Helper()
	auth := base64.StdEncoding.EncodeToString([]byte(user + ":" + password))
	return WriteDir(r.tb, r.tb.TempDir(), File("config.json", fmt.Sprintf(`{"auths":{%q:{"auth":%q}}}`, r.Host, auth)))
}

// SetFault has a fault answer the requests for manifests and blobs. nil: none.
func (r *Registry) SetFault(f Fault) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.fault = f
}

// Gets returns how often a digest or tag was asked for with GET.
func (r *Registry) Gets(digestOrTag string) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.gets[digestOrTag]
}

// BytesGiven returns how much was sent for a digest or tag.
func (r *Registry) BytesGiven(digestOrTag string) int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.given[digestOrTag]
}

func (r *Registry) serve(w http.ResponseWriter, req *http.Request) {
	if !r.admit(w, req) {
		return
	}
	if req.URL.Path == "/v2/" {
		r.handler.ServeHTTP(w, req)
		return
	}
	what := path.Base(req.URL.Path)
	r.mu.Lock()
	fault := r.fault
	if req.Method == http.MethodGet {
		r.gets[what]++
	}
	r.mu.Unlock()
	w = &filter{w, func(w http.ResponseWriter, p []byte) (int, error) {
		r.mu.Lock()
		r.given[what] += int64(len(p))
		r.mu.Unlock()
		return w.Write(p)
	}}
	if fault == nil {
		r.handler.ServeHTTP(w, req)
		return
	}
	fault(w, req, r.handler)
}

// admit reports whether a request may go on, and answers it otherwise.
func (r *Registry) admit(w http.ResponseWriter, req *http.Request) bool {
	r.mu.Lock()
	user, password := r.user, r.password
	r.mu.Unlock()
	token := base64.RawURLEncoding.EncodeToString([]byte("token for " + user + password))
	if user == "" || req.Header.Get("Authorization") == "Bearer "+token {
		return true
	}
	if u, p, _ := req.BasicAuth(); req.URL.Path == "/token" && u == user && p == password {
		fmt.Fprintf(w, `{"token":%q}`, token)
		return false
	}
	w.Header().Set("WWW-Authenticate", fmt.Sprintf(`Bearer realm="http://%s/token",service="imagetest"`, r.Host))
	http.Error(w, `{"errors":[{"code":"UNAUTHORIZED","message":"authentication required"}]}`, http.StatusUnauthorized)
	return false
}
