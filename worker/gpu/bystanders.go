// SPDX-License-Identifier: Apache-2.0

package gpu

// bystanders tells the processes of others on one device from those of its tasks.
//
// That a process descends from no task proves nothing: a task may have started it through Docker, and in a container the
// driver's ids mean nothing. So a process is another's if it came while the device had no task, or if it is not among
// processes by which all tasks are known.
type bystanders struct {
	// cameAlone says by process id whether the device had no task when the process was first seen. earlier is that of the
	// previous sample.
	cameAlone, earlier map[int]bool
	// SM time in the current sample, in thousandths: of all processes, of those of others, and of those in doubt.
	allSM, othersSM, doubtfulSM uint64
	// How many processes the sample has apart from a desktop's, and how many of those are known to be of others.
	computing, othersComputing int
	// isUnmeasured: the driver does not tell the load of another's compute process.
	isUnmeasured bool
}

func (b *bystanders) beginSample() {
	reused := b.earlier
	if reused == nil {
		reused = map[int]bool{}
	}
	clear(reused)
	*b = bystanders{cameAlone: reused, earlier: b.cameAlone}
}

// addProcess reports whether the process is known to be another's.
func (b *bystanders) addProcess(p *Process, owner ownership, hasTasks bool) bool {
	cameAlone, isKnown := b.earlier[p.PID]
	cameAlone = cameAlone || (!isKnown && !hasTasks)
	b.cameAlone[p.PID] = cameAlone
	b.allSM += uint64(p.SMMilli)
	if p.Kind != GraphicsProcess || !cameAlone {
		b.computing++
	}
	switch {
	case owner == ownedByTask, p.Kind == MPSServer:
	case cameAlone:
		b.othersSM += uint64(p.SMMilli)
		if p.Kind == ComputeProcess {
			b.othersComputing++
			b.isUnmeasured = b.isUnmeasured || !p.HasSM
		}
		return true
	case owner == ownedByOther:
		b.doubtfulSM += uint64(p.SMMilli)
	}
	return false
}

// partOfTasks returns the fraction of the device's load that its tasks have caused. knowsAllTasks: each has a process there.
func (b *bystanders) partOfTasks(knowsAllTasks bool) float64 {
	ofOthers := b.othersSM
	if knowsAllTasks {
		ofOthers += b.doubtfulSM
	}
	switch {
	case ofOthers > 0:
		return float64(b.allSM-ofOthers) / float64(b.allSM)
	case b.othersComputing > 0 && b.othersComputing == b.computing:
		return 0 // the driver may have no sample of a busy process
	}
	return 1
}
