// SPDX-License-Identifier: Apache-2.0

package sitereader

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/volley-batch/volley/coordinator/internal/points"
	"github.com/volley-batch/volley/coordinator/internal/siteturns"
	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/data/rows"
	"github.com/volley-batch/volley/internal/sys/clock"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// maxTasks bounds the memory for a job's sites, and the time until its first task starts.
const maxTasks = 10_000_000

// Config configures a Reader.
type Config struct {
	Points *points.Cache
	Blobs  dataset.Blobs
	// Pace must not block.
	Pace func(limit, site string) siteturns.Pace
	Log  *slog.Logger
}

// Reader implements siteturns.Source. It is safe for concurrent use.
type Reader struct {
	cfg     Config
	running sync.WaitGroup

	mu sync.Mutex
	// stops has what ends each reading; nil: the reader is not bound, or closed.
	stops map[*crawl]context.CancelFunc
}

// Bind gives the reader what it needs, which in turn needs the engine. Call it before that runs.
func (r *Reader) Bind(c Config) {
	r.cfg = c
	r.stops = map[*crawl]context.CancelFunc{}
}

// Now implements siteturns.Source.
func (r *Reader) Now() time.Duration { return time.Duration(clock.Now()) }

// Open implements siteturns.Source.
func (r *Reader) Open(job uint64, spec *volleyv1.JobSpec) siteturns.Crawl {
	limit := dataset.CrawlLimitOf(spec)
	if limit == "" || !mayTakeTurns(spec) {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.stops == nil {
		return nil
	}
	c := &crawl{reader: r, limit: limit, columns: newColumnChooser(strings.Join(spec.GetCommand(), " ")), isRead: make(chan struct{})}
	ctx, stop := context.WithCancel(context.Background())
	r.stops[c] = stop
	r.running.Go(func() {
		defer c.Close()
		defer close(c.isRead)
		var err error
		c.table, err = c.readTable(ctx, job, spec)
		if err != nil && ctx.Err() == nil {
			r.cfg.Log.Warn("cannot read the sites of a crawl; its records run in their order", "job", job, "error", err)
		}
	})
	return c
}

func mayTakeTurns(spec *volleyv1.JobSpec) bool {
	m := spec.GetSpace().GetMap()
	isTable := m.GetData() != nil && m.GetData().GetUnits() == nil && m.GetFormat() != volleyv1.MapFormat_MAP_FORMAT_FILES
	return isTable && m.GetData().GetTasks() <= maxTasks && sharding.FuseTarget(spec) == 0
}

// Close returns when all goroutines have ended.
func (r *Reader) Close() {
	r.mu.Lock()
	for _, stop := range r.stops {
		stop()
	}
	r.stops = nil
	r.mu.Unlock()
	r.running.Wait()
}

// crawl implements siteturns.Crawl.
type crawl struct {
	reader *Reader
	limit  string
	// columns and table belong to the goroutine that reads, until isRead is closed.
	columns *columnChooser
	table   *siteturns.Table
	isRead  chan struct{}
}

func (c *crawl) readTable(ctx context.Context, job uint64, spec *volleyv1.JobSpec) (*siteturns.Table, error) {
	p, err := c.reader.cfg.Points.Get(job, spec)
	if err != nil {
		return nil, err
	}
	defer p.Close()
	if err := p.OpenData(ctx, c.reader.cfg.Blobs); err != nil {
		return nil, err
	}
	table := siteturns.NewTable()
	for task := range points.DataOf(spec).GetTasks() {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		point, err := p.Records.Point(p.FirstRecordOf(task))
		if err != nil {
			return nil, err
		}
		table.Append(c.columns.siteOfRecord(func(yield func(column, value string) bool) {
			for column, value := range point.All() {
				if !yield(column, value.String()) {
					return
				}
			}
		}))
	}
	return table, nil
}

func (c *crawl) Table() (table *siteturns.Table, isRead bool) {
	select {
	case <-c.isRead:
		return c.table, true
	default:
		return nil, false
	}
}

func (c *crawl) SiteOfAdded(record string) string {
	members, _ := rows.AppendMembers(nil, record) // a worker has checked it
	return c.columns.siteOfRecord(func(yield func(column, value string) bool) {
		for _, m := range members {
			if strings.HasPrefix(m.Value, `"`) && !yield(rows.Unquote(m.Key), rows.Unquote(m.Value)) {
				return
			}
		}
	})
}

func (c *crawl) Pace(site string) siteturns.Pace { return c.reader.cfg.Pace(c.limit, site) }

func (c *crawl) Close() {
	c.reader.mu.Lock()
	defer c.reader.mu.Unlock()
	if stop := c.reader.stops[c]; stop != nil {
		stop()
		delete(c.reader.stops, c)
	}
}
