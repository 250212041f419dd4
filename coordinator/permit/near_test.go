// SPDX-License-Identifier: Apache-2.0

package permit

import (
	"fmt"
	"strings"
	"testing"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// near says what has come near since the last time.
func (o *one) near() string {
	var words []string
	for _, n := range o.a.NearlyUsedUp() {
		words = append(words, fmt.Sprintf("%s: %d of %d", n.Limit, n.Used, n.Rate.GetAmount()))
	}
	return strings.Join(words, ", ")
}

func (o *one) wantNear(when, want string) {
	o.t.Helper()
	if got := o.near(); got != want {
		o.t.Errorf("%s: %q is near, want %q", when, got, want)
	}
	if got := o.near(); got != "" {
		o.t.Errorf("%s: %q is said twice", when, got)
	}
}

// jump lets time pass in which nobody says anything.
func (o *one) jump(d time.Duration) {
	o.now, o.unix = o.now.Add(d), o.unix+d.Milliseconds()
	o.step()
}

// TestNear: a rate is named when 80 % of it are used, and once until that is below 70 %.
func TestNear(t *testing.T) {
	t.Parallel()
	hour := &volleyv1.Limit{Name: "hour", Rates: rates(&volleyv1.Rate{Amount: 100, WindowMs: 3_600_000, Burst: 100})}
	o := newOne(t, hour)
	o.wantNear("unused", "")
	o.want(1, 1, 15, of("hour"))
	o.jump(time.Minute)
	o.want(1, 1, 64, of("hour"))
	o.wantNear("79", "")
	o.want(1, 1, 1, of("hour"))
	o.wantNear("80", "hour: 80 of 100")
	o.want(1, 1, 5, of("hour"))
	o.jump(time.Hour - 30*time.Second)
	o.wantNear("70 are left", "")
	o.want(1, 1, 12, of("hour"))
	o.wantNear("82 without less than 70 between", "")
	o.jump(time.Minute)
	o.wantNear("12 are left", "")
	o.want(1, 1, 70, of("hour"))
	o.wantNear("82 again", "hour: 82 of 100")

	// Other settings make another share.
	o.a.Set(&volleyv1.Limit{Name: "hour", Rates: rates(&volleyv1.Rate{Amount: 200, WindowMs: 3_600_000, Burst: 100})})
	o.wantNear("of 200", "")
	o.a.Set(hour)
	o.wantNear("of 100", "hour: 82 of 100")
	o.a.Delete("hour")
	o.wantNear("deleted", "")
	o.a.Set(hour)
	o.want(1, 1, 100, of("hour"))
	o.wantNear("made anew", "hour: 100 of 100")
}

// TestNearWindows: of budgets too, and never of short windows.
func TestNearWindows(t *testing.T) {
	t.Parallel()
	o := newOne(t, &volleyv1.Limit{Name: "b", Rates: rates(
		&volleyv1.Rate{Amount: 10, WindowMs: 3_599_000, Burst: 10}, &volleyv1.Rate{Amount: 10, Calendar: volleyv1.Calendar_CALENDAR_DAY},
		&volleyv1.Rate{Amount: 12, Calendar: volleyv1.Calendar_CALENDAR_MONTH},
	)}, perSecond("a", 1))
	o.want(1, 1, 1, of("a"))
	o.want(1, 1, 9, of("b"))
	o.wantNear("9", "b: 9 of 10")
	o.want(1, 1, 1, of("b"))
	o.wantNear("10", "b: 10 of 12")
	o.jump(13 * time.Hour) // the first of April
	o.wantNear("the next day", "")
	o.want(1, 1, 8, of("b"))
	o.wantNear("8", "b: 8 of 10")
}
