// SPDX-License-Identifier: Apache-2.0

package spot

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// gcpFake answers as Google's metadata server does, waiting for changes.
type gcpFake struct {
	mu       sync.Mutex
	values   map[string]string
	changed  chan struct{} // closed when a value changes
	hasty    bool          // answers without waiting
	requests int
}

func newGCPFake() *gcpFake {
	return &gcpFake{
		values:  map[string]string{"preempted": "FALSE", "maintenance-event": "NONE"},
		changed: make(chan struct{}),
	}
}

func (f *gcpFake) set(name, value string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.values[name] = value
	close(f.changed)
	f.changed = make(chan struct{})
}

func (f *gcpFake) count() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.requests
}

func (f *gcpFake) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	name, ok := strings.CutPrefix(r.URL.Path, "/computeMetadata/v1/instance/")
	if !ok || r.Header.Get("Metadata-Flavor") != "Google" {
		http.Error(w, "no", http.StatusForbidden)
		return
	}
	query := r.URL.Query()
	wait, _ := time.ParseDuration(query.Get("timeout_sec") + "s")
	timeout := time.After(wait)
	for first := true; ; first = false {
		f.mu.Lock()
		if first {
			f.requests++
		}
		value, changed, hasty := f.values[name], f.changed, f.hasty
		f.mu.Unlock()
		tag := fmt.Sprintf("%x", value)
		if query.Get("wait_for_change") == "true" && query.Get("last_etag") == tag && !hasty {
			select {
			case <-changed:
				continue
			case <-r.Context().Done():
				return
			case <-timeout:
			}
		}
		w.Header().Set("ETag", tag)
		fmt.Fprint(w, value)
		return
	}
}

func TestGCP(t *testing.T) {
	t.Parallel()
	tests := []struct {
		key, value, after string
		kind              Kind
		left              time.Duration
	}{
		{"preempted", "TRUE", "FALSE", Preempt, 30 * time.Second},
		{"maintenance-event", "TERMINATE_ON_HOST_MAINTENANCE", "NONE", Maintenance, time.Minute},
		{"maintenance-event", "MIGRATE_ON_HOST_MAINTENANCE", "NONE", Pause, time.Minute},
	}
	for _, tt := range tests {
		t.Run(tt.value, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				fake := newGCPFake()
				w := watch(t, Config{Cloud: "gcp", transport: inProcess{fake}})
				w.none(time.Hour)
				if n := fake.count(); n > 2*(3600/10+2) {
					t.Errorf("%d requests in an hour", n)
				}
				fake.set(tt.key, tt.value)
				// Of 30 s nothing may be lost by polling.
				n := w.next(time.Millisecond)
				wantEnd(t, n, tt.kind, time.Now().Add(tt.left))
				w.none(time.Minute)
				fake.set(tt.key, tt.after)
				if over := w.next(soon); !over.Withdrawn || over.ID != n.ID {
					t.Errorf("taken back: told %+v", over)
				}
				w.end()
			})
		})
	}
}

func TestGCPBadAnswers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		fake := newGCPFake()
		w := watch(t, Config{Cloud: "gcp", transport: inProcess{fake}})
		w.none(time.Minute)
		fake.set("preempted", "<html>Log in</html>")
		fake.set("maintenance-event", "")
		w.none(time.Minute)
		if n := w.log.count("level=WARN"); n != 1 {
			t.Errorf("%d warnings, want 1:\n%s", n, w.log.String())
		}
		fake.set("preempted", "TRUE")
		wantEnd(t, w.next(soon), Preempt, time.Now().Add(30*time.Second))
		w.end()
	})
}

// TestGCPHasty has a server that does not wait: some emulators cannot.
func TestGCPHasty(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		fake := newGCPFake()
		fake.hasty = true
		w := watch(t, Config{Cloud: "gcp", transport: inProcess{fake}})
		w.none(time.Minute)
		if n := fake.count(); n > 2*62 {
			t.Errorf("%d requests in a minute", n)
		}
		fake.set("preempted", "TRUE")
		wantEnd(t, w.next(soon), Preempt, time.Now().Add(30*time.Second))
		w.end()
	})
}
