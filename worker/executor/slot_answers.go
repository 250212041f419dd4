// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"math/rand/v2"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
	"github.com/volley-batch/volley/worker/internal/answers"
	"github.com/volley-batch/volley/worker/warm"
)

// newHandout describes one try at some records of a task.
func newHandout(tasks sharding.Run, numRecords uint64, offsets sharding.Run, id uint64) *volleyv1.Handout {
	if tasks.Count == 1 && numRecords > 1 {
		return &volleyv1.Handout{Shard: new(tasks.First), First: offsets.First, Count: offsets.Count, Id: id}
	}
	return &volleyv1.Handout{First: tasks.First + offsets.First, Count: offsets.Count, Id: id}
}

// describeProgram describes a process that has all its records from its start.
func describeProgram(c *execution) answers.Program {
	id := rand.Uint64()
	handouts := []*volleyv1.Handout{{First: c.index, Count: c.count, Id: id}}
	mayRepeat := c.task.Count > 1
	if m := c.mapTask; m != nil {
		handouts = m.handoutsOf(m.offsets, id)
		mayRepeat = m.tracker.Len() > 1
	}
	return newProgram(c.task.Spec, mayRepeat, func() []*volleyv1.Handout { return handouts })
}

func describeWarmProgram(spec *volleyv1.JobSpec, session *warm.Session) answers.Program {
	firstID := rand.Uint64()
	return newProgram(spec, true, func() []*volleyv1.Handout { return handoutsOfHeld(session.ListHeld(), firstID) })
}

func handoutsOfHeld(list []warm.Held, firstID uint64) (handouts []*volleyv1.Handout) {
	for _, held := range list {
		if records, ok := held.Records.(*warmRecords); ok {
			handouts = append(handouts, newHandout(records.tasks, records.Len(), held.Offsets, firstID+held.Try))
		}
	}
	return handouts
}

// sparesHalves reports whether good records may fail with a bad one rather than pay twice. Jobs from before the key
// `proxy` count on the halves, and get a warning.
func sparesHalves(spec *volleyv1.JobSpec) bool { return len(spec.GetProxy()) > 0 }

func newProgram(spec *volleyv1.JobSpec, mayRepeat bool, handouts func() []*volleyv1.Handout) answers.Program {
	program := answers.Program{Handouts: handouts, MayRepeat: mayRepeat, Patience: Grace(spec)}
	if spec.GetCheckpoint() != nil { // its machine may be about to go
		program.Patience /= 2
	}
	return program
}
