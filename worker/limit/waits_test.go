// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"net/http"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/volley-batch/volley/internal/testing/waittest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestTimeoutLeavesOutWaits(t *testing.T) {
	t.Parallel()
	for held, want := range map[string]time.Duration{"licence": time.Hour + time.Minute, "api": time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			waits, taker := new(Waits), &fakeTaker{gate: make(chan struct{})}
			defer waits.NoteSlots(&Reservation{block: permitBlock{slot: &slot{limits: []*volleyv1.LimitUse{{Name: held}}, tokens: []uint64{1}}}})()
			began, fired := time.Now(), make(chan time.Duration, 1)
			waits.Clock.AfterFunc(time.Minute, func() { fired <- time.Since(began) })
			time.Sleep(10 * time.Second)
			for range 2 { // overlapping waits count once
				go func() {
					_, _ = Requester{Taker: taker, Waits: waits}.takeAndUse(t.Context(), []*volleyv1.LimitUse{{Name: "api"}})
				}()
			}
			for range 2 {
				time.Sleep(30 * time.Minute)
				taker.gate <- struct{}{}
			}
			if got := <-fired; got != want {
				t.Errorf("with a slot of %s: timed out after %v, want %v", held, got, want)
			}
		})
	}
}

func TestForwardedPauseBeginsAndEndsWithTheForwarding(t *testing.T) {
	t.Parallel()
	var waits Waits
	var got []bool
	endWait := waits.noteWait(&volleyv1.LimitUse{Name: "api"})
	waits.ForwardPauses(func(paused bool) { got = append(got, paused) })
	waits.ForwardPauses(nil)
	endWait()
	if !slices.Equal(got, []bool{true, false}) {
		t.Errorf("forwarded %v", got)
	}
}

func TestWaitsKnowWhenTheProxyLastServed(t *testing.T) {
	t.Parallel()
	waits := new(Waits)
	if at := waits.LastServedAt(); !at.IsZero() {
		t.Errorf("before any request it was at %v", at)
	}
	arrivedAt := make(chan time.Time, 1)
	upstream := serve(t, false, func(http.ResponseWriter, *http.Request) {
		now := waits.Clock.Now()
		if at := waits.LastServedAt(); at.Before(now) {
			t.Errorf("during a request it was at %v, before %v", at, now)
		}
		arrivedAt <- now
	})
	base, _ := newProxyOf(t, Requester{Taker: &fakeTaker{}, Waits: waits}, upstream, "")
	resp, _ := fetch(t, client(t), http.MethodGet, base, "")
	_ = resp.Body.Close()
	waittest.Until(t, "the end of the request", func() bool {
		now := waits.Clock.Now()
		return waits.LastServedAt().Before(now)
	})
	if arrived := <-arrivedAt; waits.LastServedAt().Before(arrived) {
		t.Errorf("after a request it was at %v, before %v", waits.LastServedAt(), arrived)
	}
}
