// SPDX-License-Identifier: Apache-2.0

package nodeaccounts

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/volley-batch/volley/internal/sys/unixaccount"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestReporterNoticesChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var exists atomic.Bool
		check := func(string) (*unixaccount.Account, error) {
			if exists.Load() {
				return &unixaccount.Account{Name: "ann"}, nil
			}
			return nil, errors.New("account ann: missing")
		}
		r := NewReporter(NewHomes())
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

func TestReporterFollowsAHome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var isMounted atomic.Bool
		homes := NewHomes()
		homes.inspect = func(*unixaccount.Account) Home {
			if isMounted.Load() {
				return Home{IsPresent: true}
			}
			return Home{Missing: "gone"}
		}
		r := NewReporter(homes)
		go r.Run(t.Context(), func(name string) (*unixaccount.Account, error) { return &unixaccount.Account{Name: name}, nil }, func() {})
		expect := func(hasHome bool) {
			t.Helper()
			synctest.Wait()
			if got := r.TakeNews().GetAccounts(); len(got) != 1 || got[0].GetHasHome() != hasHome || (got[0].GetMissingHome() == "") != hasHome {
				t.Fatalf("got %v, want a home: %v", got, hasHome)
			}
		}
		r.SetWanted(&volleyv1.WantedAccounts{Names: []string{"ann"}})
		expect(false)
		if lost := r.Recheck("ann"); lost != "" {
			t.Errorf("a home that never was there is lost: %s", lost)
		}
		isMounted.Store(true)
		time.Sleep(refusedInterval)
		expect(true)
		isMounted.Store(false)
		if lost := r.Recheck("ann"); lost != "gone" {
			t.Errorf("got %q, want the home to be lost", lost)
		}
		expect(false)
	})
}
