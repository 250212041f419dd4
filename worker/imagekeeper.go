// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"time"

	"github.com/volley-batch/volley/worker/executor"
)

// imageLinger is how long a job keeps its image after its last task here. The coordinator forgets a job
// only days after its end, and until the image is released its space cannot go to another.
const imageLinger = 2 * time.Second

// imageKeeper holds the image of each job while the job has tasks on this node. Its methods are called under
// the state lock, except those that take it.
type imageKeeper struct {
	sched *scheduler
}

// hold starts to get the image of j, unless it has none, has it, or is getting it. A job whose image could
// not be had tries again.
func (k imageKeeper) hold(j *job) {
	if j.Spec.GetContainer() == nil || k.sched.procs == nil || k.sched.cfg.InPod || j.awaitsImage || j.image != nil && !j.image.Failed() {
		return
	}
	j.image, j.awaitsImage = nil, true
	k.sched.procs.LoadImage(j.Job, func(im *executor.Image) { k.imageLoaded(j, im) })
}

// imageLoaded lets the tasks of j start. It takes the lock.
func (k imageKeeper) imageLoaded(j *job, im *executor.Image) {
	sc := k.sched
	sc.mu.Lock()
	defer sc.mu.Unlock()
	j.image, j.awaitsImage = im, false
	sc.startTasks()
	sc.mu.notify() // an adopted task may wait for it
	time.AfterFunc(imageLinger, func() { k.releaseIfUnused(j, im) })
}

// releaseIfUnused releases im, or looks again later. It takes the lock.
func (k imageKeeper) releaseIfUnused(j *job, im *executor.Image) {
	sc := k.sched
	sc.mu.Lock()
	if j.image != im || sc.closing {
		sc.mu.Unlock()
		return
	}
	for l := range sc.core.allLeases {
		if l.job == j && (l.Running() > 0 || l.Unstarted() > 0) {
			sc.mu.Unlock()
			time.AfterFunc(imageLinger, func() { k.releaseIfUnused(j, im) })
			return
		}
	}
	j.image = nil
	sc.programs.dismissJob(j.Number)
	sc.mu.Unlock()
	im.Release() // the store calls back
}
