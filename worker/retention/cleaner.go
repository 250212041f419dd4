// SPDX-License-Identifier: Apache-2.0

package retention

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/volley-batch/volley/internal/sys/atomicfile"
	"github.com/volley-batch/volley/worker/output"
	"github.com/volley-batch/volley/worker/stage"
	"github.com/volley-batch/volley/worker/workdir"
)

const (
	// sweepEvery is how often old files are looked for.
	sweepEvery = time.Hour
	// maxAsked limits the number of jobs in one call of Config.Ask.
	maxAsked = 100_000
	// The pause between two writes of the list of forgotten jobs grows with the list, so that writing
	// takes about a thousandth of the time however long that is.
	minSavePause    = time.Second
	savePausePerJob = time.Millisecond

	forgottenName = "forgotten.json"
	originName    = "origin.json"
)

// Config configures a Cleaner.
type Config struct {
	// Dir is where the Cleaner keeps its two files.
	Dir string
	// Work is the root of the working directories.
	Work   string
	Output *output.Store
	// Inputs is swept of the files that no job has used for KeepFor.
	Inputs *stage.Store
	// KeepFor is how long the files of a forgotten job stay; negative: forever.
	KeepFor time.Duration
	// Ask asks the coordinator which of the jobs it has forgotten, without blocking. The answer,
	// if one comes, goes to SetUnneeded.
	Ask func(jobs []uint64)
	// Unneeded, if set, is called in place of Ask. The files of the jobs that it returns are
	// removed at once, and no others.
	Unneeded func(jobs []uint64) []uint64
	// Removed is called with the jobs whose files Run or RemoveNow has removed.
	Removed func(ctx context.Context, jobs []uint64)
	Logger  *slog.Logger
}

// forgottenJob is an entry of forgotten.json.
type forgottenJob struct {
	Number uint64    `json:"number"`
	ID     string    `json:"id"`
	At     time.Time `json:"at"`
}

// origin is the content of origin.json.
type origin struct {
	Cluster string `json:"cluster"`
	// Others are the jobs that had files here before the first session with this cluster, sorted.
	Others []uint64 `json:"others,omitempty"`
}

// Cleaner removes the files of forgotten jobs.
type Cleaner struct {
	cfg  Config
	wake chan struct{} // wakes Run

	saveMu sync.Mutex // held while the list is written; taken before mu

	mu        sync.Mutex
	forgotten map[uint64]forgottenJob
	saveTimer *time.Timer // calls Flush, at nextSave; nil: the list has not changed
	nextSave  time.Time
	origin    origin
	asked     []uint64 // the jobs of the last question, sorted
}

// Open reads the list of forgotten jobs. It removes nothing; Run does.
func Open(cfg Config) (*Cleaner, error) {
	c := &Cleaner{cfg: cfg, wake: make(chan struct{}, 1), forgotten: map[uint64]forgottenJob{}}
	path := filepath.Join(cfg.Dir, forgottenName)
	b, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return c, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read the list of forgotten jobs: %w", err)
	}
	var list []forgottenJob
	if err := json.Unmarshal(b, &list); err != nil {
		return nil, fmt.Errorf("%s: %w; remove the file, and the output of old jobs by hand", path, err)
	}
	for _, j := range list {
		c.forgotten[j.Number] = j
	}
	return c, nil
}

// Run looks for forgotten jobs and removes old files, at once and then every hour, until ctx ends.
func (c *Cleaner) Run(ctx context.Context) {
	if c.cfg.KeepFor < 0 {
		return
	}
	tick := time.NewTicker(sweepEvery)
	defer tick.Stop()
	for {
		before := time.Now().Add(-c.cfg.KeepFor)
		if c.cfg.Unneeded == nil {
			c.ask()
			if removed := c.RemoveForgotten(before); len(removed) > 0 {
				c.cfg.Removed(ctx, removed)
			}
		} else if jobs := c.cfg.Unneeded(jobsWithFiles(c.cfg.Output, c.cfg.Work)); len(jobs) > 0 {
			c.RemoveNow(ctx, jobs)
		}
		if err := c.cfg.Inputs.Sweep(before); err != nil {
			c.cfg.Logger.Warn("cannot remove old input files", "error", err)
		}
		select {
		case <-tick.C:
		case <-c.wake:
		case <-ctx.Done():
			return
		}
	}
}

// SetCluster records the cluster to which jobs belong from now on.
func (c *Cleaner) SetCluster(cluster string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cfg.KeepFor < 0 || c.cfg.Unneeded != nil || c.origin.Cluster == cluster {
		return
	}
	b, err := os.ReadFile(filepath.Join(c.cfg.Dir, originName))
	if err == nil {
		err = json.Unmarshal(b, &c.origin)
	}
	if err == nil && c.origin.Cluster == cluster {
		return
	}
	c.origin = origin{cluster, jobsWithFiles(c.cfg.Output, c.cfg.Work)}
	if err := c.writeJSON(originName, c.origin); err != nil {
		c.cfg.Logger.Warn("cannot record the cluster id; the files of new jobs may never be removed", "error", err)
	}
}

// AskSoon has Run ask the coordinator now.
func (c *Cleaner) AskSoon() {
	if c.cfg.Unneeded != nil {
		return // its answer does not depend on a session
	}
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

func (c *Cleaner) ask() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.origin.Cluster == "" {
		return
	}
	c.asked = slices.DeleteFunc(jobsWithFiles(c.cfg.Output, c.cfg.Work), func(n uint64) bool {
		_, other := slices.BinarySearch(c.origin.Others, n)
		return other
	})
	if c.asked = c.asked[:min(len(c.asked), maxAsked)]; len(c.asked) > 0 {
		c.cfg.Ask(c.asked)
	}
}

// SetUnneeded applies the answer to Config.Ask, which must be sorted. These jobs count as forgotten; the
// others that were asked about are kept.
func (c *Cleaner) SetUnneeded(unneeded []uint64) {
	c.mu.Lock()
	for _, n := range c.asked {
		if _, gone := slices.BinarySearch(unneeded, n); !gone {
			c.removeFromList(n)
		}
	}
	c.mu.Unlock()
	for _, n := range unneeded {
		c.Forget(n, strconv.FormatUint(n, 10))
	}
	c.Flush()
}

// Forget records that the coordinator has forgotten a job, and that no other reuses its results.
// KeepFor counts from the first call.
func (c *Cleaner) Forget(number uint64, id string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, known := c.forgotten[number]; !known {
		c.forgotten[number] = forgottenJob{number, id, time.Now()}
		c.saveSoon()
	}
}

// IsForgotten reports whether the files of a job wait for their removal.
func (c *Cleaner) IsForgotten(number uint64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, known := c.forgotten[number]
	return known
}

// Keep records that a job of this cluster has files here. It undoes Forget.
func (c *Cleaner) Keep(number uint64) {
	c.mu.Lock()
	if i, found := slices.BinarySearch(c.origin.Others, number); found {
		c.origin.Others = slices.Delete(c.origin.Others, i, i+1)
		if err := c.writeJSON(originName, c.origin); err != nil {
			c.cfg.Logger.Warn("cannot record that a job is of this cluster; its files may never be removed", "job", number, "error", err)
		}
	}
	_, known := c.forgotten[number]
	c.removeFromList(number)
	c.mu.Unlock()
	if known {
		c.Flush() // or the next process would remove files that are needed
	}
}

// removeFromList is called under mu.
func (c *Cleaner) removeFromList(number uint64) {
	if _, known := c.forgotten[number]; known {
		delete(c.forgotten, number)
		c.saveSoon()
	}
}

// RemoveForgotten removes the files of the jobs that were forgotten before that time, and returns
// these jobs.
func (c *Cleaner) RemoveForgotten(before time.Time) (removed []uint64) {
	c.mu.Lock()
	numbers := slices.Collect(maps.Keys(c.forgotten))
	c.mu.Unlock()
	slices.Sort(numbers)
	for _, n := range numbers {
		if c.removeIfOld(n, before) {
			removed = append(removed, n)
		}
	}
	c.Flush()
	return removed
}

// removeIfOld is RemoveForgotten for one job. New jobs wait for mu, so it is not held for longer.
func (c *Cleaner) removeIfOld(number uint64, before time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	j, known := c.forgotten[number]
	if !known || !j.At.Before(before) || !filepath.IsLocal(j.ID) {
		return false
	}
	if err := removeJob(c.cfg.Output, c.cfg.Work, j.Number, j.ID); err != nil {
		c.cfg.Logger.Warn("cannot remove the output of a forgotten job", "job", j.ID, "error", err)
		return false
	}
	c.removeFromList(number)
	return true
}

// RemoveNow removes the files of jobs that were deleted.
func (c *Cleaner) RemoveNow(ctx context.Context, jobs []uint64) {
	for _, n := range jobs {
		if c.wasThereBefore(n) {
			continue
		}
		if err := removeJob(c.cfg.Output, c.cfg.Work, n, strconv.FormatUint(n, 10)); err != nil {
			c.cfg.Logger.Warn("cannot remove the files of a deleted job", "job", n, "error", err)
			continue
		}
		c.mu.Lock()
		c.removeFromList(n)
		c.mu.Unlock()
	}
	c.Flush()
	c.cfg.Removed(ctx, jobs)
}

// wasThereBefore reports whether the files under a job's number are those of an earlier cluster, or a user's.
func (c *Cleaner) wasThereBefore(number uint64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, found := slices.BinarySearch(c.origin.Others, number)
	return found
}

// saveSoon has the list of forgotten jobs written, at once unless that was done recently. Called under mu.
func (c *Cleaner) saveSoon() {
	if c.saveTimer == nil {
		c.saveTimer = time.AfterFunc(time.Until(c.nextSave), c.Flush)
	}
}

// Flush writes the list of forgotten jobs if it has changed. Call it before the process ends. Jobs that
// are missing from the list after a crash come back with the next answer to Config.Ask.
func (c *Cleaner) Flush() {
	c.saveMu.Lock()
	defer c.saveMu.Unlock()
	begin := time.Now()
	c.mu.Lock()
	if c.saveTimer == nil {
		c.mu.Unlock()
		return
	}
	c.saveTimer.Stop()
	list := slices.AppendSeq(make([]forgottenJob, 0, len(c.forgotten)), maps.Values(c.forgotten))
	c.saveTimer, c.nextSave = nil, begin.Add(minSavePause+time.Duration(len(list))*savePausePerJob)
	c.mu.Unlock()
	slices.SortFunc(list, func(a, b forgottenJob) int { return cmp.Compare(a.Number, b.Number) })
	if err := c.writeJSON(forgottenName, list); err != nil {
		c.cfg.Logger.Warn("cannot write the list of forgotten jobs; their output stays", "error", err)
	}
}

func (c *Cleaner) writeJSON(name string, value any) error {
	b, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return atomicfile.Write(filepath.Join(c.cfg.Dir, name), b, 0o644)
}

// RemoveUnneeded calls unneeded with the jobs that have files here, and removes the files of those
// that it returns.
func RemoveUnneeded(out *output.Store, work string, unneeded func(jobs []uint64) []uint64) error {
	for _, n := range unneeded(jobsWithFiles(out, work)) {
		if err := removeJob(out, work, n, strconv.FormatUint(n, 10)); err != nil {
			return err
		}
	}
	return nil
}

func removeJob(out *output.Store, work string, number uint64, id string) error {
	defer workdir.RemoveDeadLinks(work, id)
	return errors.Join(out.RemoveJob(number), os.RemoveAll(filepath.Join(work, id)), os.RemoveAll(workdir.NotesDir(work, id)))
}

// jobsWithFiles returns the jobs that have output or working directories here, sorted.
func jobsWithFiles(out *output.Store, work string) []uint64 {
	jobs := out.Jobs()
	entries, _ := os.ReadDir(work) // none: no task has run
	for _, e := range entries {
		if n, err := strconv.ParseUint(e.Name(), 10, 64); err == nil {
			jobs = append(jobs, n)
		}
	}
	slices.Sort(jobs)
	return slices.Compact(jobs)
}
