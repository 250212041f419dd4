// SPDX-License-Identifier: Apache-2.0

package arrivals

import (
	"net"
	"runtime"
	"testing"
	"testing/synctest"
	"time"
)

func TestMost(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := New()
		if n := l.MaxInWindow(time.Second); n != 0 {
			t.Errorf("%d uses of none", n)
		}
		// The fullest second is neither the first nor one that begins with a whole one.
		for _, pause := range []time.Duration{0, 700, 200, 300, 799, 1, 5000} {
			time.Sleep(pause * time.Millisecond)
			l.Add()
		}
		for window, want := range map[time.Duration]int{time.Millisecond: 1, 500 * time.Millisecond: 2, time.Second: 3, 1301 * time.Millisecond: 5, time.Minute: 7} {
			if n := l.MaxInWindow(window); n != want {
				t.Errorf("%d in %s, want %d", n, window, want)
			}
		}
		if l.Len() != 7 || l.Age() != 7*time.Second {
			t.Errorf("%d uses in %s", l.Len(), l.Age())
		}
	})
}

func TestPeak(t *testing.T) {
	t.Parallel()
	l := New()
	for range 3 {
		l.Begin()
		l.Begin()
		l.End()
		l.End()
	}
	if l.Peak() != 2 || l.Len() != 6 {
		t.Errorf("%d at once, %d uses", l.Peak(), l.Len())
	}
}

// TestHold: one connection after the other is never two at once, however busy the process
// is that counts them.
func TestHold(t *testing.T) {
	t.Parallel()
	from, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l := New()
	done := make(chan struct{})
	go func() {
		defer close(done)
		l.ServeConns(from)
	}()
	dial := func() net.Conn {
		c, err := net.Dial("tcp", from.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	const n = 2000
	for range n {
		if err := dial().Close(); err != nil {
			t.Fatal(err)
		}
	}
	for l.Len() < n {
		runtime.Gosched()
	}
	if l.Peak() != 1 {
		t.Errorf("%d at once of some that came one after the other", l.Peak())
	}
	one, two := dial(), dial()
	for l.Held() < 2 {
		runtime.Gosched()
	}
	_, _ = one.Close(), two.Close()
	_ = from.Close()
	<-done
	if l.Held() != 0 || l.Peak() != 2 {
		t.Errorf("%d held at the end, %d at once", l.Held(), l.Peak())
	}
}
