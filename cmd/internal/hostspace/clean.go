// SPDX-License-Identifier: Apache-2.0

package hostspace

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/job/visit"
	"github.com/volley-batch/volley/internal/sys/clock"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

const (
	// surveyPatience bounds the wait for all hosts together. Nothing is measured.
	surveyPatience = time.Minute
	// stripPatience bounds the removal of all copies of the project.
	stripPatience = 10 * time.Minute
	// exitPatience is how long the processes of a coordinator that has just ended get to follow it.
	exitPatience = 5 * time.Second
	exitPause    = 250 * time.Millisecond
)

// Cleaner removes a project from hosts. Its state must be on this machine, and its jobs must have ended.
type Cleaner struct {
	Project Project
	// DiscardsLeftFiles also removes the files that tasks have left, of which there is no copy.
	DiscardsLeftFiles bool
	IsDryRun          bool
}

// Outcome is what has become of a host.
type Outcome struct {
	Host Host
	// Err says why the host was not cleaned, or only in part.
	Err     error
	Removed []Item
	// Reasons say why something stays. Without any, the host has nothing of Volley's.
	Reasons []string
}

// Clean returns an outcome for each host. If it refuses, it has removed nothing.
func (c Cleaner) Clean(ctx context.Context, hosts []Host) ([]Outcome, error) {
	surveys := c.surveyHosts(ctx, hosts...)
	if !c.IsDryRun && !c.DiscardsLeftFiles && !slices.ContainsFunc(surveys, isUsedByProject) {
		c.stripDeadWorkers(ctx, surveys)
	}
	var refusals error
	for _, s := range surveys {
		refusals = errors.Join(refusals, c.checkMayClean(s))
	}
	if refusals != nil {
		return nil, &client.Error{Kind: client.Refused, Msg: refusals.Error() + c.describeWhatElseForceDeletes(surveys)}
	}
	// Hosts may share a home. So they take turns, and the project leaves all of them before anything shared goes.
	outcomes := make([]Outcome, len(hosts))
	gone := map[string]bool{} // the paths of notes
	for i, s := range surveys {
		own := slices.DeleteFunc(slices.Clone(s.Items), func(item Item) bool { return !goesWithProject(item) })
		outcomes[i] = Outcome{Host: s.Host, Err: s.Err}
		c.removeItems(ctx, &outcomes[i], own)
		for _, item := range own {
			gone[item.Path] = item.Kind == kindNote
		}
	}
	for i, s := range surveys {
		if outcomes[i].Err == nil {
			s = c.surveyWhenQuiet(ctx, s.Host)
			s.Items = slices.DeleteFunc(s.Items, func(item Item) bool { return c.IsDryRun && (goesWithProject(item) || gone[item.Path]) })
			s.Items = addItemsOfGoneNotes(s.Items, surveys[i].Items)
			c.removeUnused(ctx, &outcomes[i], s)
		}
	}
	return outcomes, ctx.Err()
}

func (c Cleaner) surveyHosts(ctx context.Context, hosts ...Host) []Survey {
	ctx, cancel := WithPatience(ctx, surveyPatience)
	defer cancel()
	return surveyHosts(ctx, hosts, c.Project, "with_sizes=; survey_host")
}

// stripDeadWorkers removes the copies of the project that killed workers have left, and updates the surveys. Only a
// volley on the host can tell them from a task's own files. Without one they stay, and count as those.
func (c Cleaner) stripDeadWorkers(ctx context.Context, surveys []Survey) {
	ctx, cancel := WithPatience(ctx, stripPatience)
	defer cancel()
	for i, s := range surveys {
		if script := scriptToStrip(s.Items); script != "" {
			_, _ = s.Host.RunScript(ctx, script) // the survey tells what has come of it
			surveys[i] = c.surveyHosts(ctx, s.Host)[0]
		}
	}
}

// surveyWhenQuiet gives processes that can be of no other project some time to end.
func (c Cleaner) surveyWhenQuiet(ctx context.Context, h Host) Survey {
	for deadline := time.Now().Add(exitPatience); ; {
		s := c.surveyHosts(ctx, h)[0]
		hasOthers := slices.ContainsFunc(s.Items, func(item Item) bool { return item.Owner == OtherProject })
		if len(s.poolProcesses) == 0 || hasOthers || time.Now().After(deadline) {
			return s
		}
		_ = clock.Sleep(ctx, exitPause) // the next survey fails too
	}
}

func (c Cleaner) checkMayClean(s Survey) error {
	var left []string
	for _, item := range s.Items {
		switch {
		case item.Owner != ThisProject:
		case item.Kind == kindState && item.status == statusLive:
			return fmt.Errorf("%s has jobs and results of this project, or of a copy of it, that exist only there: `volley attach %[1]s %s` reaches them, and `volley recall` fetches them",
				s.Host.Name, sharding.ShellQuote(render.Clean(path.Base(item.Path))))
		case item.Kind == kindWorker && item.status == statusLive:
			return fmt.Errorf("a worker of this project still runs on %s, in %s: repeat the command when it has ended", s.Host.Name, render.Clean(item.Path))
		case item.status == statusLeft && !c.DiscardsLeftFiles:
			left = append(left, item.Path)
		}
	}
	if len(left) == 0 {
		return nil
	}
	where := render.FirstNames(left)
	if c.IsDryRun && slices.ContainsFunc(s.Items, isDeadWorkerWithFiles) {
		where += " (a dry run also counts a killed worker's copy of the project)"
	}
	return fmt.Errorf("tasks have left files on %s, in %s: if you have fetched them, add --force, which deletes them\n"+
		"`volley get JOB --left` fetches those of each task's last attempt; for interrupted attempts, copy work/ from each such folder with `scp -r`",
		s.Host.Name, where)
}

// describeWhatElseForceDeletes returns lines for a refusal that advises --force, since that flag reaches further.
func (c Cleaner) describeWhatElseForceDeletes(surveys []Survey) string {
	var lines strings.Builder
	advisesForce := false
	for _, s := range surveys {
		if s.Err != nil {
			fmt.Fprintf(&lines, "\n%s has not answered, and may have such files too: with --force, name only the other hosts", s.Host.Name)
		}
		for _, item := range s.Items {
			switch {
			case item.status != statusLeft:
			case item.Owner == ThisProject:
				advisesForce = !c.DiscardsLeftFiles
			case item.Owner == Shared:
				fmt.Fprintf(&lines, "\n--force may also delete %s on %s, which tasks of an earlier release have left", render.Clean(item.Path), s.Host.Name)
			}
		}
	}
	if !advisesForce {
		return ""
	}
	return lines.String()
}

func (c Cleaner) removeUnused(ctx context.Context, o *Outcome, s Survey) {
	var unused []Item
	for _, item := range s.Items {
		if reason := c.findReasonToKeep(item, s); reason == "" {
			unused = append(unused, item)
		} else if !slices.Contains(o.Reasons, reason) {
			o.Reasons = append(o.Reasons, reason)
		}
	}
	o.Err = s.Err
	c.removeItems(ctx, o, unused)
}

// findReasonToKeep decides on what is still there when the project's own items have gone. It is empty for one that may go.
func (c Cleaner) findReasonToKeep(item Item, s Survey) string {
	switch {
	case item.status == statusForeign:
		return render.Clean(item.Path) + " cannot be read, or has files that Volley has not made"
	case item.Kind == kindLocks, item.Kind == kindTemporary:
		return describeProcesses(s.processes) // they have no value without a process on this machine
	case item.Kind == kindDigests && len(s.processes) > 0:
		return describeProcesses(s.processes)
	}
	if user := findOtherUser(s); user != "" {
		return user
	}
	switch {
	case item.Owner != Shared:
		return "tasks of another project have left files"
	case item.status == statusLeft && !c.DiscardsLeftFiles:
		return "tasks of an earlier release have left files, which may be another project's, and which --force deletes"
	}
	return ""
}

func (c Cleaner) removeItems(ctx context.Context, o *Outcome, items []Item) {
	if o.Err != nil || len(items) == 0 {
		return
	}
	var others, notes string // a note goes last, since it leads to the others after a cut
	for _, item := range items {
		if line := "remove_item " + sharding.ShellQuote(item.Path) + "\n"; item.Kind == kindNote {
			notes += line
		} else {
			others += line
		}
	}
	if !c.IsDryRun {
		_, o.Err = o.Host.RunScript(ctx, surveyFunctions+others+notes+"remove_empty_folders")
	}
	if o.Err == nil {
		o.Removed = append(o.Removed, items...)
	}
}

func isUsedByProject(s Survey) bool {
	return slices.ContainsFunc(s.Items, func(item Item) bool {
		return item.Owner == ThisProject && item.status == statusLive && item.Kind != kindCache
	})
}

func isDeadWorkerWithFiles(item Item) bool {
	return item.Kind == kindWorker && item.Owner == ThisProject && item.status == statusLeft
}

// scriptToStrip asks each program, since their versions are not known. An earlier release sends the files of no task.
func scriptToStrip(items []Item) (script string) {
	for _, worker := range items {
		for _, program := range items {
			if isDeadWorkerWithFiles(worker) && program.Kind == kindProgram {
				request := visit.Request{DataDir: worker.Path, StripsProject: true, Files: &volleyv1.LeftFilesQuery{}}
				script += fmt.Sprintf("%s %s %s >/dev/null\n", sharding.ShellQuote(program.Path+"/volley"), visit.Command, request.Encode())
			}
		}
	}
	return script
}

func goesWithProject(item Item) bool {
	return item.Owner == ThisProject && (item.status == "" || item.status == statusLeft)
}

// addItemsOfGoneNotes adds the shared items in places that only the project's own notes have named, and the
// foreign ones, so that the user hears of them.
func addItemsOfGoneNotes(now, before []Item) []Item {
	for _, item := range before {
		isListed := slices.ContainsFunc(now, func(other Item) bool { return other.Path == item.Path })
		if (item.Owner == Shared || item.status == statusForeign) && !isListed {
			now = append(now, item)
		}
	}
	return now
}

// findOtherUser says who still needs the program and the cache of a host, or is empty.
func findOtherUser(s Survey) string {
	for _, item := range s.Items {
		switch where := render.Clean(item.Path); {
		case item.Kind == kindState:
			return "another project has its state in " + where
		case item.Kind == kindNote && item.Owner == OtherProject:
			return "another project has used it within 30 days, as noted in " + where
		case item.Kind == kindNote && item.Owner == ThisProject:
			return "this project is still on a host with the same home, as noted in " + where
		case item.status == statusLive:
			return "a worker uses " + where
		}
	}
	return describeProcesses(s.poolProcesses)
}

func describeProcesses(ids []string) string {
	if len(ids) == 0 {
		return ""
	}
	return "volley still runs there, as process " + render.FirstNames(ids)
}
