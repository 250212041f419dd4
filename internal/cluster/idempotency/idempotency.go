// SPDX-License-Identifier: Apache-2.0

package idempotency

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Repeatable says whether a call with this request may be made twice. Method is the full name, as in
// "/volley.v1.JobService/ListJobs"; one that is not linked into the program may not.
func Repeatable(method string, req any) bool {
	switch r := req.(type) {
	case *volleyv1.SubmitJobRequest:
		return r.GetIdempotencyKey() != ""
	case *volleyv1.SubmitJobsRequest:
		return !slices.ContainsFunc(r.GetJobs(), func(job *volleyv1.SubmitJobRequest) bool { return job.GetIdempotencyKey() == "" })
	case *volleyv1.PutLimitRequest:
		return !r.GetCreate() // a second call finds what the first has made
	}
	return levelOf(method) != descriptorpb.MethodOptions_IDEMPOTENCY_UNKNOWN
}

func levelOf(method string) descriptorpb.MethodOptions_IdempotencyLevel {
	name := strings.ReplaceAll(strings.TrimPrefix(method, "/"), "/", ".")
	d, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(name))
	if err != nil {
		return descriptorpb.MethodOptions_IDEMPOTENCY_UNKNOWN
	}
	options, _ := d.Options().(*descriptorpb.MethodOptions) // nil has the level UNKNOWN
	return options.GetIdempotencyLevel()
}
