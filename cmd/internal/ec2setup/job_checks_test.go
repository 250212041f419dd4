// SPDX-License-Identifier: Apache-2.0

package ec2setup

import (
	"cmp"
	"context"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"

	"github.com/volley-batch/volley/internal/aws/ec2account"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/findingtest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// namedBuckets answer as their names say.
type namedBuckets struct{}

func (namedBuckets) DescribeWorkerRole() string { return "the role" }

func (namedBuckets) ProbeData(_ context.Context, url string) ec2account.DataAccess {
	return map[string]ec2account.DataAccess{
		"public": ec2account.DataReadable, "private": ec2account.DataDenied, "missing": ec2account.DataWithoutBucket,
	}[strings.Split(url, "/")[2]]
}

func TestOnlyCertainFailuresAreRefused(t *testing.T) {
	t.Parallel()
	const (
		privateMap = `space {map {over: "s3://private/*"}}`
		conda      = `environment {source: "e.yml" chosen: true recipe {packages {conda: "numpy"}}}`
	)
	for _, row := range []struct{ spec, settings, want string }{
		{privateMap, "", "refused: the instances cannot read s3://private/*"},
		{privateMap, `setup: "./keys.sh"`, finding.BucketNotAccessible.Name + ": the instances cannot read"},
		{privateMap + `secrets {name: "VOLLEY_S3_CREDENTIALS"}`, "", "nothing"},
		{`space {map {over: "s3://private/a.csv" data {copies: "1"}}}`, "", "nothing"},
		{`space {map {over: "s3://public/*"}}`, "", "nothing"},
		{`space {map {over: "s3://with-policy/*"}}`, "", finding.BucketNotAccessible.Name + ": the instances can use"},
		{`space {map {over: "a.csv" file_folders: "s3://private/a"}}`, "", finding.BucketNotAccessible.Name + ": the instances cannot read"},
		{`run: "train --data=s3://private/a"`, "", finding.BucketNotAccessible.Name + ": the instances cannot read s3://private/a,"},
		{`run: "train s3://private/a" secrets {name: "AWS_ACCESS_KEY_ID"}`, "", "nothing"},
		{`outputs {to: "s3://private/a"}`, "", "nothing"},
		{`outputs {to: "s3://private/a"} uses_worker_credentials: true`, "", "refused: the instances cannot write s3://private/a"},
		{`outputs {to: "s3://missing/a"}`, "", finding.BucketNotAccessible.Name + ": the bucket of s3://missing/a does not exist"},
		{`resources {gpu_request {memory_bytes: 25769803776}}`, "", finding.CheaperGPUsExcluded.Name},
		{conda, "", "refused: e.yml needs conda"},
		{conda, `setup: "bash Miniforge3.sh -b"`, "nothing"},
		{conda, `ec2 {ami: "ami-1"}`, "nothing"},
		{strings.Replace(conda, "true", "false", 1), "", "nothing"},
		{`environment {chosen: true recipe {platform: "linux" packages {conda: "numpy"}}}`, "", "nothing"},
	} {
		var spec volleyv1.JobSpec
		var settings volleyv1.Provider
		if err := cmp.Or(prototext.Unmarshal([]byte(row.spec), &spec), prototext.Unmarshal([]byte(row.settings), &settings)); err != nil {
			t.Fatal(err)
		}
		warnings, err := checkJobs(t.Context(), namedBuckets{}, &settings, []*volleyv1.JobSpec{&spec})
		got := "nothing"
		for _, f := range warnings[&spec] {
			got = f.GetKind() + ": " + finding.Sentence(f)
		}
		if err != nil {
			got = "refused: " + err.Error()
		}
		if !strings.HasPrefix(got, row.want) {
			t.Errorf("%+v: got %s", row, got)
		}
	}
}

func TestEachStepGetsTheWarningOfASharedBucket(t *testing.T) {
	t.Parallel()
	specs := []*volleyv1.JobSpec{{Run: "train s3://private/a"}, {Run: "score s3://private/a"}}
	warnings, err := checkJobs(t.Context(), namedBuckets{}, nil, specs)
	if err != nil {
		t.Fatal(err)
	}
	for _, spec := range specs {
		findingtest.WantKind(t, finding.BucketNotAccessible, warnings[spec]...)
	}
}
