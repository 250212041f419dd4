// SPDX-License-Identifier: Apache-2.0

package console

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/cluster/pki"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker"
)

func TestUsagePage(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	defer c.startWorker(worker.Config{Name: "w1"})()
	ann := c.signIn(t, pki.Submitter, "ann")
	ann.get("usage", "No usage in this month")
	ann.run("run: sleep 0.05\n")
	viewer := c.signIn(t, pki.Viewer, "eve")
	viewer.get("usage", `aria-label="CPU hours held"`, "ann", "Figures exist since")
	viewer.get("usage?by=queue", "default")
	viewer.get("usage?month=2020-12", "No usage in this month", "month=2021-01")
	viewer.get("usage.csv", "day,user,group,queue,gpu_model,", ",ann,,default,,")
	for _, path := range []string{"usage?month=2027-13", "usage?by=colour", "usage.csv?month=x"} {
		if got := viewer.send(http.MethodGet, path, nil).Code; got != http.StatusBadRequest {
			t.Errorf("%s: status %d", path, got)
		}
	}
}

func TestDailyLinesSumUpSmallUsers(t *testing.T) {
	t.Parallel()
	var rows []*volleyv1.UsageRow
	for n := range 20 {
		rows = append(rows, &volleyv1.UsageRow{Day: "2024-02-29", User: fmt.Sprint("u", n), Cost: 1})
	}
	p := usagePage{By: "user"}
	p.request = &request{language: chooseLanguage(&http.Request{})}
	lines := p.dailyLines(time.Date(2024, 2, 1, 0, 0, 0, 0, time.UTC), rows, rows, (*volleyv1.UsageRow).GetCost)
	last := lines[len(lines)-1]
	if got := fmt.Sprint(last.Name, ": ", len(lines), len(last.Points), last.Points[27].Y, last.Points[28].Y, lines[0].Points[28].Y); got != "all others: 8 29 0 13 1" {
		t.Error(got)
	}
}
