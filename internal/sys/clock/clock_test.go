// SPDX-License-Identifier: Apache-2.0

package clock

import (
	"testing"
	"time"
)

func TestAdvances(t *testing.T) {
	t.Parallel()
	began, m := time.Now(), Now()
	timer := time.NewTimer(20 * time.Millisecond)
	<-timer.C
	took, since := time.Since(began), Since(m)
	if since < 20*time.Millisecond {
		t.Errorf("%s have passed by this clock, want 20ms at least", since)
	}
	// It may only be more, when the machine sleeps just now.
	if later := time.Since(began); since > later+time.Millisecond && since < time.Second {
		t.Errorf("%s have passed by this clock, %s to %s by the other", since, took, later)
	}
}

func TestArithmetic(t *testing.T) {
	t.Parallel()
	m := Now()
	if d := m.Add(time.Hour).Sub(m); d != time.Hour {
		t.Errorf("an hour later is %s later", d)
	}
	if Now() < m {
		t.Error("it goes back")
	}
	if fallback() < 0 {
		t.Error("the fallback is negative")
	}
}
