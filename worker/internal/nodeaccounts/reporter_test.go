// SPDX-License-Identifier: Apache-2.0

package nodeaccounts

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestReporterNoticesChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var exists atomic.Bool
		check := func(string) error {
			if exists.Load() {
				return nil
			}
			return errors.New("account ann: missing")
		}
		r := NewReporter()
		news := make(chan struct{})
		go r.Run(t.Context(), check, func() { news <- struct{}{} })
		expect := func(within time.Duration, want string) {
			t.Helper()
			got := "no news"
			select {
			case <-news:
				got = r.TakeNews().GetAccounts()[0].GetRefusal()
			case <-time.After(within + time.Second):
			}
			if got != want {
				t.Fatalf("got %q, want %q", got, want)
			}
		}
		r.SetWanted(nil)
		expect(time.Hour, "no news")
		r.SetWanted(&volleyv1.WantedAccounts{Names: []string{"ann"}})
		expect(0, "missing")
		expect(time.Hour, "no news")
		exists.Store(true)
		expect(refusedInterval, "")
		exists.Store(false)
		expect(acceptedInterval, "missing")
	})
}
