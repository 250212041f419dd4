// SPDX-License-Identifier: Apache-2.0

package progress

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/internal/text/why"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const traceback = "Traceback (most recent call last):\n  File \"/w/train.py\", line 7, in <module>\n    main()\n    ~~~~^^\n"

func TestLastLine(t *testing.T) {
	t.Parallel()
	const bar = "\r 45%|████▌     | 45/100 [00:01<00:01, 40.12it/s, loss=0.3]"
	for _, c := range []struct{ name, stdout, stderr, want string }{
		{"nothing", "", "\n\n-----\n", ""},
		{"plain", "step 1\n", "reading\nbad input\n\n", "bad input"},
		{"only stdout", "step 1\nno rows\n", "", "no rows"},
		{"an error on stdout", "ERROR no rows\n", "loading\n", "ERROR no rows"},
		{"a metric called error", "train error 0.3\n", "bad input\n", "bad input"},
		{"a warning beside stdout", "no rows\n", "a.py:3: UserWarning: slow\n  warn()\n", "no rows"},
		{"only a warning", "", "WARNING: disk is full\n", "WARNING: disk is full"},
		{"python", "", traceback + "ValueError: bad value\n", "ValueError: bad value"},
		{"an exception of any name", "", traceback + "data.Empty: no rows\nsee the manual\n", "data.Empty: no rows"},
		{"chained exceptions", "", traceback + "KeyError: 'a'\n\nDuring handling of the above exception, another exception occurred:\n\n" + traceback + "OSError: full\n", "OSError: full"},
		{"a message of several lines", "", traceback + "RuntimeError: CUDA error: device-side assert triggered\nKernel errors may be reported later.\nSet a variable to debug.\n\n", "RuntimeError: CUDA error: device-side assert triggered"},
		{"a cause on the next line", "", traceback + "RuntimeError: Error(s) in loading state_dict:\n\tMissing key: \"fc.bias\"\n\tsize mismatch\n", "RuntimeError: Error(s) in loading state_dict: Missing key: \"fc.bias\""},
		{"nothing after a colon", "", "error: cannot read:\n---\n", "error: cannot read:"},
		{"an exception that was handled", "", traceback + "OSError: busy\ncp: cannot stat 'a': No such file or directory\n", "cp: cannot stat 'a': No such file or directory"},
		{"an exception long ago", "", traceback + "OSError: busy\n" + strings.Repeat("going on\n", 20) + "no rows\n", "no rows"},
		{"lines on the way out", "", traceback + "ValueError: x\nwandb: Synced 5 files\n[W1228 10:00:00.1 Group.cpp:1] not destroyed\nmake: *** [all] Error 1\n", "ValueError: x"},
		{"a rank", "", "[rank3]: Traceback (most recent call last):\n[rank3]:   File \"a.py\", line 1\n[rank3]: KeyboardInterrupt\n", "KeyboardInterrupt"},
		{"colours", "", "\x1b[1;35mValueError\x1b[0m: \x1b[35mbad\x1b[0m\n\x1b[0m\x1b[?25h\n", "ValueError: bad"},
		{"bars after the error", "", "no rows\n" + bar + bar + "\n[=====>     ] 45\n━━━━━━ 3s 2ms/step\n", "no rows"},
		{"an error on the line of a bar", "", bar + "no rows\n", "no rows"},
		{"only bars", "", bar + "\r3it [00:01,  2.00s/it]", ""},
		{"windows", "", "no rows\r\n", "no rows"},
		{"shell with -x", "", "+ trian\nsh: 1: trian: not found\n+ exit 127\n", "sh: 1: trian: not found"},
		{"go", "", "panic: index out of range [3]\n\ngoroutine 1 [running]:\nmain.main()\n\t/w/main.go:8 +0x1d\nexit status 2\n", "panic: index out of range [3]"},
		{"java", "", "Exception in thread \"main\" java.lang.IllegalStateException: empty\n\tat A.main(A.java:3)\n", "Exception in thread \"main\" java.lang.IllegalStateException: empty"},
		{"not UTF-8", "", "bad \xff\n", "bad \ufffd"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			if got := LastLine([]byte(c.stdout), []byte(c.stderr)); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

func TestFailuresAreGroupedByLastLine(t *testing.T) {
	t.Parallel()
	r := Report{Job: &volleyv1.Job{Id: "7", Array: true}, Failures: []*volleyv1.FailureGroup{
		{Count: 1000, StatusReason: why.Exited, ExitCode: new(int32(1)), Examples: []uint64{0}},
		{Count: 5, StatusReason: why.Exited, ExitCode: new(int32(3)), Examples: []uint64{50}},
		{Count: 1, StatusReason: why.Exited, ExitCode: new(int32(2)), Examples: []uint64{10}},
	}}
	add := func(index int, exit int32, line string) {
		r.LastLines.Add(&volleyv1.Child{Index: uint64(index), Attempts: []*volleyv1.Attempt{{ExitCode: &exit, StatusReason: why.Exited}}}, line)
	}
	for i, line := range []string{
		"KeyError: 'label'",
		"CUDA out of memory. Tried to allocate 20.00 MiB on GPU 0",
		"CUDA out of memory. Tried to allocate 1.5 GiB on GPU 0",
		"CUDA out of memory. Tried to allocate 512 bytes on GPU 0",
		"[Errno 2] No such file: '/data/cats/a.jpg'",
		"[Errno 2] No such file: 'dog.png'",
		"KeyError: 'image'",
		"",
		"loss is -1.5e-3 in <Net at 0x7fa0>",
		"loss is 12 in <Net at 0x7fbc>",
	} {
		add(i, 1, line)
	}
	add(10, 2, "/"+strings.Repeat("long/", 30)+"job.sh: 3: Syntax error")
	add(50, 3, "")
	var b strings.Builder
	if err := Failures(&b, r); err != nil {
		t.Fatal(err)
	}
	want := `
FAILED  REASON                                                         EXAMPLE
     5  exit code 3                                                    volley logs 7:50
     3  exit code 1: CUDA out of memory. Tried to allocate * on GPU 0  volley logs 7:1
     2  exit code 1: [Errno 2] No such file: '*'                       volley logs 7:4
     2  exit code 1: loss is * in <Net at *>                           volley logs 7:8
     1  exit code 1: KeyError: 'label'                                 volley logs 7:0
     1  exit code 1: KeyError: 'image'                                 volley logs 7:6
     1  exit code 1                                                    volley logs 7:7
     1  exit code 2: …/job.sh: 3: Syntax error                         volley logs 7:10
   990  exit code 1 (output not read)
`
	if diff := cmp.Diff(want, b.String()); diff != "" {
		t.Error(diff)
	}
}

func TestNumbersWithFewValuesStayApart(t *testing.T) {
	t.Parallel()
	for tasks, want := range map[int][]string{
		2:   {"1 item 0: HTTP 401", "1 item 1: HTTP 429"},
		5:   {"2 item *: HTTP 401", "3 item *: HTTP 429"},
		100: {"25 item *: HTTP 401", "75 item *: HTTP 429"},
	} {
		var lines LastLines
		for i := range tasks {
			status := []int{401, 429, 429, 429}[i%4]
			lines.Add(&volleyv1.Child{Index: uint64(i), Attempts: []*volleyv1.Attempt{{}}}, fmt.Sprintf("item %d: HTTP %d", i, status))
		}
		var got []string
		for _, g := range lines.mergedGroups() {
			got = append(got, fmt.Sprint(g.failures.GetCount(), " ", g.line()))
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%d tasks: %s", tasks, diff)
		}
	}
}

func TestShardsAreGroupedByTheErrorOfTheirRecords(t *testing.T) {
	t.Parallel()
	r := Report{Job: &volleyv1.Job{Id: "7", Array: true}}
	for i, reason := range []string{
		"1 of 5 records failed: d.csv:3 (no such city)",
		"1 of 5 records failed: cat (1).jpg (exit code 1: bad range (3, 4.5), want 2)",
		"4 of 5 records failed: dog.png (exit code 1: bad range (3, 9), want 2), e.png (exit code 2) and 2 more",
	} {
		r.Failures = append(r.Failures, &volleyv1.FailureGroup{Count: 1, Reason: reason, StatusReason: why.Exited, ExitCode: new(int32(0)), Examples: []uint64{uint64(i)}})
	}
	var b strings.Builder
	if err := Failures(&b, r); err != nil {
		t.Fatal(err)
	}
	want := `
FAILED  REASON                                                 EXAMPLE
     2  records failed: exit code 1: bad range (3, *), want 2  volley logs 7:1
     1  1 of 5 records failed: d.csv:3 (no such city)          volley logs 7:0
`
	if diff := cmp.Diff(want, b.String()); diff != "" {
		t.Error(diff)
	}
}

func BenchmarkLastLine(b *testing.B) {
	for name, line := range map[string]string{
		"traceback": traceback + "ValueError: bad value 3\n",
		"log":       "2026-01-02 10:00:00 INFO epoch 3, step 1200: loss 0.312, learning rate 0.0003\n",
		"bars":      "\r 45%|████▌     | 45/100 [00:01<00:01, 40.12it/s, loss=0.3]",
	} {
		tail := []byte(strings.Repeat(line, TailBytes/len(line)))
		b.Run(fmt.Sprint("output=", name), func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				LastLine(tail, tail)
			}
		})
	}
}
