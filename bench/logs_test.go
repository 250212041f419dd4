// SPDX-License-Identifier: Apache-2.0

package bench

import (
	"flag"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/embedded"
	"github.com/volley-batch/volley/internal/testing/benchtest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// logTasks is 3,000 so that all benchmarks once do not take long; start-up is most of
// the time then. `-log-tasks 100000` takes some minutes to run the tasks.
var logTasks = flag.Int("log-tasks", 3_000, "tasks of BenchmarkLogsAll")

// singleLogs is how many tasks are asked for one by one.
const singleLogs = 500

// BenchmarkLogsAll prints the output of all tasks of an array, 1 KB each, from a running
// coordinator and from the directory that one has left, and in turn what one has without volley:
// as many files of the same size, and `cat`. Times are CPU times, those of coordinator and worker
// included. single/logs is how much longer it takes to ask for one task after the other.
func BenchmarkLogsAll(b *testing.B) {
	tasks := benchtest.Size(*logTasks)
	bin, dir, files := volley(b), b.TempDir(), b.TempDir()
	text := strings.Repeat(strings.Repeat("x", 63)+"\n", 16)
	for i := range tasks {
		if err := os.WriteFile(filepath.Join(files, strconv.Itoa(i)), []byte(text), 0o600); err != nil {
			b.Fatal(err)
		}
	}
	in, err := embedded.Open(b.Context(), embedded.Config{
		Dir: filepath.Join(dir, ".volley"), Worker: true, Version: "bench", Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		b.Fatal(err)
	}
	closeOnce := sync.OnceValue(in.Close)
	defer func() { _ = closeOnce() }() // a benchmark that fails says why
	c := in.Client()
	r, err := c.Submit(b.Context(), client.Submission{Spec: &volleyv1.JobSpec{
		Name: "talk", Command: []string{"cat", filepath.Join(files, "0")}, SubmitDir: dir, Space: &volleyv1.Space{Kind: &volleyv1.Space_Array{Array: uint64(tasks)}},
	}})
	if err != nil {
		b.Fatal(err)
	}
	for _, err := range c.Watch(b.Context(), r.GetJobId(), time.Second) {
		if err != nil {
			b.Fatal(err)
		}
	}
	// printed runs a command, which must print all that the tasks have.
	printed := func(dir string, cmd *exec.Cmd) time.Duration {
		out, err := os.Create(filepath.Join(b.TempDir(), "out"))
		if err != nil {
			b.Fatal(err)
		}
		defer out.Close()
		cmd.Stdout = out
		begun := ownCPU(b)
		timedCommand(b, dir, cmd)
		if fi, err := out.Stat(); err != nil || fi.Size() != int64(tasks*len(text)) {
			b.Fatalf("%v has printed %d bytes of %d, %v", cmd, fi.Size(), tasks*len(text), err)
		}
		return ownCPU(b) - begun + cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	}
	compare := func(b *testing.B, single func() time.Duration) {
		var logs, cat, each []time.Duration
		for b.Loop() {
			logs = append(logs, printed(dir, exec.Command(bin, "logs", "talk", "--all", "--no-prefix")))
			xargs := exec.Command("xargs", "cat")
			xargs.Stdin = strings.NewReader(lines(tasks))
			cat = append(cat, printed(files, xargs))
			if single != nil {
				each = append(each, single())
			}
		}
		b.ReportMetric(ms(median(logs)), "logs-cpu-ms")
		b.ReportMetric(ms(median(cat)), "cat-cpu-ms")
		b.ReportMetric(float64(median(logs))/float64(median(cat)), "logs/cat")
		if single != nil {
			b.ReportMetric(float64(median(each))/float64(median(logs)), "single/logs")
		}
	}
	b.Run(fmt.Sprintf("coordinator=running/tasks=%d", tasks), func(b *testing.B) {
		compare(b, func() time.Duration {
			begun := ownCPU(b)
			sample := min(singleLogs, tasks)
			for i := range sample {
				for _, err := range c.Logs(b.Context(), &volleyv1.ReadLogsRequest{JobId: fmt.Sprintf("talk:%d", i)}) {
					if err != nil {
						b.Fatal(err)
					}
				}
			}
			return (ownCPU(b) - begun) * time.Duration(tasks) / time.Duration(sample)
		})
	})
	if err := closeOnce(); err != nil {
		b.Fatal(err)
	}
	b.Run(fmt.Sprintf("coordinator=none/tasks=%d", tasks), func(b *testing.B) { compare(b, nil) })
}

// ownCPU is the CPU time that this process has used.
func ownCPU(b *testing.B) time.Duration {
	b.Helper()
	var used syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &used); err != nil {
		b.Fatal(err)
	}
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}
