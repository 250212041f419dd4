// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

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
