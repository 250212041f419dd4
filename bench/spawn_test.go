// SPDX-License-Identifier: Apache-2.0

package bench

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/volley-batch/volley/bench/bare"
)

// parallelTasks is how many tasks GNU parallel gets: it takes 4 ms for each,
// and only its rate is compared.
const parallelTasks = 600

// spawner runs a program a number of times, in a directory of its own, and
// says how long that took.
type spawner struct {
	name  string
	tasks int
	run   func(b *testing.B, dir string) time.Duration
	took  []time.Duration
}

// rate is tasks per second.
func (s *spawner) rate() float64 { return float64(s.tasks) / median(s.took).Seconds() }

// spawners run the program, as many at once as there are CPUs.
func spawners(b *testing.B, program string, tasks int) []*spawner {
	b.Helper()
	bin, procs := volley(b), strconv.Itoa(runtime.NumCPU())
	list := []*spawner{
		{name: "volley", tasks: tasks, run: func(b *testing.B, dir string) time.Duration {
			job := writeJob(b, dir, fmt.Sprintf("name: spawn\narray: %d\ncommand: [%q]\n", tasks, program))
			return timed(b, dir, "", bin, "run", "-j", procs, "-o", "json", job)
		}},
		// -I: one task a line, and the line is no argument of it. With -n 1 it
		// would be: `true` looks at an argument, and loads a locale for that,
		// which makes a third more work of it than the others have.
		{name: "xargs", tasks: tasks, run: func(b *testing.B, dir string) time.Duration {
			return timed(b, dir, lines(tasks), "xargs", "-P", procs, "-I", "{}", program)
		}},
		{name: "ceiling", tasks: tasks, run: func(b *testing.B, dir string) time.Duration {
			return loop(b, dir, runtime.NumCPU(), tasks, program)
		}},
		// As volley does for itself: it keeps the scheduler from looking for
		// work while all threads wait.
		{name: "ceiling+1", tasks: tasks, run: func(b *testing.B, dir string) time.Duration {
			return loop(b, dir, runtime.NumCPU()+1, tasks, program)
		}},
	}
	if _, err := exec.LookPath("parallel"); err != nil {
		b.Logf("without GNU parallel: %v", err)
		return list
	}
	return append(list, &spawner{name: "parallel", tasks: parallelTasks, run: func(b *testing.B, dir string) time.Duration {
		return timed(b, dir, lines(parallelTasks), "parallel", "--will-cite", "-j", procs, "-N0", program)
	}})
}

// loop runs the bare loop with so many of Go's processors.
func loop(b *testing.B, dir string, procs, tasks int, program string) time.Duration {
	b.Helper()
	path, args, variable, err := bare.Invocation(tasks, runtime.NumCPU(), program)
	if err != nil {
		b.Fatal(err)
	}
	cmd := exec.Command(path, args...)
	cmd.Env = append(os.Environ(), variable, "GOMAXPROCS="+strconv.Itoa(procs))
	return timedCommand(b, dir, cmd)
}

// spawnTurns counts, by child, how often all have run: also over the runs of
// -count, of which each may be a single turn.
var spawnTurns = make(map[string]int)

// BenchmarkTrue runs a program that does nothing through `volley run`, start-up,
// journal on disk, captured output and shutdown included, and in turn through
// xargs, GNU parallel, and a loop that only forks, executes and waits, which is
// what can be reached at best. The dynamic child is /bin/true, of which the
// linker is most; the static one is a single system call, so that what the
// runner takes itself shows.
//
// volley/xargs compares wall times: below 1, volley is faster. The others
// compare rates: volley/ceiling, the same with GOMAXPROCS one higher, which is
// the harder mark, volley/parallel, and static/dynamic, which
// says how much of the time is not the runner's.
func BenchmarkTrue(b *testing.B) {
	tasks := 20_000
	if testing.Short() {
		tasks = 200
	}
	var dynamic float64
	for _, task := range []string{"dynamic", "static"} {
		if task == "static" && !bare.CanExit() {
			continue
		}
		b.Run(fmt.Sprintf("child=%s/tasks=%d/parallel=%d", task, tasks, runtime.NumCPU()), func(b *testing.B) {
			program, err := exec.LookPath("true")
			if task == "static" {
				program = filepath.Join(b.TempDir(), "exit")
				err = bare.WriteExit(program)
			}
			if err != nil {
				b.Fatal(err)
			}
			list := spawners(b, program, tasks)
			for b.Loop() {
				// Who goes first changes: the second finds a warmer machine.
				for i := range list {
					s := list[(i+spawnTurns[task])%len(list)]
					s.took = append(s.took, s.run(b, b.TempDir()))
				}
				spawnTurns[task]++
			}
			rates := make(map[string]float64)
			for _, s := range list {
				rates[s.name] = s.rate()
				b.ReportMetric(s.rate(), s.name+"-tasks/s")
			}
			b.ReportMetric(rates["xargs"]/rates["volley"], "volley/xargs")
			b.ReportMetric(rates["volley"]/rates["ceiling"], "volley/ceiling")
			b.ReportMetric(rates["volley"]/rates["ceiling+1"], "volley/ceiling+1")
			if rates["parallel"] > 0 {
				b.ReportMetric(rates["volley"]/rates["parallel"], "volley/parallel")
			}
			switch {
			case task == "dynamic":
				dynamic = rates["volley"]
			case dynamic > 0: // the row of it was asked for, too
				b.ReportMetric(rates["volley"]/dynamic, "static/dynamic")
			}
		})
	}
}

// lines are as many lines as there are to be tasks.
func lines(n int) string {
	var text strings.Builder
	for i := range n {
		fmt.Fprintln(&text, i)
	}
	return text.String()
}

// timed runs a command to its end in a directory and says how long it took.
func timed(b *testing.B, dir string, stdin string, name string, args ...string) time.Duration {
	b.Helper()
	cmd := exec.Command(name, args...)
	cmd.Env = append(os.Environ(), "XDG_CONFIG_HOME="+dir)
	cmd.Stdin = strings.NewReader(stdin)
	return timedCommand(b, dir, cmd)
}

// timedCommand is timed. What the command prints is dropped unless it has an output.
func timedCommand(b *testing.B, dir string, cmd *exec.Cmd) time.Duration {
	b.Helper()
	cmd.Dir = dir
	var out bytes.Buffer
	cmd.Stderr = &out
	if cmd.Stdout == nil {
		cmd.Stdout = &out
	}
	begin := time.Now()
	if err := cmd.Run(); err != nil {
		b.Fatalf("%v: %v\n%s", cmd, err, out.String())
	}
	return time.Since(begin)
}
