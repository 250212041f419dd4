// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"cmp"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/volley-batch/volley/sharding"
	"github.com/volley-batch/volley/worker/internal/metricfiles"
	"github.com/volley-batch/volley/worker/internal/outputfiles"
	"github.com/volley-batch/volley/worker/proctree"
	"github.com/volley-batch/volley/worker/stage"
	"github.com/volley-batch/volley/worker/taskfile"
)

// prepareMetricFiles is called before the process of c starts.
func prepareMetricFiles(s *Slot, c *execution) {
	t := c.task
	folders := metricFolders(s.p, c, s.projectOf(c))
	if len(folders) == 0 {
		return
	}
	c.metricFiles = metricfiles.NewReader(t.Spec.GetMetric().GetName(), folders...)
	hasResumed := s.saver != nil && !s.saver.BeganEmpty()
	mayHoldFiles := !c.ownDir || len(folders) > 1 || t.Attempt > 1 || s.saver != nil
	if hasResumed || mayHoldFiles && !t.Metrics.HasReportedItself(t.Spec) {
		c.metricFiles.NoteEarlierFiles(hasResumed && t.Spec.GetCheckpoint().GetFrom() == "")
	}
}

// metricFilesOfAdopted returns nil if the task's files are not read. Only their times tell which are its own.
func metricFilesOfAdopted(p *Processes, t *Task, x *Adopted) *metricfiles.Reader {
	spec := t.Spec
	c := execution{task: t, index: x.index, dir: x.dir, attemptDir: taskfile.AttemptDir(p.work, x.dir), ownDir: x.ownDir, socket: x.socket}
	c.followToStablePath()
	if sweep := sharding.SweepOf(spec); spec.GetMetric() != nil && sweep != nil && len(ownPathTemplates(spec)) > 0 {
		if space, err := sharding.NewSpace(sweep); err == nil {
			_ = decodeSweepPoint(space, &c, &c.parameters) // without them, fewer files count as its own
		}
	}
	if folders := metricFolders(p, &c, nil); len(folders) > 0 {
		return metricfiles.NewReader(spec.GetMetric().GetName(), folders...)
	}
	return nil
}

// metricFolders returns where the metric files of a process may be; none: its files are not read.
func metricFolders(p *Processes, c *execution, project *stage.Project) []*metricfiles.Folder {
	t, spec := c.task, c.task.Spec
	if spec.GetMetric().GetName() == "" || spec.GetMetric().GetPattern() != "" || spec.GetSpace().GetMap() != nil {
		return nil
	}
	if m := spec.GetMultiNode(); m != nil && c.index != uint64(m.GetMainNode())*sharding.RanksPerNode(m) {
		return nil
	}
	top := &outputfiles.Dir{Top: c.dir, Shared: true}
	if c.ownDir {
		top = &outputfiles.Dir{Top: c.attemptDir}
	}
	socket := c.socket
	job := t.job
	top.User = func() outputfiles.User { return userOfJob(p, job, top, socket) }
	main := &metricfiles.Folder{Path: top.Top, Visit: top.Visit, Starts: []string{"."}}
	named := ownPaths(c)
	if c.ownDir {
		main.Input = project.InputAt
		if dir := path.Join(sharding.StartSubdir(spec), spec.GetCheckpoint().GetDir()); dir != "." && strings.Contains("/"+dir, "/.") {
			main.Starts = append(main.Starts, dir) // the search skips hidden folders
		}
	} else {
		owner := &fileOwner{task: t, dir: c.dir, named: named, visit: c.workdirVisit, pids: map[int]bool{}}
		main.IsOwn = owner.isOwn
		main.Visit = func(read func(*os.Root)) {
			owner.noteProcesses()
			top.Visit(read)
		}
	}
	folders := []*metricfiles.Folder{main}
	if p.sandbox != nil || spec.GetContainer() != nil {
		return folders // other paths mean other files to the task
	}
	for _, name := range named {
		if !path.IsAbs(name) {
			name = filepath.Join(c.dir, name)
		}
		if !c.ownDir || !strings.HasPrefix(name, top.Top+"/") {
			parent := &outputfiles.Dir{Top: path.Dir(name), Shared: true, User: top.User}
			folders = append(folders, &metricfiles.Folder{Path: parent.Top, Visit: parent.Visit, Starts: []string{path.Base(name)}})
		}
	}
	return folders
}

// fileOwner tells the files of one task from those of others in a job's workdir.
type fileOwner struct {
	task  *Task
	dir   string
	named []string      // see ownPaths
	visit *workdirVisit // nil: it was adopted

	processes proctree.Table
	scannedAt time.Time
	pids      map[int]bool // of all its processes so far
}

// isAlone reports whether no other task is known to have used the directory during the attempt.
func (o *fileOwner) isAlone() bool {
	t := o.task
	hasSiblings := t.Spec.GetSweepPoint() != nil || t.Spec.GetMultiNode() == nil && sharesResultsJSON(t)
	return !hasSiblings && (o.visit == nil || !o.visit.hasMetOtherJob.Load())
}

func (o *fileOwner) noteProcesses() {
	pid := int(o.task.pid.Load())
	if pid == 0 || o.isAlone() || time.Since(o.scannedAt) < time.Second/2 {
		return
	}
	o.pids[pid], o.processes.Dir, o.scannedAt = true, "/proc", time.Now()
	for _, p := range o.processes.Scan([]int{pid}) {
		o.pids[p.PID] = true
	}
}

func (o *fileOwner) isOwn(name string) bool {
	if o.isAlone() || slices.ContainsFunc(o.named, func(named string) bool { return isAtNamedPath(o.dir, name, named) }) {
		return true
	}
	// TensorBoard's writers call a file events.out.tfevents.TIME.HOST.PID.NUMBER.
	host, _ := os.Hostname()
	_, rest, _ := strings.Cut(path.Base(name), "."+cmp.Or(host, "/")+".")
	number, _, _ := strings.Cut(rest, ".")
	pid, _ := strconv.Atoi(number)
	return o.pids[pid]
}
