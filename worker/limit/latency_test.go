// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestProxyTimes: limits that go by it hear how long answers take, without the time for a
// permit, and which of them were errors.
func TestProxyTimes(t *testing.T) {
	t.Parallel()
	const slow = 30 * time.Millisecond
	for _, timed := range []bool{true, false} {
		status := make(chan int, 2)
		status <- http.StatusOK
		status <- http.StatusNotFound
		up := serve(t, false, func(w http.ResponseWriter, _ *http.Request) {
			<-time.After(slow)
			w.WriteHeader(<-status)
		})
		f := &fakeTaker{timed: timed}
		base, _ := newProxy(t, f, up, "")
		for range 2 {
			fetch(t, client(t), "GET", base+"/", "")
		}
		f.settled()
		list := f.signals["llm"]
		if !timed {
			if len(list) > 0 {
				t.Errorf("signals that nobody wants: %+v", list)
			}
			continue
		}
		if len(list) != 2 || list[0].Failed || !list[1].Failed || min(list[0].Took, list[1].Took) < slow {
			t.Errorf("signals %+v", list)
		}
	}
}

// TestTimesTogether: how long answers took is said with the next message, and is no reason
// for one.
func TestTimesTogether(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		for _, d := range []time.Duration{time.Second, 3 * time.Second} {
			s.client.Signal("web", Signal{Took: d, Key: "a"})
		}
		s.client.Signal("web", Signal{Took: 5 * time.Millisecond, Failed: true, Key: "a"})
		if len(s.nudges) > 0 || s.client.NextRequest() != nil {
			t.Error("a message about nothing else")
		}
		s.take(t.Context(), of("api"))
		m := s.message()
		want := &volleyv1.LimitSignal{
			Limit: "web", Key: "a", Answers: &volleyv1.Answers{Count: 2, TookUs: 4_000_000}, Errors: &volleyv1.Answers{Count: 1, TookUs: 5000},
		}
		if len(m.GetSignals()) != 1 || !proto.Equal(m.GetSignals()[0], want) {
			t.Errorf("signals %v, want %v", m.GetSignals(), want)
		}
		s.answer(m, &volleyv1.PermitResponse{Blocks: []*volleyv1.PermitBlock{s.block(m.GetWants()[0].GetId(), 0, 1)}})
	})
}
