// SPDX-License-Identifier: Apache-2.0

package progress

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/internal/text/why"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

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
FAILED  REASON                                 EXAMPLE
     2  exit code 1: bad range (3, *), want 2  volley logs 7:1
     1  no such city (d.csv:3)                 volley logs 7:0
`
	if diff := cmp.Diff(want, b.String()); diff != "" {
		t.Error(diff)
	}
}
