// SPDX-License-Identifier: Apache-2.0

package load

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Report is what a run has measured. In JSON, durations are in milliseconds
// unless the name says otherwise.
type Report struct {
	Benchmark Kind      `json:"benchmark"`
	StartedAt time.Time `json:"startedAt"`
	// Interrupted: what follows was measured until the run was stopped.
	Interrupted bool           `json:"interrupted"`
	Machine     Machine        `json:"machine"`
	Storage     *Storage       `json:"storage,omitempty"`
	Durability  string         `json:"durability"`
	Setup       Setup          `json:"setup"`
	Result      Result         `json:"result"`
	Ways        []Way          `json:"ways,omitempty"`
	Latencies   []Distribution `json:"latencies,omitempty"`
	Processes   []Process      `json:"processes"`
	Journal     *Journal       `json:"journal,omitempty"`
	Checks      []Check        `json:"checks"`
}

// Machine that the run was on.
type Machine struct {
	CPU         string `json:"cpu"`
	CPUs        int    `json:"cpus"`
	MemoryBytes int64  `json:"memoryBytes"`
	System      string `json:"system"`
	Kernel      string `json:"kernel"`
	Go          string `json:"go"`
	Volley      string `json:"volley"`
	// Coordinator is its version, where that is another.
	Coordinator string `json:"coordinator,omitempty"`
}

// Storage is the disk of the journal.
type Storage struct {
	FileSystem string `json:"fileSystem"`
	// Fsync of 4 KiB that were appended to a file beside the journal, before
	// the run.
	Fsync *Distribution `json:"fsync,omitempty"`
}

// Setup is what was run.
type Setup struct {
	Coordinator string   `json:"coordinator"`
	Workers     int      `json:"workers,omitempty"`
	Slots       int      `json:"slots,omitempty"`
	Connections int      `json:"connections,omitempty"`
	Tasks       uint64   `json:"tasks,omitempty"`
	Waiting     uint64   `json:"waiting,omitempty"`
	Supervised  bool     `json:"supervised,omitempty"`
	Users       int      `json:"users,omitempty"`
	SubmitFirst bool     `json:"submitFirst,omitempty"`
	TaskTimeMS  float64  `json:"taskTimeMs,omitempty"`
	Samples     int      `json:"samples,omitempty"`
	Queued      uint64   `json:"queued,omitempty"`
	QueuedOn    string   `json:"queuedOn,omitempty"`
	Command     []string `json:"command,omitempty"`
	Seed        uint64   `json:"seed"`
}

// Result of the whole.
type Result struct {
	// Tasks that the coordinator has recorded as ended, and the time from the
	// first submit until the client knew of the last.
	Tasks          uint64  `json:"tasks"`
	Seconds        float64 `json:"seconds"`
	TasksPerSecond float64 `json:"tasksPerSecond,omitempty"`
	Jobs           int     `json:"jobs"`
	// With several arrays, SubmitSeconds is the part of Seconds until all were submitted, in which tasks run already.
	// With Setup.SubmitFirst it comes before Seconds.
	SubmitSeconds float64 `json:"submitSeconds,omitempty"`
	// RateOfArray is TasksPerSecond as a part of the rate of one array, in the benchmark Jobs.
	RateOfArray float64 `json:"rateOfArray,omitempty"`
}

// Way is one way to run the tasks of the benchmark Jobs.
type Way struct {
	Name  string `json:"name"`
	Tasks uint64 `json:"tasks"`
	// MeanWaiting is how many tasks waited, on average.
	MeanWaiting uint64 `json:"meanWaiting"`
	// SubmitSeconds is the time of submitting what waits at first. It is not part of the other figures.
	SubmitSeconds  float64 `json:"submitSeconds"`
	Seconds        float64 `json:"seconds"`
	TasksPerSecond float64 `json:"tasksPerSecond"`
	// CPUSeconds is the sum over coordinator, workers, supervisors, tasks and client.
	CPUSeconds       float64 `json:"cpuSeconds"`
	CPUMicrosPerTask float64 `json:"cpuMicrosPerTask"`
	// Batches that the journal has made durable.
	Batches uint64 `json:"batches"`
}

// Distribution of durations, in milliseconds.
type Distribution struct {
	Name  string  `json:"name"`
	Count int64   `json:"count"`
	P50   float64 `json:"p50Ms"`
	P99   float64 `json:"p99Ms"`
	P999  float64 `json:"p999Ms"`
	Max   float64 `json:"maxMs"`
}

// Process is what a role has used during the measurement.
type Process struct {
	Role       string  `json:"role"`
	CPUSeconds float64 `json:"cpuSeconds"`
	// CPUMicrosPerTask is absent where no tasks were counted.
	CPUMicrosPerTask float64 `json:"cpuMicrosPerTask,omitempty"`
	// PeakRSSBytes since the process began.
	PeakRSSBytes int64 `json:"peakRssBytes,omitempty"`
	WrittenBytes int64 `json:"writtenBytes,omitempty"`
}

// Journal is what was written to it during the measurement.
type Journal struct {
	Batches  uint64 `json:"batches"`
	Bytes    uint64 `json:"bytes"`
	Syncs    uint64 `json:"fsyncs"`
	LogBytes int64  `json:"logBytes"`
}

// Check is something that must hold.
type Check struct {
	Name string `json:"name"`
	OK   bool   `json:"ok"`
	Text string `json:"text"`
}

// OK says that all checks hold.
func (r *Report) OK() bool {
	for _, c := range r.Checks {
		if !c.OK {
			return false
		}
	}
	return true
}

// checkJob looks at what was recorded of a job that has ended.
func (r *Report) checkJob(j *volleyv1.Job) {
	c := j.GetCounts()
	lost := j.GetSize() - c.GetSucceeded() - c.GetFailed()
	double := j.GetFinishedAttempts() - min(j.GetFinishedAttempts(), j.GetSize())
	r.addCheck("recorded once", lost == 0 && double == 0 && j.GetLostAttempts() == 0 && j.GetStaleResults() == 0,
		"job %s: %d tasks lost, %d recorded twice, %d attempts lost, %d late results refused", j.GetId(), lost, double, j.GetLostAttempts(), j.GetStaleResults())
	r.addCheck("succeeded", c.GetSucceeded() == j.GetSize(), "job %s: %d of %d tasks succeeded", j.GetId(), c.GetSucceeded(), j.GetSize())
}

// addCheck records a check. A check that held in an earlier round is replaced;
// one that did not stays.
func (r *Report) addCheck(name string, ok bool, format string, args ...any) {
	c := Check{Name: name, OK: ok, Text: fmt.Sprintf(format, args...)}
	for n := range r.Checks {
		if old := &r.Checks[n]; old.Name == name {
			if old.OK {
				*old = c
			}
			return
		}
	}
	r.Checks = append(r.Checks, c)
}

// Table writes the report for people.
func (r *Report) Table(w io.Writer, style render.Style) error {
	facts := &render.Table{Header: []string{"BENCH", strings.ToUpper(string(r.Benchmark))}, Style: style}
	for _, f := range r.facts() {
		facts.Add(f[0], f[1])
	}
	tables := []*render.Table{facts}
	if t := r.ways(style); t.Len() > 0 {
		tables = append(tables, t)
	}
	if t := r.distributions(style); t.Len() > 0 {
		tables = append(tables, t)
	}
	if t := r.processes(style); t.Len() > 0 {
		tables = append(tables, t)
	}
	if len(r.Checks) > 0 {
		t := &render.Table{Header: []string{"CHECK", "", ""}, Style: style}
		for _, c := range r.Checks {
			verdict, paint := "ok", style.Green
			if !c.OK {
				verdict, paint = "FAILED", style.Red
			}
			t.Add(c.Name, verdict, c.Text)
			t.Paint(1, paint)
		}
		tables = append(tables, t)
	}
	for n, t := range tables {
		if n > 0 {
			if _, err := fmt.Fprintln(w); err != nil {
				return err
			}
		}
		if err := t.Write(w); err != nil {
			return err
		}
	}
	return nil
}

func (r *Report) facts() (list [][2]string) {
	add := func(name, format string, args ...any) {
		list = append(list, [2]string{name, fmt.Sprintf(format, args...)})
	}
	res, m, s := r.Result, r.Machine, r.Setup
	if r.Interrupted {
		add("state", "interrupted: what was measured until then")
	}
	switch {
	case r.Benchmark == Latency:
		add("samples", "%d in %.1f s", res.Tasks, res.Seconds)
	case res.Seconds > 0:
		add("tasks", "%s recorded in %.2f s, %s", render.Count(res.Tasks), res.Seconds, render.Plural(uint64(res.Jobs), "job"))
		add("tasks/s", "%s", render.Count(uint64(res.TasksPerSecond)))
	}
	if res.RateOfArray > 0 && s.Waiting > 0 {
		add("of one array", "%.2f times its rate, while submits keep %s waiting", res.RateOfArray, render.Plural(s.Waiting, "job"))
	} else if res.RateOfArray > 0 {
		add("of one array", "%.2f times its rate, with all jobs submitted before", res.RateOfArray)
	}
	if s.Users > 1 {
		add("users", "%s", render.Count(uint64(s.Users)))
	}
	if s.SubmitFirst {
		add("before that", "%.2f s of submitting, which only the CPU time and the journal include", res.SubmitSeconds)
	} else if res.SubmitSeconds > 0 {
		add("of that time", "%.2f s until all jobs were submitted", res.SubmitSeconds)
	}
	add("coordinator", "%s", s.Coordinator)
	if s.Workers > 0 {
		text := fmt.Sprintf("%d", s.Workers)
		if s.Slots > 0 {
			text += fmt.Sprintf(", slots of each: %d", s.Slots)
		}
		if s.Supervised {
			text += ", with a supervisor"
		}
		if s.Connections > 0 {
			text += fmt.Sprintf(", connections: %d", s.Connections)
		}
		if s.TaskTimeMS > 0 {
			text += fmt.Sprintf(", time of each task: %s ms", number(s.TaskTimeMS))
		}
		add("workers", "%s", text)
	}
	if len(s.Command) > 0 {
		add("command", "%s, output captured", strings.Join(s.Command, " "))
	}
	if s.Queued > 0 {
		add("queued", "%s tasks, waiting for %s", render.Count(s.Queued), s.QueuedOn)
	}
	add("durability", "%s", r.Durability)
	if st := r.Storage; st != nil {
		text := st.FileSystem
		if st.Fsync != nil {
			text += fmt.Sprintf(", fsync p50 %s ms, p99 %s ms", number(st.Fsync.P50), number(st.Fsync.P99))
		}
		add("journal on", "%s", text)
	}
	if j := r.Journal; j != nil {
		text := fmt.Sprintf("%s batches, %s, %s fsyncs; log on disk %s",
			render.Count(j.Batches), render.Bytes(int64(j.Bytes)), render.Count(j.Syncs), render.Bytes(j.LogBytes))
		if res.Tasks > 0 && r.Benchmark != Latency {
			text += fmt.Sprintf("; %s B a task", number(float64(j.Bytes)/float64(res.Tasks)))
		}
		add("journal", "%s", text)
	}
	add("machine", "%s, %d CPUs, %s", m.CPU, m.CPUs, render.Bytes(m.MemoryBytes))
	add("system", "%s, %s, %s, volley %s", m.System, m.Kernel, m.Go, m.Volley)
	if m.Coordinator != "" {
		add("coordinator's version", "%s", m.Coordinator)
	}
	add("seed", "%d", s.Seed)
	return list
}

func (r *Report) ways(style render.Style) *render.Table {
	t := &render.Table{
		Header: []string{"RUN AS", "MEAN WAITING", "SUBMIT S", "RUN S", "TASKS/S", "CPU µS/TASK", "BATCHES"}, Style: style,
		Right: []bool{false, true, true, true, true, true, true},
	}
	for _, w := range r.Ways {
		t.Add(w.Name, render.Count(w.MeanWaiting), number(w.SubmitSeconds), number(w.Seconds), render.Count(uint64(w.TasksPerSecond)), number(w.CPUMicrosPerTask), render.Count(w.Batches))
	}
	return t
}

func (r *Report) distributions(style render.Style) *render.Table {
	t := &render.Table{
		Header: []string{"LATENCY, MS", "COUNT", "P50", "P99", "P99.9", "MAX"}, Style: style,
		Right: []bool{false, true, true, true, true, true},
	}
	for _, l := range r.Latencies {
		t.Add(l.Name, strconv.FormatInt(l.Count, 10), number(l.P50), number(l.P99), number(l.P999), number(l.Max))
	}
	return t
}

func (r *Report) processes(style render.Style) *render.Table {
	t := &render.Table{
		Header: []string{"PROCESS", "CPU S", "CPU µS/TASK", "PEAK RSS", "WRITTEN"}, Style: style,
		Right: []bool{false, true, true, true, true},
	}
	size := func(n int64) string {
		if n == 0 {
			return "-"
		}
		return render.Bytes(n)
	}
	for _, p := range r.Processes {
		per := "-"
		if p.CPUMicrosPerTask > 0 {
			per = number(p.CPUMicrosPerTask)
		}
		t.Add(p.Role, number(p.CPUSeconds), per, size(p.PeakRSSBytes), size(p.WrittenBytes))
	}
	return t
}

// number has three significant digits, and no exponent.
func number(v float64) string {
	digits := 0
	for limit := 100.0; v < limit && digits < 3; limit /= 10 {
		digits++
	}
	return strconv.FormatFloat(v, 'f', digits, 64)
}
