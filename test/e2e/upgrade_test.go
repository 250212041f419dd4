// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/cluster/refusal"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestRollingUpgrade takes three coordinators from one version to the next, back, and
// on, one after the other, under load, with workers of both. While one of the old
// version is there, nothing is written that it does not read: all that it could do
// is taken. When all are new they write the newest format, and if that is a newer one, the old version
// is refused. Nothing that was acknowledged is lost, and no task runs twice.
func TestRollingUpgrade(t *testing.T) {
	t.Parallel()
	size, seconds := sized[uint64](150, 1500), sized(2, 0.2) // of the array, and of each task
	const previous = refusal.OldestFormat
	before := olderProgram(t)
	ctx, cancel := context.WithTimeout(context.Background(), 8*time.Minute)
	defer cancel()
	programs := map[string]string{"c1": before, "c2": before, "c3": before}
	c := newThree(ctx, t, programs, nil)
	c.worker("w-before", before)
	c.worker("w-after", volley)
	l := newLoad(ctx, t, c.dial(threeNames...), c.data("load.txt"), sized(150*time.Millisecond, 20*time.Millisecond))
	r, err := c.admin.Submit(ctx, client.Submission{Spec: &volleyv1.JobSpec{
		Name: "array", Command: []string{"sh", "-c", fmt.Sprintf("echo $VOLLEY_INDEX $VOLLEY_NODE >> %s; sleep %v", c.data("array.txt"), seconds)},
		Resources: &volleyv1.Resources{CpuMilli: 1000},
		Space:     &volleyv1.Space{Kind: &volleyv1.Space_Array{Array: size}},
	}})
	if err != nil {
		t.Fatal(err)
	}
	more := func() {
		t.Helper()
		goal := l.acked.Load() + 5
		c.until("jobs are taken", func() bool { return l.acked.Load() >= goal })
	}
	change := func(name, program string) {
		t.Helper()
		c.stop(name)
		programs[name] = program
		c.up(name)
		c.leader(3)
		more()
	}
	formats := func() (written []uint32) {
		t.Helper()
		for _, m := range c.members() {
			written = append(written, m.GetFormat())
		}
		return written
	}
	// yield has another coordinator than the named one lead.
	yield := func(name string) {
		t.Helper()
		c.until("another leads than "+name, func() bool {
			if c.leader(3) != name {
				return true
			}
			if err := c.admin.TransferLeadership(ctx); err != nil {
				t.Log(err) // an election was slower than the machine: again
			}
			return false
		})
	}
	more()
	callsDuringUpgrade(ctx, t, c.admin, "old")

	yield("c1")
	change("c1", volley)
	yield("c2")
	change("c2", volley)
	yield("c3") // a new program leads, and c3 is behind
	var written []uint32
	c.until("all have caught up", func() bool {
		written = formats()
		return len(written) == len(threeNames) && slices.Min(written) >= previous
	})
	if slices.Max(written) != previous {
		t.Errorf("formats %v while c3 reads %d only", written, previous)
	}
	callsDuringUpgrade(ctx, t, c.admin, "mixed")

	change("c2", before) // and back: nothing has been written that it does not read
	yield("c1")
	change("c1", before)

	for _, name := range threeNames {
		yield(name)
		change(name, volley)
	}
	newest := c.member("c1").GetReadsFormat()
	if newest < refusal.NewestFormat { // the journal may have newer fields than a job
		t.Fatalf("the new program reads format %d", newest)
	}
	c.until("all write the newest format", func() bool { return fmt.Sprint(formats()) == fmt.Sprint([]uint32{newest, newest, newest}) })
	callsDuringUpgrade(ctx, t, c.admin, "new")
	if newest > previous {
		yield("c1")
		c.stop("c1")
		programs["c1"] = before
		out, code := c.try("c1", "coordinator", "--data", c.data("c1"), "--listen", c.addrs["c1"])
		namesFormats := strings.Contains(out, fmt.Sprint("format ", newest)) && strings.Contains(out, fmt.Sprint("this program reads 1 to ", previous))
		if code == 0 || !namesFormats || strings.Contains(out, "panic") {
			t.Errorf("the version before, on a journal of the newest format: exit %d\n%s", code, out)
		}
		more()
		programs["c1"] = volley
		c.up("c1")
		c.leader(3)
	}

	j := c.waitJob(r.GetJobId())
	if j.GetCounts().GetSucceeded() != size || j.GetLostAttempts() != 0 {
		t.Errorf("the array is %v", j)
	}
	nodes := map[string]int{}
	lines := c.lines("array.txt")
	for _, line := range lines {
		_, node, _ := strings.Cut(line, " ")
		nodes[node]++
	}
	if uint64(len(lines)) != size || nodes["w-before"] == 0 || nodes["w-after"] == 0 {
		t.Errorf("%d executions of %d, by %v", len(lines), size, nodes)
	}
	c.eachOnce(r.GetJobId(), size)
	l.check(ctx, func() []string { return c.lines("load.txt") })
	for _, name := range threeNames {
		c.stop(name)
		c.sound(name)
	}
}
