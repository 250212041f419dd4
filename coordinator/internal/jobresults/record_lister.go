// SPDX-License-Identifier: Apache-2.0

package jobresults

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"slices"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/internal/points"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/data/rows"
	"github.com/volley-batch/volley/internal/text"
	"github.com/volley-batch/volley/internal/text/why"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// maxPreselected is the largest limit for which the best records are found
// first, so that only their fields are read.
const maxPreselected = 1 << 16

const succeeded = volleyv1.JobState_JOB_STATE_SUCCEEDED

// errListed ends a list that has reached its limit.
var errListed = errors.New("the limit is reached")

// recordLister lists the records of a map with their rows, for one call of
// ListResults. It holds a few bits for each record, and 4 bytes for those of
// shards that are not in order. Rows are sorted in a temporary file.
type recordLister struct {
	engine  request.Engine
	outputs *OutputStore
	req     *volleyv1.ListResultsRequest
	job     uint64
	// points has the data set open.
	points *points.Points

	states *RecordStates
	// positions maps records to their positions in the layout.
	positions sharding.Renumbering
	// order gives the records their indexes. Until it is sent, a Child has the record's number instead.
	order dataset.SourceOrder
	// entries has the rows and errors of the listed records, by their indexes.
	entries *rows.Sorter
	merger  rowMerger
}

// ListRecords answers a ListResults that asks for the records of a map. p must have the data set open.
func ListRecords(outputs *OutputStore, job uint64, p *points.Points, req *volleyv1.ListResultsRequest, stream grpc.ServerStreamingServer[volleyv1.ListResultsResponse]) error {
	l := &recordLister{engine: outputs.engine, outputs: outputs, req: req, job: job, points: p}
	return l.list(stream)
}

// list sends the records.
func (l *recordLister) list(stream grpc.ServerStreamingServer[volleyv1.ListResultsResponse]) error {
	ctx, byMetric := stream.Context(), l.req.GetOrder() == volleyv1.ResultOrder_RESULT_ORDER_METRIC
	if byMetric && l.points.Spec.GetMetric().GetName() == "" {
		return NoMetric(l.job)
	}
	wanted, err := l.readStates(ctx, byMetric)
	if err != nil || wanted.Len() == 0 {
		return err
	}
	l.entries = rows.NewSorter(rows.SorterMemory)
	defer l.entries.Close()
	if err := l.readRows(ctx, wanted); err != nil {
		return fmt.Errorf("read the rows of job %d: %w", l.job, err)
	}
	left, ranked := cmp.Or(l.req.GetLimit(), math.MaxUint64), uint64(0)
	send := func(batch []*volleyv1.Child) error {
		batch = batch[:min(uint64(len(batch)), left)]
		err := SendRows(stream, l.withIndexes(batch), ranked)
		if left, ranked = left-uint64(len(batch)), 0; err == nil && left == 0 {
			return errListed
		}
		return err
	}
	if byMetric {
		err = l.eachByMetric(ctx, wanted, &ranked, send)
	} else {
		err = l.eachBatch(ctx, wanted, func(batch []*volleyv1.Child) error {
			batch = batch[:min(uint64(len(batch)), left)]
			if err := l.addFields(batch); err != nil {
				return err
			}
			return send(batch)
		})
	}
	if errors.Is(err, errListed) {
		return nil
	}
	return err
}

// withIndexes changes the records of a batch for sending, and returns it.
func (l *recordLister) withIndexes(batch []*volleyv1.Child) []*volleyv1.Child {
	for _, c := range batch {
		c.Index = l.order.IndexOf(c.GetIndex())
	}
	return batch
}

// addEntry adds that of a wanted record.
func (l *recordLister) addEntry(e rows.Entry) error {
	e.Record = l.order.IndexOf(e.Record)
	return l.entries.Add(e)
}

// readStates reads what has become of the records, and returns those that may
// be in the requested states.
func (l *recordLister) readStates(ctx context.Context, byMetric bool) (wanted *sharding.Bitmap, err error) {
	j := &Progress{ID: l.job, Spec: l.points.Spec}
	if err := ViewEarlierJob(ctx, l.engine, l.job, func(job *state.Job) {
		j.Size, j.Blocks = job.Size, job.Blocks()
		ExtendPoints(l.points, job)
	}); err != nil {
		return nil, err
	}
	layout := l.points.Set.Layout()
	l.order, err = dataset.ReadSourceOrder(ctx, l.points.Set)
	if err != nil {
		return nil, err
	}
	if l.states, err = ReadRecordStates(ctx, l.engine, j, layout, false); err != nil {
		return nil, err
	}
	wanted = sharding.NewBitmap(layout.Records())
	onlyDone := byMetric || slices.Equal(l.req.GetStates(), []volleyv1.JobState{succeeded})
	switch {
	case onlyDone:
	case l.req.GetOnlyRecordErrors():
		wanted.Union(l.states.Failed)
	default:
		wanted = l.states.Done.Complement()
	}
	if l.wantsState(succeeded) && !l.req.GetOnlyRecordErrors() {
		wanted.Union(l.states.Done)
	}
	if !byMetric {
		l.narrowToPage(wanted, layout.Records())
	}
	l.findPositions()
	return wanted, nil
}

// narrowToPage drops records that first_index and limit leave out, so that their rows are not sorted.
func (l *recordLister) narrowToPage(wanted *sharding.Bitmap, records uint64) {
	first, limit := min(l.req.GetFirstIndex(), records), l.req.GetLimit()
	leftOut := l.order.RecordsAt(sharding.Run{Count: first})
	if len(l.req.GetStates()) == 0 && !l.req.GetOnlyRecordErrors() && limit > 0 && limit < records-first {
		leftOut = append(leftOut, l.order.RecordsAt(sharding.Run{First: first + limit, Count: records - first - limit})...)
	}
	for _, run := range leftOut {
		wanted.Remove(run)
	}
}

func (l *recordLister) findPositions() {
	layout, at := l.points.Set.Layout(), uint64(0)
	for r := range layout.RecordsAt(sharding.Run{Count: layout.Records()}) {
		l.positions.Add(sharding.Move{From: r.First, To: at, Count: r.Count})
		at += r.Count
	}
}

func (l *recordLister) wantsState(s volleyv1.JobState) bool {
	return len(l.req.GetStates()) == 0 || slices.Contains(l.req.GetStates(), s)
}

// readRows sorts the entries of the wanted records.
func (l *recordLister) readRows(ctx context.Context, wanted *sharding.Bitmap) error {
	records := l.points.Set.Records()
	add := func(e rows.Entry) error {
		if e.Record >= records || !wanted.Contains(e.Record) {
			return nil
		}
		return l.addEntry(e)
	}
	// Earlier jobs have given only records that are done.
	if Intersection(wanted, l.states.Done).Len() > 0 {
		if err := EachReusedRow(ctx, l.outputs.Blobs, l.states.Earlier, records, add); err != nil {
			return err
		}
	}
	return EachRow(ctx, l.outputs.Blobs, l.states.Chunks, add)
}

// eachBatch calls f with batches of the wanted records that are in the requested
// states, in order. They have no fields yet.
func (l *recordLister) eachBatch(ctx context.Context, wanted *sharding.Bitmap, f func([]*volleyv1.Child) error) error {
	next, stop := iter.Pull2(l.entries.Sorted())
	defer stop()
	entry, err, more := next()
	var batch []*volleyv1.Child
	size := 0
	flush := func() error {
		if err := l.addTasks(ctx, batch); err != nil {
			return err
		}
		all := slices.DeleteFunc(batch, func(c *volleyv1.Child) bool { return !l.wantsState(c.GetState()) })
		batch, size = nil, 0
		return cmp.Or(f(all), ctx.Err())
	}
	for run := range l.order.SortRuns(wanted) {
		firstIndex := l.order.IndexOf(run.First)
		for record := run.First; record < run.End(); record++ {
			index := firstIndex + record - run.First
			c := &volleyv1.Child{Index: record}
			if l.states.Done.Contains(record) {
				c.State = succeeded
			} else if l.states.Failed.Contains(record) {
				c.State = volleyv1.JobState_JOB_STATE_FAILED
			}
			for ; more && err == nil && entry.Record <= index; entry, err, more = next() {
				switch { // the last entry counts
				case entry.Record < index:
				case c.State == succeeded && !entry.Failed:
					setRow(c, entry.Text)
				case c.State == volleyv1.JobState_JOB_STATE_FAILED && entry.Failed:
					c.StatusReason = text.Valid(string(entry.Text))
				}
			}
			if err != nil {
				return fmt.Errorf("read the rows of job %d: %w", l.job, err)
			}
			batch, size = append(batch, c), size+len(c.GetOutput())+len(c.GetFiles())*listedFileBytes+len(c.GetStatusReason())
			if len(batch) == RowBatch || size >= RowBytes {
				if err := flush(); err != nil {
					return err
				}
			}
		}
	}
	return flush()
}

// addTasks adds what the tasks of the records say: the state of those that have
// not ended, and all of a task that is one record.
func (l *recordLister) addTasks(ctx context.Context, batch []*volleyv1.Child) error {
	single := !dataset.HasShards(l.points.Spec.GetSpace().GetMap())
	if !single && !slices.ContainsFunc(batch, func(c *volleyv1.Child) bool { return c.GetState() != succeeded }) {
		return nil
	}
	var stored StoredOutputs
	tasks := make([]*volleyv1.Child, len(batch))
	if err := request.ViewJobByNumber(ctx, l.engine, l.job, func(st *state.State, j *state.Job) {
		var task *volleyv1.Child
		for n, c := range batch {
			if !single && c.GetState() == succeeded {
				continue
			}
			position, _ := l.positions.At(c.GetIndex())
			if index := l.points.Set.Layout().TaskAt(position); task == nil || task.GetIndex() != index {
				if task = st.Task(j, index); single {
					stored.Add(j, task)
				}
			}
			tasks[n] = task
		}
	}); err != nil {
		return err
	}
	if err := l.outputs.fillAndCheck(ctx, stored); err != nil && l.req.GetFollow() { // else the attempt says it
		return err
	}
	for n, c := range batch {
		task := tasks[n]
		if task == nil {
			continue
		}
		if c.State == volleyv1.JobState_JOB_STATE_UNSPECIFIED {
			if c.State = task.GetState(); c.State == succeeded { // since the rows were read
				c.State = volleyv1.JobState_JOB_STATE_RUNNING
			}
		}
		if c.State == volleyv1.JobState_JOB_STATE_FAILED {
			c.RecordTask, c.StatusReason = new(task.GetIndex()), cmp.Or(c.GetStatusReason(), taskError(task))
		}
		if single {
			c.Attempts, c.ReusedFrom, c.ReusedIndex = task.GetAttempts(), task.GetReusedFrom(), task.ReusedIndex
			c.Output = l.merger.merge(c.GetOutput(), task.GetOutput())
		}
	}
	return nil
}

// taskError says why a task failed.
func taskError(task *volleyv1.Child) string {
	if n := len(task.GetAttempts()); n > 0 {
		if a := task.GetAttempts()[n-1]; a.GetReason() != "" || a.GetStatusReason() != "" {
			return why.Full(a.ExitCode, a.GetReason(), a.GetStatusReason())
		}
	}
	return why.Plain(task.GetStatusReason())
}

// addFields adds the fields of the records, and their metric.
func (l *recordLister) addFields(batch []*volleyv1.Child) (err error) {
	var fields []byte
	hasParts := l.points.Spec.GetResults().GetWrittenByTasks()
	for _, c := range batch {
		if l.req.GetOnlyOutputs() && c.GetState() != volleyv1.JobState_JOB_STATE_FAILED {
			continue
		}
		if fields, err = l.points.Records.AppendJSON(fields[:0], c.GetIndex()); err != nil {
			if hasParts { // the table outlives its source
				continue
			}
			// Without the file's size and time: whoever knows them can have the coordinator read it.
			cause, _, _ := strings.Cut(err.Error(), " since it was listed for this job")
			return status.Errorf(codes.FailedPrecondition,
				"the fields of the records of job %d cannot be read: %s; the rows are kept, and a new run over the present data lists those of unchanged records", l.job, cause)
		}
		if v, ok := l.metricOfRecord(c); ok {
			c.Metric = &v
		}
		c.Params, c.ParamTypes = text.Valid(string(fields)), l.points.Records.FieldTypes(c.GetIndex())
		l.points.SetDestinations(request.FormatID(l.job), c)
		if hasParts {
			c.Params = withoutLargeFields(c.GetParams())
		}
		if c.GetState() == volleyv1.JobState_JOB_STATE_FAILED {
			c.RecordName = new(text.Valid(l.points.Records.Describe(c.GetIndex())))
		}
	}
	return nil
}

// metricOfRecord returns the value of the job's metric in the output of a record.
func (l *recordLister) metricOfRecord(c *volleyv1.Child) (float64, bool) {
	name := l.points.Spec.GetMetric().GetName()
	if name == "" || c.GetOutput() == "" || c.GetState() != succeeded {
		return 0, false
	}
	v := MetricOf([]byte(c.GetOutput()), name)
	return v, !math.IsNaN(v)
}

// eachByMetric calls f with batches of the records that have a value of the
// metric, the best first. It sets ranked to their number before.
func (l *recordLister) eachByMetric(ctx context.Context, wanted *sharding.Bitmap, ranked *uint64, f func([]*volleyv1.Child) error) (err error) {
	if limit := l.req.GetLimit(); limit > 0 && limit <= maxPreselected {
		if wanted, *ranked, err = l.selectBest(ctx, wanted, int(limit)); err != nil {
			return err
		}
	}
	byRank, valued := rows.NewSorter(rows.SorterMemory), uint64(0)
	defer byRank.Close()
	if err := l.eachBatch(ctx, wanted, func(batch []*volleyv1.Child) error {
		if err := l.addFields(batch); err != nil {
			return err
		}
		for _, c := range batch {
			if c.Metric == nil {
				continue
			}
			valued++
			b, err := proto.Marshal(c)
			if err == nil {
				err = byRank.Add(rows.Entry{Record: l.sortKeyOf(c.GetMetric()), Text: b})
			}
			if err != nil {
				return err
			}
		}
		return nil
	}); err != nil {
		return err
	}
	*ranked = max(*ranked, valued)
	var batch []*volleyv1.Child
	size := 0
	for e, err := range byRank.Sorted() {
		c := &volleyv1.Child{}
		if err := cmp.Or(err, proto.Unmarshal(e.Text, c)); err != nil {
			return err
		}
		if batch, size = append(batch, c), size+len(e.Text); len(batch) == RowBatch || size >= RowBytes {
			if err := f(batch); err != nil {
				return err
			}
			batch, size = nil, 0
		}
	}
	return f(batch)
}

// selectBest returns the limit best of the wanted records, and how many have a value.
func (l *recordLister) selectBest(ctx context.Context, wanted *sharding.Bitmap, limit int) (_ *sharding.Bitmap, valued uint64, err error) {
	var list [][2]uint64 // rank and record
	cut := func() {
		slices.SortFunc(list, func(a, b [2]uint64) int { return slices.Compare(a[:], b[:]) })
		list = list[:min(len(list), limit)]
	}
	err = l.eachBatch(ctx, wanted, func(batch []*volleyv1.Child) error {
		for _, c := range batch {
			if v, ok := l.metricOfRecord(c); ok {
				list, valued = append(list, [2]uint64{l.sortKeyOf(v), c.GetIndex()}), valued+1
			}
		}
		if len(list) > 2*limit {
			cut()
		}
		return nil
	})
	cut()
	best := sharding.NewBitmap(l.points.Set.Records())
	for _, b := range list {
		best.Add(sharding.Run{First: b[1], Count: 1})
	}
	return best, valued, err
}

// sortKeyOf returns a number that is the smaller the better a value is.
func (l *recordLister) sortKeyOf(v float64) uint64 {
	if l.points.Spec.GetMetric().GetGoal() == volleyv1.Goal_GOAL_MAX {
		v = -v
	}
	if v < 0 {
		return ^math.Float64bits(v)
	}
	return math.Float64bits(v) | 1<<63 // -0 is 0
}
