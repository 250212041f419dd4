// SPDX-License-Identifier: Apache-2.0

package failure

import (
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/text/why"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func tracebackOf(prefix, exception string) string {
	return prefix + "Traceback (most recent call last):\n" + prefix + "  File \"t.py\", line 1, in <module>\n" + prefix + exception + "\n"
}

func TestOrderRankErrors(t *testing.T) {
	t.Parallel()
	const (
		echo    = "RuntimeError: Connection closed by peer"
		a       = "KeyError: a"
		b       = "ValueError: b"
		stopped = "Stopped: rank 0"
	)
	report := "failed (exitcode: 1) local_rank: 0\n" + tracebackOf("", "errors.ChildFailedError:")
	signalled := tracebackOf("", "api.SignalException: Process 1 got signal: 15")
	type rank struct {
		status string
		second int64
		stderr string
	}
	for name, c := range map[string]struct {
		ranks []rank
		want  string
	}{
		"an echo follows a later error": {[]rank{{why.Exited, 1, echo}, {stopped, 2, a}, {why.Exited, 3, echo}}, "rank 1: " + a + "|ranks 0, 2: " + echo},
		"the earlier error leads":       {[]rank{{why.Exited, 2, b}, {stopped, 1, a}}, "rank 1: " + a + "|rank 0: " + b},
		"an old error was survived":     {[]rank{{why.Exited, 100, b}, {stopped, 1, a}}, "rank 0: " + b + "|rank 1: " + a},
		"a complaint is not fatal":      {[]rank{{why.Exited, 2, b}, {stopped, 1, "upload failed"}}, "rank 0: " + b + "|rank 1: upload failed"},
		"a silent exit is an error":     {[]rank{{why.Exited, 1, echo}, {why.Exited, 2, ""}}, "rank 1: exit code 1|rank 0: " + echo},
		"being stopped is none":         {[]rank{{why.Exited, 2, a}, {stopped, 1, "step 3"}, {stopped, 1, signalled}}, "rank 0: " + a},
		"processes of torchrun": {
			[]rank{{why.Exited, 1, tracebackOf("[rank0]: ", echo) + report}, {stopped, 2, tracebackOf("[rank3]: ", a) + tracebackOf("[rank2]: ", b) + signalled}},
			"rank 1: " + a + "|rank 1: " + b + "|rank 0: " + echo,
		},
		"a killed process is no echo": {
			[]rank{{why.Exited, 1, echo}, {why.Exited, 2, tracebackOf("[rank3]: ", echo) + "failed (exitcode: -9)"}},
			"rank 1: failed (exitcode: -9)|ranks 0, 1: " + echo,
		},
		"one that NCCL has aborted is": {
			[]rank{{why.Exited, 1, "failed (exitcode: -6)"}, {stopped, 2, a}}, "rank 1: " + a + "|rank 0: failed (exitcode: -6)",
		},
		"a chain is one error": {
			[]rank{{why.Exited, 1, tracebackOf("", a) + "During handling of the above exception:\n" + tracebackOf("", b) + report}}, "rank 0: " + b,
		},
		"work went on": {[]rank{{why.Exited, 1, tracebackOf("", a) + strings.Repeat("step\n", 9) + tracebackOf("", b) + report}}, "rank 0: " + b},
		"a launcher without a report": {
			[]rank{{why.Exited, 1, tracebackOf("", a) + tracebackOf("", echo)}}, "rank 0: " + a + "|rank 0: " + echo,
		},
	} {
		var found []*RankError
		for i, r := range c.ranks {
			attempt := &volleyv1.Attempt{StatusReason: r.status, ExitCode: new(int32(1)), StartedAt: r.second * 1000}
			found = append(found, FindRankErrors(uint64(i), attempt, nil, []byte(r.stderr))...)
		}
		var lines []string
		for _, e := range OrderRankErrors(found) {
			lines = append(lines, e.describeWithRanks())
		}
		if got := strings.Join(lines, "|"); got != c.want {
			t.Errorf("%s:\n got %s\nwant %s", name, got, c.want)
		}
	}
}
