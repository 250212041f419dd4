// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestWhatAPauseHoldsUp(t *testing.T) {
	t.Parallel()
	long := &volleyv1.Pause{Limit: "web", Key: "example.com", Until: 3_600_000}
	pauses := NewPauses(&volleyv1.Pauses{MayPostpone: true, Pauses: []*volleyv1.Pause{long, {Limit: "web", Key: "example.net", Until: 5000}}})
	for record, want := range map[string]*volleyv1.Pause{
		"7 https://www.Example.com/a": long, "example.com /a": long,
		"https://example.org/ https://example.com/": nil, "example.com https://example.org/": nil, "https://example.net/": nil, "ann@example.com": nil,
	} {
		if got := pauses.OfRecord("web", strings.Fields(record)); got != want {
			t.Errorf("%s: %v", record, got)
		}
	}
	if NewPauses(&volleyv1.Pauses{Pauses: []*volleyv1.Pause{long}}).Postpones(long) {
		t.Error("it postpones although a coordinator is too old")
	}

	var w Waits
	defer w.noteWait(&volleyv1.LimitUse{Name: "api"}, &volleyv1.LimitUse{Name: "web", Key: "example.com"})()
	end := w.noteWait(&volleyv1.LimitUse{Name: "web", Key: "example.org"})
	during := w.AwaitedPause(pauses)
	end()
	if after := w.AwaitedPause(pauses); during != nil || after != long {
		t.Errorf("with a request for another site it waits for %v, and then for %v", during, after)
	}
}

func TestPauseAtRobotsFailsNoPage(t *testing.T) {
	t.Parallel()
	var asked atomic.Bool
	x := newWeb(t, &fakeTaker{}, func(w http.ResponseWriter, _ *http.Request) {
		if !asked.Swap(true) {
			w.Header().Set("Retry-After", "3600")
			w.WriteHeader(http.StatusTooManyRequests)
		}
	})
	if resp, text := fetch(t, x.client, "GET", x.base+"/http://example.com/a", ""); resp.StatusCode != http.StatusOK {
		t.Error(resp.Status, text)
	}
}

func TestBlockedPagesAreTracedToTheirRecords(t *testing.T) {
	t.Parallel()
	pause := &volleyv1.Pause{Limit: "web", Key: "busy.test", Until: 3_600_000}
	pauses := NewPauses(&volleyv1.Pauses{MayPostpone: true, Pauses: []*volleyv1.Pause{pause}})
	var blocked BlockedPages
	var waits atomic.Pointer[Waits]
	x := newWeb(t, &fakeTaker{}, func(w http.ResponseWriter, req *http.Request) {
		if req.Host == pause.GetKey() {
			blocked.NoteOpenPages(waits.Load(), pauses, pause)
		}
		obedientSite(w, req)
	})
	waits.Store(&x.waits)
	x.client.CheckRedirect = nil
	const page = "http://a.test/é?to=http://b.test/?to=http://busy.test/"
	fetch(t, x.client, "GET", x.base+"/"+page, "")
	columns := []string{"found_on", "url"}
	if !blocked.LearnColumn(pauses, "web", columns, []string{"http://a.test/", page + "#top"}) {
		t.Fatal("the record is not recognized")
	}
	for record, want := range map[string]*volleyv1.Pause{
		"http://a.test/ " + page:                pause,
		"http://a.test/ http://busy.test/other": pause,
		"http://busy.test/ http://a.test/other": nil,
		page + " http://a.test/":                nil,
	} {
		values := strings.Fields(record)
		if got, later := blocked.PauseOfRecord(pauses, "web", columns, values), blocked.PauseOfRecord(nil, "web", columns, values); got != want || later != nil {
			t.Errorf("%s: %v, and after the pause %v", record, got, later)
		}
	}
}
