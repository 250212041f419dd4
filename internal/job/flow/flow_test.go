// SPDX-License-Identifier: Apache-2.0

package flow

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/prototext"

	"github.com/volley-batch/volley/internal/text"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// parseFlow takes steps as "name | after | other fields of FlowStep".
func parseFlow(tb testing.TB, steps ...string) *volleyv1.Flow {
	tb.Helper()
	f := &volleyv1.Flow{}
	for _, line := range steps {
		parts, s := append(strings.Split(line, " | "), "", ""), &volleyv1.FlowStep{}
		if err := prototext.Unmarshal([]byte(parts[2]), s); err != nil {
			tb.Fatal(err)
		}
		s.Name, s.After, s.Spec = parts[0], parts[1], cmp.Or(s.Spec, &volleyv1.JobSpec{})
		s.Spec.Name, f.Steps = "f."+s.Name, append(f.Steps, s)
	}
	return f
}

func TestCheck(t *testing.T) {
	t.Parallel()
	const usesRows = ` | spec {run: "echo {a.rows}"}`
	takes := func(after, name string) string {
		return fmt.Sprintf(`x | %s | spec {depends_on {job_id: "f.a"} job_inputs {sources {files: %q}}}`, after, name)
	}
	for step, want := range map[string]string{
		"x | load-data AND not 01-b.failed":                          "",
		"x | 0 < a.rows-1 < 1e-4 || a.s == 'no step' && event.go-on": "",
		`x | a["val-loss"] not in [1, 2] or a.ok or a.n == nil`:      "",
		"x | lod-data":                  `did you mean "load-data"`,
		"x | x":                         "cycle: x -> x",
		"x | a.failure":                 "not a state: write a, a.failed",
		"x | not a.Done":                "`a.Done == true`",
		"x | a.done == true":            "",
		`x | a["failed"] > a['late']`:   "",
		"x | a.failed > 0":              `STEP["failed"]`,
		"x | a.stage == prod":           "needs quotes: 'prod'",
		"x | a.val-loss < 1":            "needs brackets",
		"x | always()":                  "no functions",
		"x | a and":                     "ends too early",
		"x | a, many":                   "join steps with",
		"x | a.exit = 3":                "compare with ==",
		"x | a.exit == 'x'":             "a number is never equal to a string",
		"x | a == 3":                    "only values",
		"x | a.rows + 1":                "must be true or false",
		"x | a and a.failed":            "never be true",
		"x | load-data and a.exit == 3": "never be true",
		"x | a.skipped":                 "never be true",
		"x | a.exit == 300":             "never be true",
		"x | false":                     "never be true",
		"x | not event.stop":            "never certain",
		"x | event":                     "name the event",
		"x | flow.late":                 "no flow.late",
		"x | a.late":                    "never late",
		"x | many.best > 1":             "give it a `metric`",
		"x | load-data" + usesRows:      "",
		"x | not a.failed" + usesRows:   "",
		"x | a.exit == 0 or load-data.failed" + usesRows:  "",
		"x | a or many" + usesRows:                        "could start without a",
		"x | load-data.ended" + usesRows:                  "could start without a",
		"x | flow.ended" + usesRows:                       "could start without a",
		`x | a.ended | spec {run: "echo {a.exit} {day}"}`: "",
		takes("a", "model.pt"):                            "",
		takes("a", "out/b/*.csv"):                         "",
		takes("a", "model.bin"):                           "not among the `outputs` of a (*.pt, out)",
		takes("many", "model.pt"):                         "could start without a",
		"a":                                               "two steps",
		"flow":                                            "another name",
		"12":                                              "another name",
		"x.y":                                             "letters, digits",
		`x |  | not_before: "49:00"`:                      "steps.x.notBefore",
		`x |  | days: "someday"`:                          "steps.x.days",
		"x |  | delay_ms: -1":                             "between 0 and 366 days",
		"x |  | retry_every_ms: 5":                        "a longer `for`",
		"x |  | retry_every_ms: 1 retry_for_ms: 60000": "at most 50000",
		"x | " + strings.Repeat("a or ", 60_000):       "256 KiB",
	} {
		err := Check(parseFlow(t, `a |  | spec {outputs {files: ["*.pt", "out"]}}`, "load-data | a", "01-b", "many |  | spec {space {array: 3}}", step))
		if (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%.80s: got %v, want %q", step, err, want)
		}
	}
}

func TestLargestFlow(t *testing.T) {
	t.Parallel()
	var steps []string
	for i := range MaxSteps - 1 {
		steps = append(steps, fmt.Sprint("step-", i))
	}
	steps = append(steps, "last | "+strings.Join(steps, " and "))
	if err := Check(parseFlow(t, steps...)); err != nil {
		t.Error(err)
	}
	if err := Check(parseFlow(t, append(steps, "more")...)); err == nil {
		t.Error("a step too many is accepted")
	}
}

// tokyoNoon is 12:00 of 2026-12-28, a Monday, in Tokyo.
var tokyoNoon = time.Date(2026, 12, 28, 3, 0, 0, 0, time.UTC).UnixMilli()

// decideLastStep says what becomes of a step at tokyoNoon, beside steps that are in the states that their names say.
func decideLastStep(tb testing.TB, step string) string {
	tb.Helper()
	f := parseFlow(tb, "ok", "bad", "gone | bad", "busy |  | late_lasts_ms: 60000", `punctual |  | late_start: "11:30"`, "x")
	f.Steps[5], f.Calendar = parseFlow(tb, step).Steps[0], &volleyv1.BusinessCalendar{Zone: "Asia/Tokyo"}
	if err := Check(f); err != nil {
		return err.Error()
	}
	g, _ := Compile(f)
	running := &journalv1.StepRun{State: Running, Job: 3, Tries: 1, StartedAt: tokyoNoon - time.Hour.Milliseconds()}
	run := Run{
		Graph: g, Day: g.Calendar.DayOf(time.UnixMilli(tokyoNoon)),
		State: &journalv1.FlowRun{Events: []string{"sent"}, Steps: []*journalv1.StepRun{
			{State: Succeeded, Job: 1, Tries: 1}, {State: Failed, Job: 2, Tries: 1}, {State: Skipped}, running, running, {State: Waiting},
		}},
		ValuesOf: func(uint64) map[string]sharding.Value {
			return map[string]sharding.Value{ExitKey: sharding.IntValue(3), "rows": sharding.IntValue(7), "word": sharding.StringValue("7"), "fine": sharding.BoolValue(true)}
		},
	}
	var said []string
	due := run.Decide(tokyoNoon)
	for _, c := range due.Changes[1:] { // busy is late
		said = append(said, strings.TrimPrefix(c.GetKind().String(), "STEP_CHANGE_KIND_")+" "+c.GetReason())
	}
	if len(due.Starts) > 0 {
		said = append(said, "START")
	}
	if due.Next != 0 {
		said = append(said, fmt.Sprint("wake in ", time.Duration(due.Next-tokyoNoon)*time.Millisecond))
	}
	return strings.Join(said, "; ")
}

func TestDecide(t *testing.T) {
	t.Parallel()
	const undecidable, keys = "FAIL its condition cannot be decided: ", " (the keys of its results: fine, rows, word)"
	for step, want := range map[string]string{
		"ok and busy":                          "",
		"bad.Failed and bad.EXIT == 3":         "START",
		"event.Sent or flow.Ended":             "",
		`ok["failed"] > 0`:                     undecidable + `ok has reported no "failed"` + keys,
		"bad.status == 'failed'":               `SKIP bad has failed, so it has no result "status"`,
		"ok or busy":                           "START",
		"bad and busy":                         "SKIP bad has failed",
		"not (bad or gone) and gone.ended":     "START",
		"event.sent":                           "START",
		"event.other or flow.ended":            "",
		"bad.exit == 3 and ok.exit == 0":       "START",
		"6 < ok.rows < 8 and ok.fine":          "START",
		"(ok.rows - 1) * 2 == 12":              "START",
		"ok.rows > 7":                          "SKIP ok.rows is 7",
		"not (gone.exit == 3)":                 "SKIP gone was skipped",
		"ok.rose > 0":                          undecidable + `ok has reported no "rose"` + keys,
		"ok.word == 7":                         undecidable + `a string is never equal to a number; ok.word is "7"` + keys,
		"ok.rose > 0 or busy":                  "",
		"ok.rose != nil and ok.rose > 0":       "SKIP ok.rose is null",
		"(ok.rose ?? 1) > 0":                   "START",
		"busy.late":                            "START",
		"punctual.late":                        "SKIP punctual was not late",
		`ok | not_before: "11:00"`:             "START",
		`ok | not_before: "25:30"`:             "WAIT waits until 2026-12-29 01:30:00 JST; wake in 13h30m0s",
		"ok | delay_ms: 600000":                "WAIT waits until 2026-12-28 12:10:00 JST; wake in 10m0s",
		`ok | days: "mon"`:                     "START",
		`event.other | days: "tue"`:            "SKIP 2026-12-28 is not one of its days (tue)",
		`busy | days: "tue" late_end: "11:00"`: "",
		`busy | late_start: "11:00"`:           "LATE it has not started by 11:00",
		`busy | late_end: "28:00"`:             "wake in 16h0m0.001s",
		`bad | late_end: "11:00"`:              "SKIP bad has failed",
	} {
		if got := decideLastStep(t, "x | "+step); got != want {
			t.Errorf("%s:\n got %s\nwant %s", step, got, want)
		}
	}
}

// TestStepInDoubt continues a run with a step, such as a map, whose job alone can tell whether it has changed.
func TestStepInDoubt(t *testing.T) {
	t.Parallel()
	f := parseFlow(t, `label |  | late_end: "01:00"`, "ship | label and event.approved")
	g, _ := Compile(f)
	earlier := &Run{Graph: g, State: &journalv1.FlowRun{Events: []string{"approved"}, Steps: []*journalv1.StepRun{{State: Succeeded, Job: 2, Tries: 1}, {State: Failed, Job: 3, Tries: 1}}}}
	for _, c := range []struct{ isEdited, isUnchanged, ships bool }{{false, true, true}, {false, false, false}, {true, true, false}} {
		begun, _ := g.Begin(Beginning{Choice: f, Earlier: earlier, Resumes: true, Compare: func(i int, _ *journalv1.StepRun) Difference {
			return []Difference{{Reason: "in doubt", Results: []byte("r"), IsEdited: c.isEdited}, {}}[i]
		}})
		run := Run{Graph: g, State: begun, Unchanged: map[uint64]bool{5: c.isUnchanged}}
		if due := run.Decide(tokyoNoon); len(due.Changes) > 0 || len(due.Starts) != 1 {
			t.Errorf("%+v: it should start without being late: %v", c, due)
		}
		begun.Steps[0].State, begun.Steps[0].Job, begun.Steps[0].Tries = Succeeded, 5, 1
		if due := run.Decide(tokyoNoon); (len(due.Starts) > 0) != c.ships {
			t.Errorf("%+v: %v", c, due)
		}
	}
}

// FuzzCondition: what Check accepts can be decided, and a reason can be journaled.
func FuzzCondition(f *testing.F) {
	for _, seed := range []string{"ok and not (bad.exit in [1, 2])", `ok["rows"] > 1e-4 ? ok : bad`, "$env or (ok).rows", "`ok` == ok.word"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, after string) {
		if said := decideLastStep(t, "x | "+strings.ReplaceAll(text.Valid(after), "|", "&")); said != text.Valid(said) {
			t.Errorf("%q is not UTF-8", said)
		}
	})
}
