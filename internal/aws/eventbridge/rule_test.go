// SPDX-License-Identifier: Apache-2.0

package eventbridge

import (
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/aws/awsid"
)

const failedEvent = `{"account": "", "region": "", "source": "aws.batch", "detail-type": "Batch Job State Change", "time": "2026-12-01T09:01:00Z", "detail": {
	"jobName": "night-2.x", "status": "FAILED", "statusReason": "a \"b\" <name>*\n", "createdAt": 1796115500000, "dependsOn": [], "tags": {"a.b": "c"},
	"container": {"exitCode": 3, "environment": [{"name": "A", "value": "1"}, {"name": "B", "value": "2"}]}}}`

func mustParse(t *testing.T, text string) *Rule {
	t.Helper()
	r, err := Parse(text, awsid.Scope{})
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return r
}

func TestPatterns(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ field, matching, other string }{
		{"status", `["SUCCEEDED", "FAILED"]`, `["failed"]`},
		{"status", `[{"equals-ignore-case": "failed"}]`, `[{"equals-ignore-case": "fail"}]`},
		{"status", `[{"anything-but": "RUNNING"}]`, `[{"anything-but": ["RUNNING", "FAILED"]}]`},
		{"jobName", `[{"prefix": "night"}]`, `[{"prefix": "ight"}]`},
		{"jobName", `[{"suffix": {"equals-ignore-case": ".X"}}]`, `[{"suffix": "..x"}]`},
		{"jobName", `[{"wildcard": "n*-*.x"}]`, `[{"wildcard": "n*-"}]`},
		{"jobName", `[{"anything-but": {"prefix": "day"}}]`, `[{"anything-but": {"wildcard": ["a", "n*"]}}]`},
		{"statusReason", `[{"wildcard": "*>\\**"}]`, `[{"wildcard": "a\\**"}]`},
		{"container.exitCode", `[3.0]`, `["3"]`},
		{"container.exitCode", `[{"numeric": [">", 0, "<=", "3"]}]`, `[{"numeric": [">=", 0, "<", 3]}, {"numeric": ["=", 2]}, {"numeric": [">", 4]}]`},
		{"container.environment", `{"name": ["B"], "value": ["2"]}`, `{"name": ["A"], "value": ["2"]}`},
		{"container", `{"exitCode": [{"exists": true}]}`, `[{"exists": true}]`},
		{"arrayProperties", `{"index": [{"exists": false}]}`, `{"index": [{"anything-but": 1}, null, {"numeric": ["<", 1]}]}`},
		{"dependsOn", `[{"exists": false}]`, `[{"exists": true}]`},
		{"tags", `{"a.b": ["c"]}`, `{"a": ["c"]}`},
		{"$or", `[{"status": ["RUNNING"]}, {"jobName": ["night-2.x"]}]`, `[{"status": ["RUNNING"]}, {"status": ["FAILED"], "jobName": ["a"]}]`},
	} {
		for pattern, want := range map[string]string{c.matching: failedEvent, c.other: ""} {
			r := mustParse(t, `{"eventPattern": {"source": ["aws.batch"], "detail": {"`+c.field+`": `+pattern+`}}}`)
			if got := r.Message([]byte(failedEvent)); got != want || want != "" && !r.MayMatch(StateChange, "FAILED", false) {
				t.Errorf("%s: %s: got %.20q, want %.20q", c.field, pattern, got, want)
			}
		}
	}
}

func TestInputs(t *testing.T) {
	t.Parallel()
	for template, want := range map[string]string{
		`"<name> \"<code>\": <reason><none> <b>"`:           `"night-2.x \"3\": a \"b\" <name>*\n <b>"`,
		`{"a": <name>, "b": <at>, "c": <none>, "d": <all>}`: `{"a": "night-2.x", "b": 1796115500000, "c": null, "d": ["A","B"]}`,
		`<aws.events.rule-name>: <second> <reason>`:         "r: 2 a \"b\" <name>*\n",
		`[<aws.events.event>]`:                              `[{"account":"","detail-type":"Batch Job State Change","region":"","source":"aws.batch","time":"2026-12-01T09:01:00Z"}]`,
	} {
		r := mustParse(t, `{"name": "r", "eventPattern": {"source": ["aws.batch"]}, "target": {"inputTransformer": {"inputPathsMap": {
			"name": "$.detail.jobName", "reason": "$.detail.statusReason", "code": "$.detail.container.exitCode", "at": "$.detail.createdAt",
			"none": "$.detail.dependsOn[0].jobId", "all": "$.detail.container.environment[*].name", "second": "$.detail.container.environment[1].value"
		}, "inputTemplate": `+EncodeJSON(template)+`}}}`)
		if got := r.Message([]byte(failedEvent)); got != want {
			t.Errorf("%s: got %s, want %s", template, got, want)
		}
	}
	r := mustParse(t, `{"eventPattern": {"source": ["aws.batch"]}, "target": {"inputPath": "$.detail.tags"}}`)
	if got := r.Message([]byte(failedEvent)); got != `{"a.b":"c"}` {
		t.Errorf("InputPath gives %s", got)
	}
}

func TestBadRules(t *testing.T) {
	t.Parallel()
	for members, want := range map[string]string{
		`"eventPattern": {"detail": {"status": "FAILED"}}`: `EventPattern: detail: status: want a list`,
		`"eventPattern": {"a": []}`:                        "want a list",
		`"eventPattern": {"a": [["b"]]}`:                   "want a value or one operator",
		`"eventPattern": {"a": [{"prefx": "b"}]}`:          `the operator "prefx"`,
		`"eventPattern": {"a": [{"prefix": 1}]}`:           "prefix takes a text",
		`"eventPattern": {"a": [{"exists": "maybe"}]}`:     "true or false",
		`"eventPattern": {"a": [{"numeric": ["!=", 1]}]}`:  "numeric takes",

		`"state": "OFF"`:                             "ENABLED or DISABLED",
		`"target": {"inputPath": "detail"}`:          "is no path",
		`"target": {"inputPath": "$", "input": "1"}`: "only one of",
		strings.Repeat(" ", maxRuleBytes):            "64 KiB",
	} {
		if _, err := Parse("{"+members+"}", awsid.Scope{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.80s: got %v, want %s", members, err, want)
		}
	}
}

func FuzzRule(f *testing.F) {
	f.Add(`{"eventPattern": {"$or": [{"detail.status": [{"anything-but": {"wildcard": "R*"}}]}, {"a": [1]}]}, "target": {"inputPath": "$.*[0]"}}`)
	f.Fuzz(func(t *testing.T, text string) {
		if r, err := Parse(text, awsid.Scope{}); err == nil && r.Message([]byte(failedEvent)) != "" && !r.MayMatch(StateChange, "FAILED", false) {
			t.Error("it matches an event that it is said not to")
		}
	})
}
