// SPDX-License-Identifier: Apache-2.0

package spot

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"time"
)

// gcpWait is how long a request waits for a change. The service allows for more, but a
// connection that died unseen would then hide all 30 s of a preemption's notice.
const gcpWait = 10 * time.Second

// gcpKey is a value of the metadata, and what it means.
type gcpKey struct {
	name  string
	means map[string]gcpMeaning
}

type gcpMeaning struct {
	kind Kind          // zero: nothing happens
	left time.Duration // as documented by Google; the service does not report it
}

var gcpKeys = []gcpKey{
	{"preempted", map[string]gcpMeaning{
		"FALSE": {},
		"TRUE":  {Preempt, 30 * time.Second},
	}},
	{"maintenance-event", map[string]gcpMeaning{
		"NONE":                          {},
		"MIGRATE_ON_HOST_MAINTENANCE":   {Pause, time.Minute},
		"TERMINATE_ON_HOST_MAINTENANCE": {Maintenance, time.Minute}, // an hour with GPUs, which it does not say
	}},
}

// gcp waits for changes of Google Compute Engine's metadata.
type gcp struct {
	metadataService
	interval time.Duration
	log      *slog.Logger
	detected bool
}

func newGCP(cfg Config) *gcp {
	base := cfg.Endpoint
	if host := os.Getenv("GCE_METADATA_HOST"); base == "" && host != "" {
		base = "http://" + host
	}
	if base == "" {
		base = linkLocal // its name would need a resolver that works
	}
	return &gcp{
		metadataService: metadataService{strings.TrimSuffix(base, "/"), [2]string{"Metadata-Flavor", "Google"}, newHTTPClient(cfg.transport)},
		interval:        cfg.Interval, log: cfg.Log.With("source", "gcp"), detected: cfg.detected,
	}
}

func (s *gcp) Name() string { return "gcp" }

func (s *gcp) Watch(ctx context.Context, notify func([]Notice)) {
	defer s.client.CloseIdleConnections()
	if !s.detected && !probeService(ctx, s.log, func() error {
		_, _, err := s.get(ctx, requestTimeout, "/computeMetadata/v1/instance/preempted")
		return err
	}) {
		return
	}
	var (
		mu     sync.Mutex
		wg     sync.WaitGroup
		latest = make([][]Notice, len(gcpKeys))
	)
	health := newHealth(s.log)
	for i, key := range gcpKeys {
		wg.Go(func() {
			s.watchKey(ctx, key, health, func(list []Notice) {
				mu.Lock()
				defer mu.Unlock()
				latest[i] = list
				notify(slices.Concat(latest...))
			})
		})
	}
	wg.Wait()
}

// watchKey reports the key's notices whenever its value changes.
func (s *gcp) watchKey(ctx context.Context, key gcpKey, health *sourceHealth, notify func([]Notice)) {
	value, tag := "", "0" // no value has this tag: the first answer comes at once
	// A service that answers without waiting must not be asked in a tight loop.
	pollEvery(ctx, s.interval, func() {
		query := url.Values{"wait_for_change": {"true"}, "timeout_sec": {fmt.Sprint(gcpWait.Seconds())}, "last_etag": {tag}}
		text, header, err := s.get(ctx, gcpWait+requestTimeout, "/computeMetadata/v1/instance/"+key.name+"?"+query.Encode())
		if ctx.Err() != nil {
			return
		}
		now := strings.TrimSpace(string(text))
		meaning, ok := key.means[now]
		if err == nil && !ok {
			err = fmt.Errorf("%s: value %.40q is not known", key.name, now)
		}
		health.noteResult(key.name, err)
		if err != nil {
			return
		}
		tag = cmp.Or(header.Get("ETag"), tag)
		if now == value {
			return
		}
		value = now
		if meaning.kind == 0 {
			notify(nil)
			return
		}
		notify([]Notice{{ID: key.name, Kind: meaning.kind, Reason: key.name + ": " + now, At: time.Now().Add(meaning.left)}})
	})
}

func (s *gcp) describeMachine(ctx context.Context) (Machine, error) {
	defer s.client.CloseIdleConnections()
	var texts [3]string
	for i, key := range []string{"scheduling/preemptible", "machine-type", "zone"} {
		text, _, err := s.get(ctx, requestTimeout, "/computeMetadata/v1/instance/"+key)
		if err != nil && statusOf(err) != http.StatusNotFound {
			return Machine{}, err
		}
		texts[i] = cleanName(text)
	}
	// The others come as projects/123/zones/europe-west1-b.
	return Machine{texts[0] == "TRUE", lastPathElement(texts[1]), lastPathElement(texts[2])}, nil
}

func lastPathElement(s string) string {
	if s == "" {
		return ""
	}
	return path.Base(s)
}
