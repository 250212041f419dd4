// SPDX-License-Identifier: Apache-2.0

package ec2setup

import (
	"fmt"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/findingtest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestBudgetMustPayForOneTask(t *testing.T) {
	t.Parallel()
	const fiveHoursMS = 5 * 3_600_000
	for _, c := range []struct {
		budget *float64
		spec   *volleyv1.JobSpec
		want   string
	}{
		{nil, nil, "<nil>"},
		{new(0.5), nil, "at least $1.00"},
		{new(20.0), &volleyv1.JobSpec{EstimateMs: fiveHoursMS}, "at least $30.00"},
		{new(20.0), &volleyv1.JobSpec{EstimateMs: fiveHoursMS, Checkpoint: &volleyv1.Checkpoint{}}, "<nil>"},
	} {
		err := checkBudget(&volleyv1.Scaling{BudgetPerDay: c.budget}, []*volleyv1.Offer{{PricePerHour: 6}}, []*volleyv1.JobSpec{c.spec})
		if !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%v: got %v, want %s", c.spec, err, c.want)
		}
	}
}

func TestWarningsOfOffers(t *testing.T) {
	t.Parallel()
	offers := []*volleyv1.Offer{{PricePerHour: 6, Spot: true}}
	findingtest.WantKind(t, finding.DailyBudgetSpent, checkRestOfBudget(0.5, offers, []*volleyv1.JobSpec{{}}))
	findingtest.WantKind(t, finding.OnlySpotInstances, checkMarkets(nil, offers))
}
