// SPDX-License-Identifier: Apache-2.0

package taskmetrics

import (
	"testing"
	"time"
)

type fakeTask struct{ isInterrupted bool }

func (t fakeTask) IsInterrupted() bool { return t.isInterrupted }

func TestOnlyAnInterruptionCutsTheLastReadShort(t *testing.T) {
	t.Parallel()
	longAgo := time.Now().Add(-time.Hour)
	for _, tt := range []struct{ ended, isInterrupted, want bool }{{false, false, true}, {true, false, false}, {true, true, true}} {
		l := logReader{task: fakeTask{tt.isInterrupted}}
		if got := l.isOutOfTime(longAgo, tt.ended); got != tt.want {
			t.Errorf("%+v: got %t", tt, got)
		}
	}
}
