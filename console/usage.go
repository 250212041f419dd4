// SPDX-License-Identifier: Apache-2.0

package console

import (
	"cmp"
	"fmt"
	"html/template"
	"math"
	"net/http"
	"slices"
	"time"

	"github.com/volley-batch/volley/internal/job/usagereport"
	"github.com/volley-batch/volley/internal/text/plot"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// maxUsageLines is how many colours a chart has.
const maxUsageLines = 8

type usagePage struct {
	listPage[*volleyv1.UsageRow]
	By    string
	Sum   *volleyv1.UsageRow
	Since string
	// Earlier and Later are the months beside Month; empty: they can have no figures.
	Month, Earlier, Later string
	Charts                []template.HTML
}

// askForUsage returns the totals of the month that the address names, and its start.
func askForUsage(r *request, by ...string) (*volleyv1.GetUsageResponse, time.Time, error) {
	month, err := usagereport.ParseMonth(cmp.Or(r.Query("month"), "this"), time.Now())
	if err != nil {
		return nil, month, r.invalid("%s is no month. Write it like 2027-01.", r.Query("month"))
	}
	first, last := usagereport.DaysOfMonth(month)
	report, err := r.client.Usage(r.Context(), &volleyv1.GetUsageRequest{FirstDay: first, LastDay: last, By: by})
	return report, month, err
}

func readUsagePage(r *request) (*page, error) {
	by := cmp.Or(r.Query("by"), "user")
	report, month, err := askForUsage(r, by)
	if err != nil {
		return nil, err
	}
	daily, _, err := askForUsage(r, "day", by)
	if err != nil {
		return nil, err
	}
	rows := report.GetRows()
	slices.SortStableFunc(rows, func(a, b *volleyv1.UsageRow) int {
		return cmp.Or(cmp.Compare(b.GetGpuHeldHours(), a.GetGpuHeldHours()), cmp.Compare(b.GetCpuHeldHours(), a.GetCpuHeldHours()))
	})
	p := usagePage{listPage: newListPage(r, rows, pagedRows), By: by, Sum: report.GetTotal(), Month: month.Format(usagereport.MonthLayout)}
	if since := time.UnixMilli(report.GetCountedSince()).UTC(); report.GetCountedSince() != 0 {
		p.Since = since.Format("2006-01-02 15:04")
		if since.Before(month) {
			p.Earlier = month.AddDate(0, -1, 0).Format(usagereport.MonthLayout)
		}
	}
	if next := month.AddDate(0, 1, 0); next.Before(time.Now()) {
		p.Later = next.Format(usagereport.MonthLayout)
	}
	type row = *volleyv1.UsageRow
	draw := func(title string, figure func(row) float64) {
		if figure(p.Sum) > 0 {
			p.Charts = append(p.Charts, timeChart(title, formatNumber, p.dailyLines(month, rows, daily.GetRows(), figure)...))
		}
	}
	draw(r.T("GPU hours held"), row.GetGpuHeldHours)
	draw(r.T("GPU hours busy"), row.GetGpuBusyHours)
	draw(r.T("CPU hours held"), row.GetCpuHeldHours)
	draw(r.T("Hours waited"), row.GetWaitedHours)
	draw(r.T("Cost"), row.GetCost)
	return &page{Template: "usage.html", Title: r.T("Monthly usage"), Data: p}, nil
}

// dailyLines has a line for each of the first ranked rows, and one for the rest. So a name has one colour in all charts.
func (p usagePage) dailyLines(month time.Time, ranked, daily []*volleyv1.UsageRow, figure func(*volleyv1.UsageRow) float64) []chartLine {
	var blank []plot.Point
	pointOfDay := map[string]int{}
	for day := month; day.Month() == month.Month(); day = day.AddDate(0, 0, 1) {
		point := plot.Point{X: float64(time.Date(day.Year(), day.Month(), day.Day(), 0, 0, 0, 0, time.Local).UnixMilli())} // axes are labelled in local time
		if day.After(time.Now()) {
			point.Y = math.NaN()
		}
		pointOfDay[day.Format(time.DateOnly)] = len(blank)
		blank = append(blank, point)
	}
	var lines []chartLine
	lineOfName := map[string]int{}
	for n, row := range ranked {
		lineOfName[p.NameOf(row)] = min(n, maxUsageLines-1)
		if n < maxUsageLines {
			lines = append(lines, chartLine{Name: p.NameOf(row), Points: slices.Clone(blank)})
		} else {
			lines[maxUsageLines-1].Name = p.T("all others")
		}
	}
	for _, row := range daily {
		if line, isRanked := lineOfName[p.NameOf(row)]; isRanked {
			lines[line].Points[pointOfDay[row.GetDay()]].Y += figure(row)
		}
	}
	return lines
}

// NameOf returns the user, group, queue or model of a row.
func (p usagePage) NameOf(row *volleyv1.UsageRow) string {
	return cmp.Or(usagereport.NameOf(row, p.By), "-")
}

// A usageColumn writes the cell of a row, or of the total.
type usageColumn struct {
	Heading string
	Figure  func(*volleyv1.UsageRow) string
}

// Columns leaves out those of GPUs and of the cost in a month without any.
func (p usagePage) Columns() (columns []usageColumn) {
	type row = *volleyv1.UsageRow
	add := func(heading string, figure func(row) float64) {
		columns = append(columns, usageColumn{heading, func(r row) string { return usagereport.FormatFigure(figure(r)) }})
	}
	if p.Sum.GetGpuHeldHours() > 0 {
		add(p.T("GPU hours held"), row.GetGpuHeldHours)
		add(p.T("GPU hours busy"), row.GetGpuBusyHours)
		columns = append(columns, usageColumn{p.T("GPU load"), usagereport.FormatLoad})
	}
	add(p.T("CPU hours held"), row.GetCpuHeldHours)
	add(p.T("Hours waited"), row.GetWaitedHours)
	if p.Sum.GetCost() > 0 {
		add(p.T("Cost"), row.GetCost)
	}
	return columns
}

func writeUsageCSV(w http.ResponseWriter, r *request) error {
	by := []string{"day", "user", "group", "queue", "gpu_model"}
	report, month, err := askForUsage(r, by...)
	if err != nil {
		return err
	}
	setFileHeaders(w, "usage-"+month.Format(usagereport.MonthLayout)+".csv")
	fmt.Fprint(w, "\ufeff") // see writeCSV
	return usagereport.WriteCSV(w, by, report.GetRows())
}
