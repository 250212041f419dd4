// SPDX-License-Identifier: Apache-2.0

package ec2account

import (
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/volley-batch/volley/internal/testing/mototest"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/findingtest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// answers has, by permission, what successive calls get. The last answer repeats, and the default is an empty one.
// "!Code message" is a refusal.
type answers map[string][]string

// cannedAWS gives the answers that moto never gives: refusals, and those of an account that has not settled.
type cannedAWS struct {
	mu      sync.Mutex
	answers answers
	denied  string
	calls   map[string][]mototest.Call
}

// adaName is pinned, since resources that exist are found by it.
const adaName = "volley-ada-4d9f2fa8"

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want an error with %q", err, text)
	}
}

func useEndpoint(t *testing.T, endpoint string) {
	for _, variable := range mototest.Environ(endpoint) {
		name, value, _ := strings.Cut(variable, "=")
		t.Setenv(name, value)
	}
}

func openAccount(t *testing.T, region string) *Account {
	t.Helper()
	a, err := Open(t.Context(), region)
	must(t, err)
	return a
}

// nestXML wraps content in the elements of a path such as a>b.
func nestXML(path, content string) string {
	name, rest, deeper := strings.Cut(path, ">")
	if deeper {
		content = nestXML(rest, content)
	}
	return "<" + name + ">" + content + "</" + name + ">"
}

func coordinatorXML(state string) string {
	return nestXML("reservationSet>item>instancesSet>item", nestXML("instanceId", "i-1")+nestXML("instanceState>name", state)+nestXML("tagSet>item>key", coordinatorTag))
}

func subnetXML(id, vpc string) string {
	return nestXML("item", nestXML("subnetId", id)+nestXML("vpcId", vpc))
}

var groupXML = nestXML("securityGroupInfo>item", nestXML("groupId", "sg-1")+nestXML("groupName", adaName+"-vpc-1"))

// startCannedAWS answers like an empty account that is being set up, except for changes.
func startCannedAWS(t *testing.T, changes answers) *cannedAWS {
	c := &cannedAWS{calls: map[string][]mototest.Call{}, answers: answers{
		"sts:GetCallerIdentity":         {nestXML("GetCallerIdentityResult>Arn", "arn:aws:iam::123456789012:user/lab/Ada")},
		"ssm:GetParameter":              {`{"Parameter": {"Value": "ami-1"}}`},
		"servicequotas:GetServiceQuota": {`{"Quota": {"Value": 8.0}}`},
		"ec2:DescribeImages":            {nestXML("imagesSet>item", nestXML("imageId", "ami-1")+nestXML("blockDeviceMapping>item>ebs>volumeSize", "75"))},
		"ec2:DescribeSubnets":           {nestXML("subnetSet", subnetXML("subnet-a", "vpc-1")+subnetXML("subnet-b", "vpc-1"))},
		"ec2:DescribeSecurityGroups":    {"", groupXML},
		"ec2:DescribeInstances":         {"", coordinatorXML("running")},
		"ec2:RunInstances":              {"!DryRunOperation", nestXML("instancesSet>item>instanceId", "i-1")},
		"iam:GetInstanceProfile":        {"!NoSuchEntity"},
		"s3:GetBucketTagging":           {"!NoSuchBucket"},
	}}
	c.setAnswers(changes)
	server := httptest.NewServer(c)
	t.Cleanup(server.Close)
	useEndpoint(t, server.URL)
	return c
}

func (c *cannedAWS) setAnswers(changes answers) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.Copy(c.answers, changes)
}

func (c *cannedAWS) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c.mu.Lock()
	defer c.mu.Unlock()
	call := mototest.ReadCall(r)
	c.calls[call.Permission] = append(c.calls[call.Permission], call)
	var answer string
	if left := c.answers[call.Permission]; len(left) > 0 {
		answer, c.answers[call.Permission] = left[0], left[min(1, len(left)-1):]
	}
	switch {
	case call.Permission == c.denied:
		writeRefusal(w, call, "AccessDenied")
	case strings.HasPrefix(answer, "!"):
		writeRefusal(w, call, answer[1:])
	case strings.HasPrefix(answer, "{"):
		fmt.Fprint(w, answer)
	default:
		fmt.Fprint(w, nestXML(call.Form.Get("Action")+"Response", answer))
	}
}

func writeRefusal(w http.ResponseWriter, call mototest.Call, codeAndMessage string) {
	code, message, _ := strings.Cut(codeAndMessage, " ")
	body := nestXML("Error", nestXML("Code", code)+nestXML("Message", message))
	if !strings.HasPrefix(call.Permission, "s3:") {
		body = nestXML("ErrorResponse", body)
	}
	status := http.StatusBadRequest
	if code == "AccessDenied" {
		status = http.StatusForbidden
	}
	http.Error(w, body, status)
}

func setUpAccount(t *testing.T, region string, need Need) error {
	a, err := Open(t.Context(), region)
	if err != nil {
		return err
	}
	plan, err := a.Plan(t.Context(), need)
	if err == nil {
		err = plan.Apply(t.Context())
	}
	if err == nil && need.Coordinator {
		_, err = plan.LaunchCoordinator(t.Context(), "#!/bin/sh")
	}
	return err
}

func removeAll(t *testing.T, deleteData bool) error {
	inventories, err := ReadInventories(t.Context(), "", func(list ...*volleyv1.Finding) { findingtest.WantKind(t, finding.CheckIncomplete, list...) })
	for _, v := range inventories {
		if err := v.Remove(t.Context(), deleteData); err != nil {
			return err
		}
	}
	return err
}
