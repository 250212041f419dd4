// SPDX-License-Identifier: Apache-2.0

package sharesim

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"
	"time"
)

// The cluster. Tasks without GPUs stay off the nodes that have them.
const (
	cpuNodes    = 16
	gpuNodes    = 4
	cpusPerNode = 32
	gpusPerNode = 8
)

// resource is what a task competes for: GPUs if it has any, otherwise CPUs.
type resource int

const (
	cpus resource = iota
	gpus
	resources
)

var capacity = [resources]int{cpuNodes * cpusPerNode, gpuNodes * gpusPerNode}

// JobKind is one of the four kinds of job in the workload.
type JobKind int

// The kinds of job.
const (
	// Sweep is hundreds of tasks of minutes.
	Sweep JobKind = iota
	// Training is one or two tasks with GPUs, of hours.
	Training
	// Small is a few tasks of seconds, for which somebody waits at the terminal.
	Small
	// WholeNode is a few tasks that take all CPUs of a node for an hour.
	WholeNode
)

// Job is a job of the workload.
type Job struct {
	Kind JobKind
	// User counts from 0, the busiest first.
	User int
	// At is when it is submitted, since midnight of the first day.
	At time.Duration
	// CPUs and GPUs are those of each task.
	CPUs, GPUs int
	// Tasks has the duration of each.
	Tasks []time.Duration
}

// need is what each task takes of the resource that it competes for.
func (j *Job) need() (resource, int) {
	if j.GPUs > 0 {
		return gpus, j.GPUs
	}
	return cpus, j.CPUs
}

const day = 24 * time.Hour

// The parameters of the workload. They were chosen for the figures of the first-come order, see the package
// comment, and must not be changed to improve those of another.
const (
	// load is the work that is submitted, as a part of what the cluster could do in that time.
	load = 0.95
	// wholeNodePart is the part of the work without GPUs that is in tasks of a whole node.
	wholeNodePart = 0.1
	// byDay of the jobs come between dayBegins and dayEnds.
	byDay              = 0.8
	dayBegins, dayEnds = 9 * time.Hour, 17 * time.Hour
	// The n-th user submits large jobs in proportion to n^-userSkew.
	userSkew = 0.6
	// smallPerDay is for each user who submits small jobs; smallWithGPU of them ask for one.
	smallPerDay  = 8
	smallWithGPU = 0.1
	// severalGPUs is the part of the trainings whose tasks have two or four.
	severalGPUs = 0.1
	// The medians of a sweep's size and of the durations of tasks.
	sweepTasks   = 500.0
	sweepTask    = 10 * time.Minute
	trainingTask = 2 * time.Hour
)

// trains reports whether the user's large jobs are those with GPUs: one user in four.
func trains(user int) bool { return user%4 == 1 }

// submitsSmallJobs holds for two users in three.
func submitsSmallJobs(user int) bool { return user%3 != 1 }

// generator draws a workload.
type generator struct {
	rng   *rand.Rand
	days  int
	users int
	jobs  []*Job
}

// Workload returns the jobs of a run in the order of their submission.
func Workload(seed uint64, users, days int) []*Job {
	g := &generator{rng: rand.New(rand.NewPCG(seed, uint64(users))), days: days, users: users}
	hours := load * float64(days) * day.Hours()
	g.fill(hours*float64(capacity[cpus])*(1-wholeNodePart), g.sweep)
	g.fill(hours*float64(capacity[cpus])*wholeNodePart, g.wholeNode)
	g.fill(hours*float64(capacity[gpus]), g.training)
	for n := range users * days * smallPerDay {
		if !submitsSmallJobs(n % users) {
			continue
		}
		j := g.small(n % users)
		j.At = g.arrival()
		g.jobs = append(g.jobs, j)
	}
	slices.SortStableFunc(g.jobs, func(a, b *Job) int { return cmp.Compare(a.At, b.At) })
	return g.jobs
}

// fill adds jobs until they have the given CPU-hours or GPU-hours of work. The last one is cut short.
func (g *generator) fill(hours float64, draw func() *Job) {
	for hours > 0 {
		j := draw()
		j.User, j.At = g.user(j.GPUs > 0), g.arrival()
		_, need := j.need()
		for i, d := range j.Tasks {
			if hours -= d.Hours() * float64(need); hours <= 0 {
				j.Tasks = j.Tasks[:i+1]
				break
			}
		}
		g.jobs = append(g.jobs, j)
	}
}

// user draws who submits a large job, among those who train or those who do not. Two users
// both do everything.
func (g *generator) user(training bool) int {
	for {
		u := g.rng.IntN(g.users)
		if (g.users < 3 || trains(u) == training) && g.rng.Float64() < math.Pow(float64(u+1), -userSkew) {
			return u
		}
	}
}

func (g *generator) sweep() *Job {
	size := int(min(sweepTasks*g.logNormal(0.8), 10*sweepTasks))
	return &Job{Kind: Sweep, CPUs: g.pick(1, 2), Tasks: g.durations(max(size, 1), sweepTask, 0.7)}
}

func (g *generator) training() *Job {
	j := &Job{Kind: Training, CPUs: 4, GPUs: 1, Tasks: g.durations(1+g.rng.IntN(2), trainingTask, 0.8)}
	if g.rng.Float64() < severalGPUs {
		j.GPUs = g.pick(2, 4)
	}
	return j
}

func (g *generator) wholeNode() *Job {
	return &Job{Kind: WholeNode, CPUs: cpusPerNode, Tasks: g.durations(1+g.rng.IntN(4), time.Hour, 0)}
}

func (g *generator) small(user int) *Job {
	j := &Job{Kind: Small, User: user, CPUs: g.pick(1, 2), Tasks: g.durations(1+g.rng.IntN(4), 20*time.Second, 0.5)}
	if g.rng.Float64() < smallWithGPU {
		j.GPUs, j.Tasks = 1, j.Tasks[:1]
	}
	return j
}

// durations draws those of a job's tasks. Jobs differ from the median by the given sigma of the
// logarithm, and tasks from their job by a smaller one. No task takes more than a day.
func (g *generator) durations(tasks int, median time.Duration, sigma float64) []time.Duration {
	ofJob := float64(median) * g.logNormal(sigma)
	list := make([]time.Duration, tasks)
	for i := range list {
		list[i] = min(time.Duration(ofJob*g.logNormal(0.3)), day).Truncate(time.Millisecond) + time.Second
	}
	return list
}

// arrival draws the time of a submit.
func (g *generator) arrival() time.Duration {
	from, length := dayBegins, dayEnds-dayBegins
	if g.rng.Float64() >= byDay {
		from, length = dayEnds, day-length
	}
	at := (from + time.Duration(g.rng.Int64N(int64(length)))) % day
	return (time.Duration(g.rng.IntN(g.days))*day + at).Truncate(time.Millisecond)
}

func (g *generator) logNormal(sigma float64) float64 { return math.Exp(sigma * g.rng.NormFloat64()) }

func (g *generator) pick(of ...int) int { return of[g.rng.IntN(len(of))] }
