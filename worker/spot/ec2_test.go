// SPDX-License-Identifier: Apache-2.0

package spot

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/volley-batch/volley/internal/testing/imdsfake"
)

// soon is the time in which a notice has to be told.
const soon = 1500 * time.Millisecond

func TestEC2Interruption(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		fake := imdsfake.New()
		w := watch(t, Config{Cloud: "ec2", transport: inProcess{fake}})
		w.none(10*time.Minute + 300*time.Millisecond) // tokens expire meanwhile
		end := time.Now().Add(2 * time.Minute)
		fake.Interrupt(end)
		first := w.next(soon)
		wantEnd(t, first, Preempt, end)
		w.none(30 * time.Second) // told already

		end = time.Now().Add(time.Minute)
		fake.Interrupt(end)
		second := w.next(soon)
		wantEnd(t, second, Preempt, end)
		if second.ID != first.ID {
			t.Errorf("another time made %q of %q", second.ID, first.ID)
		}
		fake.Set("spot/instance-action", "")
		if n := w.next(soon); !n.Withdrawn || n.ID != first.ID || !n.At.Equal(second.At) {
			t.Errorf("taken back: told %+v", n)
		}
		end = time.Now().Add(-time.Minute)
		fake.Interrupt(end)
		wantEnd(t, w.next(soon), Preempt, end)
		w.end()
	})
}

func TestEC2TakenBack(t *testing.T) {
	t.Parallel()
	// In a bubble it is midnight of 1 January 2000 at first.
	event := func(state string) string {
		return `[{"Code": "instance-stop", "Description": "The instance is scheduled for instance-stop", "State": "` + state +
			`", "EventId": "instance-event-1", "NotBefore": "1 Jan 2000 01:00:05 GMT", "NotAfter": "2 Jan 2000 01:00:05 GMT"}]`
	}
	tests := []struct {
		name, path, before, notice, after string
		kind                              Kind
		left                              time.Duration
	}{
		{"event", "events/maintenance/scheduled", "[]", event("active"), event("canceled"), Maintenance, time.Hour},
		{"group", "autoscaling/target-lifecycle-state", "InService", "Terminated", "InService", Preempt, DefaultGrace},
		{"warm pool", "autoscaling/target-lifecycle-state", "Warmed:Running", "Warmed:Stopped", "InService", Preempt, DefaultGrace},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				fake := imdsfake.New()
				fake.Set(tt.path, tt.before)
				w := watch(t, Config{Cloud: "ec2", transport: inProcess{fake}})
				w.none(5 * time.Second)
				fake.Set(tt.path, tt.notice)
				n := w.next(soon)
				wantEnd(t, n, tt.kind, time.Now().Add(tt.left))
				w.none(time.Minute) // a time that we made up does not move
				fake.Set(tt.path, tt.after)
				if over := w.next(soon); !over.Withdrawn || over.ID != n.ID {
					t.Errorf("taken back: told %+v", over)
				}
				w.end()
			})
		})
	}
}

func TestEC2Rebalance(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		fake := imdsfake.New()
		w := watch(t, Config{Cloud: "ec2", transport: inProcess{fake}})
		fake.Set("events/recommendations/rebalance", `{"noticeTime": "2000-01-01T00:00:00Z"}`)
		n := w.next(soon)
		if n.Kind != Rebalance || n.Kind.Ends() || !n.At.IsZero() || !n.Deadline.IsZero() {
			t.Errorf("told %+v, want a rebalance without an end", n)
		}
		end := time.Now().Add(2 * time.Minute)
		fake.Interrupt(end)
		wantEnd(t, w.next(soon), Preempt, end)
		w.end()
	})
}

// TestEC2BadAnswers lets the service go wrong for a while: what was told holds, there is
// one warning, and what comes afterwards is seen.
func TestEC2BadAnswers(t *testing.T) {
	t.Parallel()
	const action = "spot/instance-action"
	tests := []struct {
		name      string
		bad, good func(*imdsfake.Server)
	}{
		{"page", func(s *imdsfake.Server) { s.Set(action, "<html><body>Log in</body></html>") }, func(*imdsfake.Server) {}},
		{"truncated", func(s *imdsfake.Server) { s.Set(action, `{"action": "termi`) }, func(*imdsfake.Server) {}},
		{"no time", func(s *imdsfake.Server) { s.Set(action, `{"action": "terminate"}`) }, func(*imdsfake.Server) {}},
		{"error", func(s *imdsfake.Server) { s.Fail(http.StatusServiceUnavailable) }, func(s *imdsfake.Server) { s.Fail(0) }},
		{"silence", func(s *imdsfake.Server) { s.Silence(true) }, func(s *imdsfake.Server) { s.Silence(false) }},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				fake := imdsfake.New()
				w := watch(t, Config{Cloud: "ec2", transport: inProcess{fake}})
				fake.Interrupt(time.Now().Add(2 * time.Hour))
				w.next(soon)
				tt.bad(fake)
				w.none(5 * time.Minute)
				if n := w.log.count("level=WARN"); n != 1 {
					t.Errorf("%d warnings, want 1:\n%s", n, w.log.String())
				}
				tt.good(fake)
				end := time.Now().Add(time.Minute)
				fake.Interrupt(end)
				wantEnd(t, w.next(2*soon), Preempt, end)
				synctest.Wait()
				if w.log.count("can be read again") != 1 {
					t.Errorf("nothing says that it is well again:\n%s", w.log.String())
				}
				w.end()
			})
		})
	}
}

// TestEC2Restart takes the tokens away in the very second of the notice.
func TestEC2Restart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		fake := imdsfake.New()
		w := watch(t, Config{Cloud: "ec2", transport: inProcess{fake}})
		w.none(10500 * time.Millisecond)
		fake.ExpireTokens()
		end := time.Now().Add(2 * time.Minute)
		fake.Interrupt(end)
		wantEnd(t, w.next(soon), Preempt, end)
		if n := w.log.count("level=WARN"); n != 0 {
			t.Errorf("warned of one lost answer:\n%s", w.log.String())
		}
		w.end()
	})
}

// unreachable is a network without the service.
type unreachable struct{ requests int }

func (u *unreachable) RoundTrip(*http.Request) (*http.Response, error) {
	u.requests++
	return nil, errors.New("no route to host")
}

func TestNoService(t *testing.T) {
	t.Parallel()
	for _, cloud := range []string{"ec2", "gcp", "azure"} {
		t.Run(cloud, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				network := &unreachable{}
				w := watch(t, Config{Cloud: cloud, transport: network})
				select {
				case <-w.done:
				case <-time.After(5 * time.Second):
					t.Fatal("asks on after 5 s")
				}
				if n := w.log.count("\n"); n != 1 || w.log.count("level=INFO") != 1 {
					t.Errorf("want one quiet line in the log:\n%s", w.log.String())
				}
				if network.requests == 0 || network.requests > 6 { // EC2's client asks for a token as well
					t.Errorf("%d requests, want few", network.requests)
				}
			})
		})
	}
}

// TestEC2Environment finds the service where the SDK's variable says, over TCP.
func TestEC2Environment(t *testing.T) {
	fake := imdsfake.New()
	srv := httptest.NewServer(fake)
	defer srv.Close()
	t.Setenv("AWS_EC2_METADATA_SERVICE_ENDPOINT", srv.URL)
	w := watch(t, Config{Cloud: "ec2"})
	fake.Interrupt(time.Now().Add(2 * time.Minute))
	if n := w.next(30 * time.Second); n.Kind != Preempt {
		t.Errorf("told %+v", n)
	}
	w.end()
}

func TestEC2Disabled(t *testing.T) {
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	network := &unreachable{}
	w := watch(t, Config{Cloud: "ec2", transport: network})
	select {
	case <-w.done:
	case <-time.After(patient):
		t.Error("watches what is disabled")
	}
	if network.requests != 0 {
		t.Errorf("%d requests", network.requests)
	}
}

func TestNoProxy(t *testing.T) {
	t.Parallel()
	transport, ok := newHTTPClient(nil).Transport.(*http.Transport)
	if !ok || transport.Proxy != nil {
		t.Error("requests for metadata could go through a proxy")
	}
}

// BenchmarkEC2Poll is what a second of watching costs, with both ends of the connection.
func BenchmarkEC2Poll(b *testing.B) {
	srv := httptest.NewServer(imdsfake.New())
	defer srv.Close()
	s := newEC2(Config{Endpoint: srv.URL, Log: discard})
	defer s.http.CloseIdleConnections()
	b.ReportAllocs()
	for b.Loop() {
		for _, d := range ec2Documents {
			if _, err := s.readNotices(b.Context(), d); err != nil {
				b.Fatal(err)
			}
		}
	}
}
