// SPDX-License-Identifier: Apache-2.0

package launch

import (
	"context"
	"fmt"
	"time"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/job/bill"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Forecast is what is known of a run's bill before it starts.
type Forecast struct {
	// Bill is nil if nothing is known.
	Bill *volleyv1.Bill
	// Basis says where Bill comes from, as in "by the bill of job 4".
	Basis string
	// Notes say which budgets and rates it exceeds.
	Notes []string
}

// maxSampledJobs is how many earlier jobs of a name are searched for one with a bill. The last ones may have reused everything.
const maxSampledJobs = 20

// ForecastBill prefers what an earlier job has really used to the costs that spec states.
func ForecastBill(ctx context.Context, c *client.Client, spec *volleyv1.JobSpec, plan *Plan) (Forecast, error) {
	tasks, units := workToRun(spec, plan)
	if units == 0 || spec.GetDeferred() != nil {
		return Forecast{}, nil
	}
	sample, err := findBilledJob(ctx, c, spec.GetName())
	if err != nil {
		return Forecast{}, err
	}
	byLimit, basis := forecastByLimit(spec, sample, tasks, units)
	total := bill.Total(byLimit)
	if bill.Requests(total) == 0 {
		return Forecast{}, nil
	}
	limits, err := c.Limits(ctx)
	f := Forecast{Bill: total, Basis: basis}
	if total.GetCostNanos() > 0 && total.GetRequests() > 0 { // only an earlier job has sent requests
		f.Basis += ", at that job's prices"
	}
	for _, l := range limits {
		if name := l.GetLimit().GetName(); l.GetLimit().GetKeepAnswers() != nil && bill.Under(byLimit, name).GetRequests() > 0 {
			f.Basis += "; any answers that the limit " + name + " has kept lower that"
		}
		f.Notes = append(f.Notes, exceededRates(l.GetLimit(), bill.Under(byLimit, l.GetLimit().GetName()))...)
	}
	if bill.ExceedsBudget(total, spec.GetBudget()) {
		f.Notes = append(f.Notes, "the run would stop at its budget of "+bill.BudgetText(spec.GetBudget()))
	}
	return f, err
}

// workToRun counts the tasks that are not reused, and their units: the records of a map, or else those tasks.
func workToRun(spec *volleyv1.JobSpec, plan *Plan) (tasks, units uint64) {
	all := plan.Total
	if plan.Details != nil {
		all = plan.Details.GetTotal()
	}
	tasks = all - plan.Details.GetReused()
	records := spec.GetSpace().GetMap().GetData().GetRecords()
	switch {
	case plan.CountsRecords:
		return tasks, plan.Total - plan.Reused
	case records > 0 && all > 0:
		return tasks, uint64(float64(records) * float64(tasks) / float64(all))
	}
	return tasks, tasks
}

// findBilledJob returns the newest job of a name that has finished work under a limit and measured its cost, or nil.
func findBilledJob(ctx context.Context, c *client.Client, name string) (*volleyv1.Job, error) {
	seen := 0
	for j, err := range c.List(ctx, &volleyv1.ListJobsRequest{Name: name, PageSize: maxSampledJobs}) {
		if err != nil {
			return nil, err
		}
		used := j.GetBill().GetTotal()
		if tried, _ := bill.CountWork(j); tried > 0 && bill.Requests(used) > 0 && bill.IsMeasured(used) {
			return j, nil
		}
		seen++
		if seen == maxSampledJobs {
			break
		}
	}
	return nil, nil
}

// forecastByLimit takes a sample that may be nil.
func forecastByLimit(spec *volleyv1.JobSpec, sample *volleyv1.Job, tasks, units uint64) (byLimit []*volleyv1.LimitBill, basis string) {
	if sample.GetFlow() { // the sizes of its steps are not known before they start
		return sample.GetBill().GetLimits(), "if its steps have as much to do as in job " + sample.GetId()
	}
	used := sample.GetBill().GetTotal()
	onlyStarts := used.GetRequests() == 0 && used.GetPermits() <= sample.GetFinishedAttempts()*uint64(len(spec.GetLimits()))
	if onlyStarts { // the stated costs may have been edited since
		for _, u := range spec.GetLimits() {
			byLimit = append(byLimit, &volleyv1.LimitBill{Limit: u.GetName(), Bill: bill.Extrapolate(bill.Stated(u.GetCosts()), 1, tasks)})
		}
		return bill.Merge(nil, byLimit), "by the costs in `limits`"
	}
	if sample.GetRecords() == nil {
		units = tasks
	}
	tried, _ := bill.CountWork(sample)
	for _, l := range sample.GetBill().GetLimits() {
		byLimit = append(byLimit, &volleyv1.LimitBill{Limit: l.GetLimit(), Bill: bill.Extrapolate(l.GetBill(), tried, units)})
	}
	return byLimit, "by the bill of job " + sample.GetId()
}

// exceededRates says how long each rate of a limit takes to allow a bill, if that is more than one window and a minute.
func exceededRates(l *volleyv1.Limit, b *volleyv1.Bill) (notes []string) {
	if l.GetKeyed() || l.GetShadow() {
		return nil
	}
	for _, rate := range l.GetRates() {
		windows := float64(amountUnder(rate, b)) / float64(rate.GetAmount())
		seconds := windows * float64(rate.GetWindowMs()) / 1000
		var length string
		switch {
		case windows <= 1:
			continue
		case rate.GetCalendar() == volleyv1.Calendar_CALENDAR_DAY:
			length = fmt.Sprintf("%.1f days", windows)
		case rate.GetCalendar() == volleyv1.Calendar_CALENDAR_MONTH:
			length = fmt.Sprintf("%.1f months", windows)
		case seconds < time.Minute.Seconds():
			continue
		default:
			length = render.Duration(time.Duration(min(seconds, 1<<32)) * time.Second)
		}
		notes = append(notes, fmt.Sprintf("that is %s of the limit %s (%s)", length, l.GetName(), render.Rate(rate)))
	}
	return notes
}

// amountUnder returns what a rate counts of a bill.
func amountUnder(rate *volleyv1.Rate, b *volleyv1.Bill) uint64 {
	if rate.GetMoney() {
		return b.GetCostNanos() / bill.NanosPerMillionth
	}
	switch rate.GetDimension() {
	case "", "requests":
		return bill.Requests(b)
	case "tokens":
		return bill.Tokens(b)
	case "tokens.input":
		return b.GetInputTokens() + b.GetCacheWriteTokens()
	case "tokens.cached":
		return b.GetCachedTokens()
	case "tokens.output":
		return b.GetOutputTokens()
	}
	return 0
}
