// SPDX-License-Identifier: Apache-2.0

package checkpoints

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"
)

// figures are all that a run has measured.
type figures struct {
	Format     int      `json:"format"`
	Date       string   `json:"date"`
	CPU        string   `json:"cpu"`
	CPUs       int      `json:"cpus"`
	Go         string   `json:"go"`
	LoadBefore string   `json:"loadBefore"`
	LoadAfter  string   `json:"loadAfter"`
	Bytes      int64    `json:"bytes"`
	Files      int      `json:"files"`
	Copies     []copied `json:"copies"`
	Change     changed  `json:"change"`
	Sweep      swept    `json:"sweep"`
	Small      small    `json:"small"`
	Task       slowed   `json:"task"`
}

func newFigures(size int64) *figures {
	return &figures{
		Format: 1, Date: time.Now().UTC().Format(time.DateOnly), CPU: processor(), CPUs: runtime.NumCPU(), Go: runtime.Version(),
		LoadBefore: load(), Bytes: size,
	}
}

func (f *figures) end() { f.LoadAfter = load() }

// load is that of the last 1, 5 and 15 minutes, where the system says it.
func load() string {
	b, _ := os.ReadFile("/proc/loadavg")
	return strings.Join(strings.Fields(string(b))[:min(3, len(strings.Fields(string(b))))], " ")
}

func processor() string {
	b, _ := os.ReadFile("/proc/cpuinfo")
	for l := range strings.Lines(string(b)) {
		if name, text, ok := strings.Cut(l, ":"); ok && strings.TrimSpace(name) == "model name" {
			return strings.TrimSpace(text)
		}
	}
	return runtime.GOARCH
}

func median(v []float64) float64 {
	if len(v) == 0 {
		return math.NaN()
	}
	v = slices.Sorted(slices.Values(v))
	return (v[(len(v)-1)/2] + v[len(v)/2]) / 2
}

func times(costs []cost) (out []float64) {
	for _, c := range costs {
		out = append(out, c.Seconds)
	}
	return out
}

func processorTimes(costs []cost) (out []float64) {
	for _, c := range costs {
		out = append(out, c.CPUSeconds)
	}
	return out
}

// table is what the documentation says.
func (f *figures) table() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%.3g GiB in %d files, versitygw on the same machine with %d CPUs (%s), medians of %d rounds, %s.\n",
		float64(f.Bytes)/(1<<30), f.Files, f.CPUs, f.CPU, len(f.Copies[0].Upload), f.Date)
	if first, _, _ := strings.Cut(f.LoadBefore, " "); first != "" {
		if n, err := strconv.ParseFloat(first, 64); err == nil && n > float64(2*f.CPUs) {
			b.WriteString("**Other programs had most of the machine**: times are many times those of a quiet one. What they say is who is quicker.\n")
		}
	}
	b.WriteString("\n| | upload | its CPU time | restore | its CPU time |\n|---|---:|---:|---:|---:|\n")
	for _, c := range f.Copies {
		fmt.Fprintf(&b, "| %s | %.2f s | %.2f s | %.2f s | %.2f s |\n", c.Name,
			median(times(c.Upload)), median(processorTimes(c.Upload)), median(times(c.Restore)), median(processorTimes(c.Restore)))
	}
	fmt.Fprintf(&b, "\nAfter a change of %.1f %% of the bytes, Volley sends %.1f %%.\n", 100*f.Change.Changed, 100*median(f.Change.Sent))
	fmt.Fprintf(&b, "%d tasks that begin with the same files and change %.0f %% take %.2f times the room of one.\n", f.Sweep.Tasks, 100*f.Sweep.Changed, f.Sweep.Stored)
	fmt.Fprintf(&b, "%d small files become %d objects, and are restored in %.1f s.\n", f.Small.Files, f.Small.Objects, f.Small.Restore)
	if len(f.Task.Saved) > 0 {
		fmt.Fprintf(&b, "Saving %.0f %% of its directory each minute slows a task by %.1f %%.\n", 100*f.Task.Minute, 100*(median(f.Task.Saved)/median(f.Task.Alone)-1))
	}
	return b.String()
}

const (
	begin = "<!-- figures: make bench-checkpoints -->\n"
	end   = "<!-- end of figures -->\n"
)

// publish replaces what stands between the marks of the file.
func (f *figures) publish(file string) error {
	b, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	head, rest, ok := bytes.Cut(b, []byte(begin))
	_, tail, ok2 := bytes.Cut(rest, []byte(end))
	if !ok || !ok2 {
		return fmt.Errorf("%s has no place for the table: want the lines\n%s%s", file, begin, end)
	}
	return os.WriteFile(file, slices.Concat(head, []byte(begin), []byte(f.table()), []byte(end), tail), 0o644)
}

// save writes all measurements into a file of their own.
func (f *figures) save(dir string) error {
	b, err := json.MarshalIndent(f, "", " ")
	if err != nil {
		return err
	}
	slug := strings.Join(strings.Fields(strings.ToLower(f.CPU)), "-")
	name := fmt.Sprintf("checkpoints-%s-%s-%dcpu-%s.json", f.Date, slug, f.CPUs, runtime.GOARCH)
	return os.WriteFile(filepath.Join(dir, name), append(b, '\n'), 0o644)
}
