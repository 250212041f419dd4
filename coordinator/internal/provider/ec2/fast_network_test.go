// SPDX-License-Identifier: Apache-2.0

package ec2_test

import (
	"log/slog"
	"net/url"
	"strings"
	"testing"

	"github.com/volley-batch/volley/coordinator/internal/provider"
	"github.com/volley-batch/volley/coordinator/internal/provider/providertest"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

//test:system
func TestLaunchFallsBackToASlowerNetwork(t *testing.T) {
	const full = "InsufficientInstanceCapacity"
	for name, row := range map[string]struct {
		code                string
		refusals, instances int
		asked, warning      string
	}{
		"accepted":   {"", 0, 2, "efa+close", ""},
		"full group": {full, 1, 2, "efa+close efa+", "without a placement group"},
		"denied EFA": {"UnauthorizedOperation", 2, 2, "efa+close efa+ +close", "without EFA, "},
		"neither":    {"InvalidParameterCombination", 3, 2, "efa+close efa+ +close +", "without EFA and a placement group"},
		"full zone":  {full, 4, 0, "efa+close efa+ +close +", ""},
		"quota":      {"VcpuLimitExceeded", 1, 0, "efa+close", ""},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture()
			f.ec2.Managed = &volleyv1.Ec2Managed{
				PlacementGroups: []*volleyv1.Label{{Key: "us-east-1a", Value: "close"}}, EfaTemplates: []*volleyv1.Label{{Key: "c6i.large", Value: "efa"}},
			}
			var asked []string
			f.Refuse = func(string, string, bool) string { return map[bool]string{true: row.code}[len(asked) < row.refusals] }
			f.OnAnswer = func(action, request string, _ int, _ string) {
				if form, _ := url.ParseQuery(request); action == "CreateFleet" {
					const config = "LaunchTemplateConfigs.1."
					asked = append(asked, form.Get(config+"LaunchTemplateSpecification.LaunchTemplateName")+"+"+form.Get(config+"Overrides.1.Placement.GroupName"))
				}
			}
			p, err := f.NewProvider(provider.Config{Cluster: "one", Pool: "pool", Settings: f.settings, Dir: t.TempDir(), Log: slog.New(slog.DiscardHandler)})
			must(t, err)
			r := providertest.NewRequest(t, p, 0)
			r.Launch.Machines = 2
			_, err = p.Start(t.Context(), r)
			if len(f.Running("")) != row.instances || (err == nil) != (row.instances > 0) || strings.Join(asked, " ") != row.asked {
				t.Errorf("%d instances after asking for %q: %v", len(f.Running("")), asked, err)
			}
			if got := strings.Join(finding.Sentences(p.(provider.FallbackReporter).ListFallbacks()), ""); !strings.Contains(got, row.warning) || (got == "") != (row.warning == "") {
				t.Errorf("got the warning %q, want %q", got, row.warning)
			}
		})
	}
}

func TestGivenPartsAreChecked(t *testing.T) {
	managed := &volleyv1.Ec2Managed{}
	for want, settings := range map[string]*volleyv1.Ec2Provider{
		"do not change your launch template": {Ami: "ami-1"},
		"want a login name":                  {Managed: managed, AmiUser: "two words"},
		"an ARN with :instance-profile/":     {Managed: managed, InstanceProfile: "arn:aws:iam::123456789012:role/ml"},
	} {
		settings.LaunchTemplate = "workers"
		_, err := newFixture().NewProvider(provider.Config{Settings: &volleyv1.Provider{Kind: &volleyv1.Provider_Ec2{Ec2: settings}}})
		wantError(t, err, provider.ErrSettings, want)
	}
}
